// Pages for the source files and directories that other pages link to.

package book

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"html/template"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/alecthomas/chroma/v2"
	chromahtml "github.com/alecthomas/chroma/v2/formatters/html"
	"github.com/alecthomas/chroma/v2/lexers"
	"github.com/alecthomas/chroma/v2/styles"

	"tinykv/labs/course"
)

// Both formatters emit CSS classes instead of colours, because style.css has light and dark colours
// for each class. numberedFormatter adds line numbers with anchors, such as #L12.
var (
	formatter         = chromahtml.New(chromahtml.WithClasses(true))
	numberedFormatter = chromahtml.New(chromahtml.WithClasses(true), chromahtml.WithLineNumbers(true),
		chromahtml.WithLinkableLineNumbers(true, "L"))
)

// highlight returns code with syntax highlighting. Code in an unknown language is left plain.
func highlight(code, language string) string { return format(formatter, lexers.Get(language), code) }

// format returns code as HTML. lexer may be nil. If formatting fails, the code is left plain.
func format(f *chromahtml.Formatter, lexer chroma.Lexer, code string) string {
	if lexer == nil {
		lexer = lexers.Fallback
	}
	var out bytes.Buffer
	tokens, err := chroma.Coalesce(lexer).Tokenise(nil, code)
	if err == nil {
		err = f.Format(&out, styles.Fallback, tokens)
	}
	if err != nil {
		return "<pre>" + html.EscapeString(code) + "</pre>"
	}
	return out.String()
}

// unhide renames the files and directories that static hosts may omit: .ci becomes dot-ci.
var unhide = strings.NewReplacer("/.", "/dot-", "/_", "/underscore-")

// sourceURL returns the page URL for a source file or directory, relative to the language's
// directory.
func sourceURL(source string, isDir bool) string {
	url := unhide.Replace(path.Join("source", source))
	if isDir {
		return url + "/index.html"
	}
	return url + ".html"
}

// addSources adds a page for each linked file and directory. These pages may link to others in
// turn.
func (b *builder) addSources() {
	done := map[string]bool{}
	for len(done) < len(b.sources) {
		for _, source := range slices.Sorted(maps.Keys(b.sources)) {
			if done[source] {
				continue
			}
			done[source] = true
			if err := b.addSource(source); err != nil {
				b.problem("%s: %w", source, err)
			}
		}
	}
}

// addSource adds the pages for a directory, a code file, or a Markdown file that is not a chapter.
// Each language has its own, so that the reader's menu stays in that language.
func (b *builder) addSource(source string) error {
	info, err := fs.Stat(b.tree, source)
	if err != nil {
		return err
	}
	c := chapter{Source: source, File: source, URL: sourceURL(source, info.IsDir())}
	var content string
	for _, l := range b.languages {
		// Markdown links to the language's own pages. The rest is the same in every language.
		switch {
		case path.Ext(source) == ".md":
			content, err = b.renderFile(c, l)
		case l.Code != english.Code:
		case info.IsDir():
			content, err = b.listDirectory(source)
		default:
			content, err = b.highlightFile(source)
		}
		if err != nil {
			return err
		}
		if err := b.addSourcePage(c, l, content); err != nil {
			return err
		}
	}
	return nil
}

// renderFile returns a Markdown file as HTML.
func (b *builder) renderFile(c chapter, l language) (string, error) {
	text, err := b.readPage(c.Source)
	if err != nil {
		return "", err
	}
	c.Text = text
	content, _, err := b.render(c, l)
	return content, err
}

// highlightFile returns a code file as HTML, with line numbers.
func (b *builder) highlightFile(source string) (string, error) {
	text, err := fs.ReadFile(b.tree, source)
	if err != nil {
		return "", err
	}
	return format(numberedFormatter, b.lexerFor(source), string(text)), nil
}

// lexerFor returns the lexer for a file, or nil. Chroma takes milliseconds to find one, so each
// extension is looked up only once.
func (b *builder) lexerFor(source string) chroma.Lexer {
	kind := cmp.Or(path.Ext(source), path.Base(source))
	lexer, known := b.lexers[kind]
	if !known {
		lexer = lexers.Match(source)
		b.lexers[kind] = lexer
	}
	return lexer
}

// listDirectory returns a directory listing as HTML and records in b.sources the files that are not
// book pages.
func (b *builder) listDirectory(dir string) (string, error) {
	files, err := fs.ReadDir(b.tree, dir)
	if err != nil {
		return "", err
	}
	var list strings.Builder
	for _, f := range files {
		if !f.Type().IsRegular() {
			fmt.Fprintf(&list, "<li>%s/</li>\n", html.EscapeString(f.Name()))
			continue
		}
		file := path.Join(dir, f.Name())
		link := path.Base(sourceURL(file, false))
		if isPage(file) {
			link = strings.Repeat("../", strings.Count(sourceURL(file, false), "/")) + pageURL(original(file))
		} else {
			b.sources[file] = true
		}
		fmt.Fprintf(&list, "<li><a href=%q>%s</a></li>\n", link, html.EscapeString(f.Name()))
	}
	return "<ul>" + list.String() + "</ul>", nil
}

// answerDirs are the directories whose files explain or quote the solutions.
var answerDirs = []string{"labs/walkthroughs", "labs/mutants", "labs/variants", "labs/bugs"}

// spoilerWarning returns the text a reader must click to see a file that may reveal solutions. It
// returns "" for any other file.
func spoilerWarning(source string, l language) string {
	if slices.Contains(answerDirs, path.Dir(source)) {
		return l.Spoiler
	}
	for _, s := range course.Stages() {
		if slices.Contains(s.Files(), source) {
			return fmt.Sprintf(l.StageSpoiler, s.ID)
		}
	}
	return ""
}

// addSourcePage adds the page for a source file or directory, which has only a short menu. content
// is HTML.
func (b *builder) addSourcePage(c chapter, l language, content string) error {
	heading := "<h1>" + html.EscapeString(c.Source) + "</h1>"
	if strings.HasPrefix(content, "<h1") { // the file has its own title
		heading = ""
	}
	if warning := spoilerWarning(c.Source, l); warning != "" {
		content = `<details class="spoiler"><summary>` + warning + `</summary></details><div>` + content + `</div>`
	}
	home := c.root(l) + l.directory()
	return b.addPage(c.URL, view{
		Language: l,
		Title:    c.Source,
		Root:     c.root(l),
		Content:  template.HTML(heading + content),
		Menu: []menuPart{
			{Items: []menuItem{
				{Title: "TinyKV", URL: home + "index.html"},
				{Title: l.part(partCourse), URL: home + "labs/handouts/README.html"},
				{Title: l.part(partArchitecture), URL: home + "doc/README.html"},
			}},
		},
	})
}
