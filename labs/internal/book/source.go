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

// sourceURL returns the page URL for a source file or directory.
func sourceURL(source string, isDir bool) string {
	if isDir {
		return "source/" + source + "/index.html"
	}
	return "source/" + source + ".html"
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

// addSource adds the page for a directory, a code file, or a Markdown file that is not a chapter.
func (b *builder) addSource(source string) error {
	info, err := fs.Stat(b.tree, source)
	if err != nil {
		return err
	}
	url := sourceURL(source, info.IsDir())
	heading := "<h1>" + html.EscapeString(source) + "</h1>"
	if info.IsDir() {
		list, err := b.listDirectory(source)
		if err != nil {
			return err
		}
		return b.addSourcePage(source, url, heading+list)
	}

	text, err := fs.ReadFile(b.tree, source)
	if err != nil {
		return err
	}
	var content string
	if path.Ext(source) == ".md" {
		c := chapter{Source: source, File: source, URL: url, Text: forBook(text)}
		if content, _, err = b.render(c, english); err != nil {
			return err
		}
	} else {
		content = format(numberedFormatter, b.lexerFor(source), string(text))
	}
	if strings.HasPrefix(content, "<h1") { // the file has its own title
		heading = ""
	}
	if warning := spoilerWarning(source); warning != "" {
		content = `<details class="spoiler"><summary>` + warning + `</summary></details><div>` + content + `</div>`
	}
	return b.addSourcePage(source, url, heading+content)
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
		file, link := path.Join(dir, f.Name()), f.Name()+".html"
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
func spoilerWarning(source string) string {
	if slices.Contains(answerDirs, path.Dir(source)) {
		return "Spoiler: this file reveals course solutions. Show it anyway."
	}
	for _, s := range course.Stages() {
		if slices.Contains(s.Files(), source) {
			return fmt.Sprintf("Spoiler: this file may contain the solution to stage %s. Show it anyway.", s.ID)
		}
	}
	return ""
}

// addSourcePage adds the page for a source file or directory. The page is in English and has only a
// short menu. content is HTML.
func (b *builder) addSourcePage(source, url, content string) error {
	root := strings.Repeat("../", strings.Count(url, "/"))
	v := view{
		Language: english,
		Title:    source,
		Root:     root,
		Content:  template.HTML(content),
		Menu: []menuPart{
			{Items: []menuItem{
				{Title: "TinyKV", URL: root + "index.html"},
				{Title: partCourse, URL: root + "labs/handouts/README.html"},
				{Title: partArchitecture, URL: root + "doc/README.html"},
			}},
		},
	}
	return b.addPage(url, &v)
}
