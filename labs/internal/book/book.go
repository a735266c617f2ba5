// Build: collects the pages, orders them and renders them.

package book

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/course"
)

//go:embed page.html style.css script.js
var assets embed.FS

var pageTemplate = template.Must(template.ParseFS(assets, "page.html"))

// Files are the files of a site: a slash-separated path and its content.
type Files map[string][]byte

// WriteTo writes the files below dir, which it creates.
func (f Files) WriteTo(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		target := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, f[name], 0o644); err != nil {
			return err
		}
	}
	return nil
}

// chapter is a page of the menu.
type chapter struct {
	Source string // path of the Markdown file, without a language
	URL    string // path of the page below the language's directory
	Title  string
	Part   string // heading in the menu: empty for the first page
}

// builder collects the site.
type builder struct {
	tree     fs.FS
	out      Files
	sources  map[string]bool // source files and directories that pages link to
	problems []error
}

// Build makes the site of a tree: a clone of TinyKV, or a learner's workspace. Its first page is index.html. The error lists
// every dead link.
func Build(tree fs.FS) (Files, error) {
	b := &builder{tree: tree, out: Files{}, sources: map[string]bool{}}
	for _, name := range []string{"style.css", "script.js"} {
		content, err := assets.ReadFile(name)
		if err != nil {
			return nil, err
		}
		b.out[name] = content
	}
	chapters, err := b.chapters()
	if err != nil {
		return nil, err
	}
	languages := []language{english}
	for _, l := range translations {
		if slices.ContainsFunc(chapters, func(c chapter) bool { return b.has(translated(c.Source, l)) }) {
			languages = append(languages, l)
		}
	}
	for _, l := range languages {
		if err := b.addLanguage(l, languages, chapters); err != nil {
			return nil, err
		}
	}
	b.addSources()
	return b.out, errors.Join(b.problems...)
}

func (b *builder) has(name string) bool {
	_, err := fs.Stat(b.tree, name)
	return err == nil
}

func (b *builder) problem(format string, args ...any) {
	b.problems = append(b.problems, fmt.Errorf(format, args...))
}

// translated returns the path of a page's translation: doc/README.de.md for doc/README.md.
func translated(source string, l language) string {
	return strings.TrimSuffix(source, ".md") + "." + l.Code + ".md"
}

// directory returns the directory of a language within the site: none for English.
func (l language) directory() string {
	if l.Code == english.Code {
		return ""
	}
	return l.Code + "/"
}

// chapters lists the pages in reading order: the tree's README, the guide, the optimizations, and the handouts in
// the order of the course.
func (b *builder) chapters() ([]chapter, error) {
	list := []chapter{{Source: "README.md", URL: "index.html"}}
	add := func(part, source string) {
		if !slices.ContainsFunc(list, func(c chapter) bool { return c.Source == source }) && b.has(source) {
			list = append(list, chapter{Source: source, URL: pageURL(source), Part: part})
		}
	}
	if !b.has("doc/README.md") {
		return nil, errors.New("the guide has no first page, doc/README.md")
	}
	for _, source := range b.pagesIn("doc") {
		add("guide", source)
	}
	for _, source := range b.pagesIn(optimizationsDir) {
		add("optimizations", source)
	}
	add("course", "labs/handouts/README.md")
	for _, s := range course.Stages() {
		add("course", s.Handout)
	}
	for i := range list {
		text, err := fs.ReadFile(b.tree, list[i].Source)
		if err != nil {
			return nil, err
		}
		list[i].Title = title(text)
	}
	return list, nil
}

const optimizationsDir = "doc/optimizations"

// pagesIn lists the README of a directory, and then its other pages in the order in which the README links to them.
func (b *builder) pagesIn(dir string) []string {
	readme := dir + "/README.md"
	first, _ := fs.ReadFile(b.tree, readme)                                                                   // chapters reads it again, and reports the error
	pages, _ := fs.Glob(b.tree, dir+"/*.md")                                                                  // the pattern is valid
	pages = slices.DeleteFunc(pages, func(p string) bool { return p == readme || strings.Count(p, ".") > 1 }) // translations have two dots
	slices.SortStableFunc(pages, func(x, y string) int { return cmp.Compare(linkPosition(first, x), linkPosition(first, y)) })
	return slices.Insert(pages, 0, readme)
}

// linkPosition returns where a page links to another one of its directory, or a position after all links.
func linkPosition(text []byte, source string) int {
	if i := bytes.Index(text, []byte("]("+path.Base(source)+")")); i >= 0 {
		return i
	}
	return len(text)
}

// title returns the first heading of a page.
func title(text []byte) string {
	for line := range bytes.Lines(text) {
		if heading, ok := bytes.CutPrefix(line, []byte("# ")); ok {
			return string(bytes.TrimSpace(heading))
		}
	}
	return "untitled"
}

// pageURL returns the path of the page that a Markdown file becomes.
func pageURL(source string) string {
	if source == "README.md" {
		return "index.html"
	}
	return strings.TrimSuffix(source, ".md") + ".html"
}

// entry is a section of a page in the search index.
type entry struct {
	URL     string `json:"u"`
	Page    string `json:"p"`
	Heading string `json:"h"`
	Text    string `json:"t"`
}

// view is what the template shows.
type view struct {
	Language       language
	Languages      []menuItem
	Title          string
	Root           string // relative path to the site's root: "", "../", ...
	Menu           []menuPart
	Previous, Next *menuItem
	Untranslated   bool
	Content        template.HTML
}

type menuPart struct {
	Heading string
	Items   []menuItem
}

type menuItem struct {
	Title, URL string
	Current    bool
}

// addLanguage adds all pages of a language and their index for the search.
func (b *builder) addLanguage(l language, all []language, chapters []chapter) error {
	var index []entry
	for i, c := range chapters {
		source := c.Source
		if l.Code != english.Code && b.has(translated(source, l)) {
			source = translated(source, l)
		}
		text, err := fs.ReadFile(b.tree, source)
		if err != nil {
			return err
		}
		url := l.directory() + c.URL
		root := strings.Repeat("../", strings.Count(url, "/"))
		content, entries, err := b.render(text, c, l)
		if err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
		index = append(index, entries...)
		v := view{
			Language: l, Title: title(text), Root: root, Menu: menu(l, chapters, c, root),
			Untranslated: l.Code != english.Code && source == c.Source, Content: template.HTML(content),
		}
		if i > 0 {
			v.Previous = &menuItem{Title: chapters[i-1].Title, URL: root + l.directory() + chapters[i-1].URL}
		}
		if i+1 < len(chapters) {
			v.Next = &menuItem{Title: chapters[i+1].Title, URL: root + l.directory() + chapters[i+1].URL}
		}
		if len(all) > 1 {
			for _, other := range all {
				v.Languages = append(v.Languages, menuItem{Title: other.Name, URL: root + other.directory() + c.URL, Current: other.Code == l.Code})
			}
		}
		if err := b.addPage(url, &v); err != nil {
			return err
		}
	}
	encoded, err := json.Marshal(index)
	if err != nil {
		return err
	}
	b.out[l.directory()+"search.js"] = slices.Concat([]byte("const searchIndex = "), encoded, []byte(";\n"))
	return nil
}

func (b *builder) addPage(url string, v *view) error {
	var page bytes.Buffer
	if err := pageTemplate.Execute(&page, v); err != nil {
		return err
	}
	b.out[url] = page.Bytes()
	return nil
}

// menu returns the list of all pages, with the current one marked.
func menu(l language, chapters []chapter, current chapter, root string) []menuPart {
	headings := map[string]string{"guide": l.Guide, "optimizations": l.Optimizations, "course": l.Course}
	var parts []menuPart
	for _, c := range chapters {
		if heading := headings[c.Part]; len(parts) == 0 || parts[len(parts)-1].Heading != heading {
			parts = append(parts, menuPart{Heading: heading})
		}
		last := &parts[len(parts)-1]
		last.Items = append(last.Items, menuItem{Title: c.Title, URL: root + l.directory() + c.URL, Current: c.Source == current.Source})
	}
	return parts
}
