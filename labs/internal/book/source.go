// Pages for the source files and directories that other pages link to.

package book

import (
	"bytes"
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
)

// Both formatters write CSS classes instead of colours, because style.css has light and dark
// colours for each class. numberedFormatter adds line numbers with anchors, such as #L12.
var (
	formatter         = chromahtml.New(chromahtml.WithClasses(true))
	numberedFormatter = chromahtml.New(chromahtml.WithClasses(true), chromahtml.WithLineNumbers(true),
		chromahtml.WithLinkableLineNumbers(true, "L"))
)

// highlight returns code with coloured words. An unknown language stays plain.
func highlight(code, language string) string { return format(formatter, lexers.Get(language), code) }

// format returns code as HTML. lexer may be nil. If formatting fails, the code stays plain.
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

// sourceURL returns the page of a source file or directory.
func sourceURL(source string, isDir bool) string {
	if isDir {
		return "source/" + source + "/index.html"
	}
	return "source/" + source + ".html"
}

// addSources adds a page for each linked file and directory. A directory's page lists its files,
// which get pages, too, unless they are pages of the book.
func (b *builder) addSources() {
	for _, source := range slices.Sorted(maps.Keys(b.sources)) {
		info, err := fs.Stat(b.tree, source)
		if err != nil {
			b.problem("%w", err)
			continue
		}
		if !info.IsDir() {
			b.addSourceFile(source)
			continue
		}
		files, err := fs.ReadDir(b.tree, source)
		if err != nil {
			b.problem("%w", err)
			continue
		}
		var list strings.Builder
		for _, f := range files {
			if f.IsDir() {
				fmt.Fprintf(&list, "<li>%s/</li>\n", html.EscapeString(f.Name()))
				continue
			}
			file, link := path.Join(source, f.Name()), f.Name()+".html"
			if isPage(file) {
				link = strings.Repeat("../", strings.Count(sourceURL(file, false), "/")) + pageURL(original(file))
			} else {
				b.addSourceFile(file)
			}
			fmt.Fprintf(&list, "<li><a href=%q>%s</a></li>\n", link, html.EscapeString(f.Name()))
		}
		b.addSourcePage(source, sourceURL(source, info.IsDir()), "<ul>"+list.String()+"</ul>")
	}
}

func (b *builder) addSourceFile(source string) {
	text, err := fs.ReadFile(b.tree, source)
	if err != nil {
		b.problem("%w", err)
		return
	}
	const isDir = false
	content := format(numberedFormatter, lexers.Match(source), string(text))
	b.addSourcePage(source, sourceURL(source, isDir), content)
}

// addSourcePage adds the page of a source file or directory. The page is in English and has only a
// short menu. content is HTML.
func (b *builder) addSourcePage(source, url, content string) {
	root := strings.Repeat("../", strings.Count(url, "/"))
	v := view{
		Language: english,
		Title:    source,
		Root:     root,
		Content:  template.HTML("<h1>" + html.EscapeString(source) + "</h1>" + content),
		Menu: []menuPart{
			{Items: []menuItem{
				{Title: "TinyKV", URL: root + "index.html"},
				{Title: partCourse, URL: root + "labs/handouts/README.html"},
				{Title: partArchitecture, URL: root + "doc/README.html"},
			}},
		},
	}
	if err := b.addPage(url, &v); err != nil {
		b.problem("%s: %w", source, err)
	}
}
