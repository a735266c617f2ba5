// Checks for translations and for links to anchors within a page.

package book

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"

	"github.com/yuin/goldmark/ast"
	gmtext "github.com/yuin/goldmark/text"

	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/translation"
	"tinykv/labs/scene"
)

// CheckTranslations returns a warning for each outdated translation. It returns a problem for each
// up-to-date translation that differs from its English page in something it must preserve, and for
// each link whose anchor is missing in some language.
func CheckTranslations(tree fs.FS) (warnings, problems []string) {
	current := map[string][]byte{} // all pages except outdated translations
	for _, dir := range pageDirs {
		pages, _ := fs.Glob(tree, path.Join(dir, "*.md")) // the pattern is valid
		for _, page := range pages {
			text, _ := fs.ReadFile(tree, page) // Build reports unreadable pages
			source := original(page)
			english, err := fs.ReadFile(tree, source)
			text, english = overlay.WithLF(text), overlay.WithLF(english)
			switch {
			case source == page:
				current[page] = text
			case err != nil:
				problems = append(problems, fmt.Sprintf("%s has no English original: %v", page, err))
			case translation.IsOutdated(tree, source, text):
				warnings = append(warnings, howToUpdate(page, translation.Followed(text), translation.Version(english)))
			default:
				current[page] = text
				problems = append(problems, compare(page, text, english)...)
			}
		}
	}
	sceneWarnings, sceneProblems := checkScenes(tree)
	return append(warnings, sceneWarnings...), slices.Concat(problems, missedAnchors(current), sceneProblems)
}

// scenePictures matches the pictures whose captions are translated: scenes and challenges.
const scenePictures = "labs/handouts/*/*.svg"

// checkScenes returns a warning for each scene whose translation is missing a caption or has an
// extra one. It returns a problem for each unreadable translation.
func checkScenes(tree fs.FS) (warnings, problems []string) {
	pictures, _ := fs.Glob(tree, scenePictures) // the pattern is valid
	for _, picture := range pictures {
		svg, _ := fs.ReadFile(tree, picture) // Build reports unreadable pictures
		figure, ok := scene.Read(svg)
		if !ok {
			continue
		}
		for _, l := range translations {
			captions, err := scene.ReadTranslation(tree, picture, l.Code)
			if err != nil {
				problems = append(problems, err.Error())
				continue
			}
			translated := slices.Sorted(maps.Keys(captions))
			todo := ""
			for _, caption := range without(figure.Captions(), translated) {
				todo += "\n  Add this line, with its translation below it: " + caption
			}
			for _, caption := range without(translated, figure.Captions()) {
				todo += "\n  Delete this line and its translation: " + caption
			}
			if todo != "" {
				file := scene.TranslationPath(picture, l.Code)
				warnings = append(warnings, file+" is out of date. You may leave it to a translator:"+todo)
			}
		}
	}
	return warnings, problems
}

// howToUpdate returns the warning for an outdated translation. followed is the version of the
// English page that was translated, and current is its latest version.
func howToUpdate(page, followed, current string) string {
	source := original(page)
	return fmt.Sprintf(`%s is out of date, and the book says so. You may leave it to a translator:
  1. See what has changed: git diff %s %s
  2. Make the same change in %[1]s, and replace its first line with
     <!-- translated from %[4]s, version %[5]s -->`, page, followed, source, path.Base(source), current)
}

// kept lists what a translation must preserve, each with a function that finds it in a page.
var kept = []struct {
	what string
	find func(page []byte) []string
}{
	{"links and pictures", matches(`\]\([^)]*\)|\b(?:src|srcset)="[^"]*"`)},
	{"commands", matches(`\bmake \w+(?: [A-Z]+=[\w./]*\w)+`)},
	{"code blocks", blocksOfCode},
	{"generated tables", matches(`(?ms)^<!-- generated.*?^<!-- end -->`)},
	{"rules", matches(`\bINV-\w+\.\d+`)},
	{"figures in the last column of a table", matches(`(?m)\| [\d,–]+ \|$`)},
	{"headings and collapsed sections", matches(`(?m)^##+ |<details>|<!-- /book -->`)},
	{"hints", hintsAndTiers},
}

func matches(pattern string) func(page []byte) []string {
	compiled := regexp.MustCompile(pattern)
	return func(page []byte) []string { return compiled.FindAllString(string(page), -1) }
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^```.*?^```$")
	// lineComment matches a comment after a command or statement. Such comments are prose.
	lineComment = regexp.MustCompile(` +(#|//) .*`)
	// stageOfTitle matches a title such as "# 2aa. Leader election". It captures the stage.
	stageOfTitle = regexp.MustCompile(`(?m)^# (\d[a-z]+)\. `)
)

func blocksOfCode(page []byte) []string {
	return fencedBlock.FindAllString(lineComment.ReplaceAllString(string(page), ""), -1)
}

// hintsAndTiers describes a handout's hints as make hint sees them.
func hintsAndTiers(page []byte) (found []string) {
	title := stageOfTitle.FindSubmatch(page)
	if title == nil {
		return nil
	}
	hints, err := hint.Parse(string(title[1]), string(page))
	if err != nil {
		return []string{err.Error()}
	}
	for _, h := range hints {
		found = append(found, fmt.Sprintf("%s with %d tiers", h.ID(), len(h.Tiers)))
	}
	if hint.CommonBugs(string(page)) != "" {
		found = append(found, "collapsed common bugs")
	}
	return found
}

// compare returns a problem for each kind of item that differs between a translation and its
// English page. Order within a page doesn't matter. A link to a translation counts as a link to its
// English page.
func compare(page string, text, english []byte) (problems []string) {
	for _, l := range translations {
		text = bytes.ReplaceAll(text, []byte("."+l.Code+".md"), []byte(".md"))
		english = bytes.ReplaceAll(english, []byte("."+l.Code+".md"), []byte(".md"))
	}
	for _, k := range kept {
		want, got := k.find(english), k.find(text)
		if missing, extra := without(want, got), without(got, want); len(missing)+len(extra) > 0 {
			const format = "%s and %s differ in their %s: the translation omits %q and adds %q"
			problems = append(problems, fmt.Sprintf(format, original(page), page, k.what, missing, extra))
		}
	}
	return problems
}

// without returns what is left of items after removing one match for each element of others.
func without(items, others []string) []string {
	items = slices.Clone(items)
	for _, other := range others {
		if i := slices.Index(items, other); i >= 0 {
			items = slices.Delete(items, i, i+1)
		}
	}
	return items
}

var (
	// anchoredLink matches "](glossary.md#raft)" and "](#raft)". It captures the page, which may be
	// empty, and the anchor.
	anchoredLink = regexp.MustCompile(`\]\(([\w./-]+\.md)?#([^)]+)\)`)
	// explicitAnchor matches <a id="raft">. It captures the name.
	explicitAnchor = regexp.MustCompile(`<a id="([^"]+)">`)
)

// missedAnchors returns a problem for each link to an anchor that is missing from its target. The
// book points every link to the reader's language, so all translations of the target need the
// anchor too.
func missedAnchors(pages map[string][]byte) (problems []string) {
	anchors := map[string][]string{}
	for page, text := range pages {
		anchors[page] = anchorsOf(page, text)
	}
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		for _, link := range anchoredLink.FindAllStringSubmatch(string(pages[page]), -1) {
			file, anchor := link[1], link[2]
			targets := []string{page}
			if file != "" {
				english := original(path.Join(path.Dir(page), file))
				targets = []string{english}
				for _, l := range translations {
					targets = append(targets, translation.Path(english, l.Code))
				}
			}
			for _, target := range targets {
				if has, isPage := anchors[target]; isPage && !slices.Contains(has, anchor) {
					problems = append(problems, fmt.Sprintf(`%s links to #%s, which doesn't exist in %s: `+
						`correct the link, or write <a id="%[2]s"></a> above the heading`, page, anchor, target))
				}
			}
		}
	}
	return problems
}

// anchorsOf returns a page's anchors. Headings in a translation don't count, because each Markdown
// renderer generates a different anchor from Chinese characters.
func anchorsOf(page string, text []byte) (anchors []string) {
	for _, match := range explicitAnchor.FindAllSubmatch(text, -1) {
		anchors = append(anchors, string(match[1]))
	}
	if original(page) != page {
		return anchors
	}
	doc := markdown.Parser().Parse(gmtext.NewReader(text))
	for n := doc.FirstChild(); n != nil; n = n.NextSibling() {
		if id, ok := n.AttributeString("id"); ok && n.Kind() == ast.KindHeading {
			anchors = append(anchors, string(id.([]byte)))
		}
	}
	return anchors
}
