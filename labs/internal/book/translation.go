// Translations. The first line of each says which version of the English page it follows:
//
//	<!-- translated from README.md, version ce0e3b88092e -->

package book

import (
	"bytes"
	"crypto/sha1"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
)

// versionOf returns the first 12 digits of git's hash of a text. With this hash, git diff can show
// what has changed since a recorded version.
func versionOf(text []byte) string {
	blob := fmt.Appendf(nil, "blob %d\x00%s", len(text), text)
	name := fmt.Sprintf("%x", sha1.Sum(blob))
	return name[:12]
}

// firstLine matches the line that the top of this file shows. Its group is the version.
var firstLine = regexp.MustCompile(`^<!-- translated from \S+, version ([0-9a-f]{12}) -->`)

// followedVersion returns the version that a translation follows, or "" if it names none.
func followedVersion(translation []byte) string {
	if match := firstLine.FindSubmatch(translation); match != nil {
		return string(match[1])
	}
	return ""
}

// isOutdated reports whether an English page has changed since it was translated.
func isOutdated(tree fs.FS, source string, translation []byte) bool {
	text, err := fs.ReadFile(tree, source)
	return err != nil || followedVersion(translation) != versionOf(text)
}

// CheckTranslations returns a warning for each translation that is out of date, and a problem for
// each up-to-date translation that differs from its English page in links, commands or numbers.
func CheckTranslations(tree fs.FS) (warnings, problems []string) {
	for _, dir := range pageDirs {
		pages, _ := fs.Glob(tree, path.Join(dir, "*.md")) // the pattern is valid
		for _, page := range pages {
			source := original(page)
			if source == page {
				continue
			}
			translation, _ := fs.ReadFile(tree, page) // Build reports a page that can't be read
			text, err := fs.ReadFile(tree, source)
			switch {
			case err != nil:
				problems = append(problems, fmt.Sprintf("%s translates no page: %v", page, err))
			case isOutdated(tree, source, translation):
				warnings = append(warnings, howToUpdate(page, followedVersion(translation), versionOf(text)))
			case !slices.Equal(untranslated(text), untranslated(translation)):
				problems = append(problems, fmt.Sprintf("%s and %s differ in links, commands or figures:\n%q\n%q",
					source, page, untranslated(text), untranslated(translation)))
			}
		}
	}
	return warnings, problems
}

// howToUpdate returns the warning about an outdated translation. followed is the version of the
// English page that was translated, and current is the version of that page now.
func howToUpdate(page, followed, current string) string {
	source := original(page)
	return fmt.Sprintf(`%s is out of date, and the book says so. You may leave it to a translator:
  1. See what has changed: git diff %s %s
  2. Make the same change in %[1]s, and replace its first line by
     <!-- translated from %[4]s, version %[5]s -->`, page, followed, source, path.Base(source), current)
}

// kept matches the three kinds of text that a translation must keep:
//
//	](glossary.md)      the target of a link
//	make hint STAGE=1a  a make command with variables
//	| 1,200–1,500 |     a number in the last cell of a table's row
var kept = regexp.MustCompile(`(?m)\]\([^)]*\)|\bmake \w+( [A-Z]+=[\w./]+)+|\| [\d,–]+ \|$`)

// untranslated returns the parts of a text that a translation must keep, sorted. A link to a
// translation counts as a link to its English page.
func untranslated(text []byte) []string {
	for _, l := range translations {
		text = bytes.ReplaceAll(text, []byte("."+l.Code+".md"), []byte(".md"))
	}
	parts := kept.FindAllString(string(text), -1)
	return slices.Sorted(slices.Values(parts))
}
