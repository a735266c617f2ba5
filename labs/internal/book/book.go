// Build: collects, orders and renders the pages.

package book

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/chroma/v2"
	"github.com/yuin/goldmark/ast"

	"tinykv/internal/style"
	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/translation"
	"tinykv/labs/scene"
)

var (
	//go:embed page.html
	pageText string
	//go:embed style.css
	ownStyle string
	//go:embed script.js
	script string
	//go:embed search_box.js
	searchScript string

	pageTemplate = template.Must(template.New("page").Parse(pageText))
)

// Module is the file that pages load when a reader takes control of a scene. Build doesn't create
// it; see package wasm. Without it, scenes can only be watched.
const Module = "play.js"

// Files holds a site's files, mapping slash-separated paths to contents.
type Files map[string][]byte

// WriteTo creates dir and writes the files under it.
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

// indexMark occurs in the book's index.html and identifies an earlier export.
const indexMark = `data-module="` + Module + `"`

// CheckExport returns an error if writing the files and Module to dir would overwrite a file,
// unless dir holds an earlier export.
func (f Files) CheckExport(dir string) error {
	index, err := os.ReadFile(filepath.Join(dir, "index.html"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if bytes.Contains(index, []byte(indexMark)) {
		return nil
	}
	for _, name := range append(slices.Sorted(maps.Keys(f)), Module) {
		target := filepath.Join(dir, filepath.FromSlash(name))
		_, err := os.Lstat(target)
		if err == nil {
			return fmt.Errorf("%s exists and is not from an earlier export: choose another directory", target)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// chapter is a page listed in the menu.
type chapter struct {
	Source string // path of the Markdown file, with no language suffix
	URL    string // page path, relative to the language's directory
	Part   string // menu heading, in English; empty for the first pages

	// readChapter sets the fields below again for each language.
	File     string // Source or its translation
	Text     []byte
	Title    string
	Outdated bool // Source has changed since it was translated
}

// root returns the relative path from the chapter's page to the root of the site.
func (c chapter) root(l language) string {
	return strings.Repeat("../", strings.Count(l.directory()+c.URL, "/"))
}

// builder holds the state of Build.
type builder struct {
	tree      fs.FS                     // the input
	languages []language                // English first
	headings  map[string][]*ast.Heading // of each English page, by its Markdown file
	out       Files                     // the site's finished files
	sources   map[string]bool           // source files and directories that pages link to
	lexers    map[string]chroma.Lexer   // by extension, or by name if a file has none
	problems  []error
}

// Build generates the site for a tree, which is a TinyKV clone or a student's workspace. The front
// page is index.html. The error lists every broken link.
func Build(tree fs.FS) (Files, error) {
	b := &builder{
		tree:     tree,
		headings: map[string][]*ast.Heading{},
		out:      Files{},
		sources:  map[string]bool{},
		lexers:   map[string]chroma.Lexer{},
	}
	b.out["style.css"] = []byte(style.CSS + ownStyle + scene.CSS)
	b.out["script.js"] = []byte(script + searchScript + scene.JS)
	chapters, err := b.chapters()
	if err != nil {
		return nil, err
	}

	// The book includes English and every language with at least one translated page.
	b.languages = []language{english}
	for _, l := range translations {
		hasTranslation := func(c chapter) bool { return b.has(translation.Path(c.Source, l.Code)) }
		if slices.ContainsFunc(chapters, hasTranslation) {
			b.languages = append(b.languages, l)
		}
	}
	for _, l := range b.languages {
		if err := b.addLanguage(l, chapters); err != nil {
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

// problem records an error for Build to return at the end. The build continues.
func (b *builder) problem(format string, args ...any) {
	b.problems = append(b.problems, fmt.Errorf(format, args...))
}

// original returns the path of the page that a translation was made from. Other paths are
// unchanged.
func original(source string) string {
	for _, l := range translations {
		if base, ok := strings.CutSuffix(source, "."+l.Code+".md"); ok {
			return base + ".md"
		}
	}
	return source
}

// directory returns a language's directory within the site, or "" for English.
func (l language) directory() string {
	if l.Code == english.Code {
		return ""
	}
	return l.Code + "/"
}

// chapters lists the pages in reading order: the tree's README, the challenges, the course, and the
// parts of the guide.
func (b *builder) chapters() ([]chapter, error) {
	guide, err := fs.ReadFile(b.tree, "doc/README.md")
	if err != nil {
		return nil, fmt.Errorf("the guide has no first page: %w", err)
	}
	list := []chapter{{Source: "README.md", URL: "index.html"}}
	// add appends pages to a part. A page stays in the first part it is added to.
	add := func(part string, sources ...string) {
		for _, source := range sources {
			listed := slices.ContainsFunc(list, func(c chapter) bool { return c.Source == source })
			isTranslation := original(source) != source
			if !listed && !isTranslation && b.has(source) {
				list = append(list, chapter{Source: source, URL: pageURL(source), Part: part})
			}
		}
	}

	add("", challengeList)
	add(partCourse, courseIntroduction, "labs/handouts/prerequisites.md")
	for _, s := range course.Stages() {
		if chapter, ok := s.Chapter(); ok {
			add(partCourse, chapter.Page)
		}
		add(partCourse, s.Handout)
	}
	add(partArchitecture, "doc/README.md")
	add(partArchitecture, linkedPages("doc", section(guide, partArchitecture))...)
	optimizations, _ := fs.ReadFile(b.tree, optimizationsDir+"/README.md") // a tree may not have one
	add(partOptimizations, optimizationsDir+"/README.md")
	add(partOptimizations, linkedPages(optimizationsDir, optimizations)...)
	for _, part := range []string{partTesting, partApplications, partOperations, partReference} {
		add(part, linkedPages("doc", section(guide, part))...)
	}

	// Any page not yet in a part goes into the last part, "Reference".
	for _, dir := range pageDirs {
		pages, _ := fs.Glob(b.tree, path.Join(dir, "*.md")) // the pattern is valid
		add(partReference, pages...)
	}
	return list, nil
}

const optimizationsDir = "doc/optimizations"

// pageDirs lists patterns for the directories whose Markdown files become book pages.
var pageDirs = []string{"doc", "doc/*", ".", "labs/handouts"}

// section returns the text under a second-level heading, up to the next one.
func section(text []byte, heading string) []byte {
	_, text, _ = bytes.Cut(text, []byte("\n## "+heading+"\n"))
	text, _, _ = bytes.Cut(text, []byte("\n## "))
	return text
}

// pageLink matches a link to a page in or below the same directory, such as
// "](reference/glossary.md)". It captures the path. The pattern has no uppercase letters, so it
// skips a directory's README.md, which starts its own part.
var pageLink = regexp.MustCompile(`\]\(([a-z0-9/-]+\.md)\)`)

// linkedPages returns, in order, the pages in or below dir that text links to.
func linkedPages(dir string, text []byte) (pages []string) {
	for _, link := range pageLink.FindAllSubmatch(text, -1) {
		pages = append(pages, path.Join(dir, string(link[1])))
	}
	return pages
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

// pageURL returns the path of the page generated from a Markdown file.
func pageURL(source string) string {
	if source == "README.md" {
		return "index.html"
	}
	return strings.TrimSuffix(source, ".md") + ".html"
}

// entry is a page section in the search index.
type entry struct {
	URL     string `json:"u"`
	Page    string `json:"p"`
	Heading string `json:"h"`
	Text    string `json:"t"`
	level   int    // heading level: 2 for ##
}

// view is the data that the page.html template uses to render one page.
type view struct {
	Language       language
	Versions       []version // set by addPage
	Title          string
	Root           string // relative path to the site's root: "", "../", ...
	Menu           []menuPart
	Sections       []menuItem // table of contents for a long page
	Previous, Next *menuItem
	IsFront        bool
	Untranslated   bool
	NewerOriginal  string // URL of the English page, if it has changed since it was translated
	Content        template.HTML
}

// version is a link to the same page in another language.
type version struct {
	Language language
	URL      string
}

// menuPart is a menu heading and the links under it. The reader can collapse it.
type menuPart struct {
	Heading string
	Items   []menuItem
	Open    bool
}

// menuItem is a link to a page.
type menuItem struct {
	Title, URL string
	Current    bool
}

// addLanguage adds all the pages for a language, and their search index.
func (b *builder) addLanguage(l language, chapters []chapter) error {
	for i := range chapters {
		if err := b.readChapter(&chapters[i], l); err != nil {
			return err
		}
	}

	var index []entry
	for i, c := range chapters {
		root := c.root(l)
		content, entries, err := b.render(c, l)
		if err != nil {
			return fmt.Errorf("%s: %w", c.File, err)
		}
		index = append(index, entries...)

		v := view{
			Language:     l,
			Title:        c.Title,
			Root:         root,
			IsFront:      c.URL == "index.html",
			Menu:         menu(l, chapters, c, root),
			Sections:     tableOfContents(c, entries),
			Untranslated: l.Code != english.Code && c.File == c.Source,
			Content:      template.HTML(content),
		}
		if c.Outdated {
			v.NewerOriginal = root + c.URL
		}
		if i > 0 {
			v.Previous = &menuItem{Title: chapters[i-1].Title, URL: root + l.directory() + chapters[i-1].URL}
		}
		if i+1 < len(chapters) {
			v.Next = &menuItem{Title: chapters[i+1].Title, URL: root + l.directory() + chapters[i+1].URL}
		}
		if err := b.addPage(c.URL, v); err != nil {
			return err
		}
		if err := b.addGivenCode(c, l, v); err != nil {
			return err
		}
	}

	return b.addSearchIndex(l, index)
}

// readChapter sets a chapter's language-dependent fields. If there is no translation, it reads the
// English page.
func (b *builder) readChapter(c *chapter, l language) (err error) {
	c.File = translation.Path(c.Source, l.Code)
	if !b.has(c.File) {
		c.File = c.Source
	}
	if c.Text, err = b.readPage(c.File); err != nil {
		return err
	}
	c.Title = title(c.Text)
	c.Outdated = c.File != c.Source && translation.IsOutdated(b.tree, c.Source, c.Text)
	b.linkGivenCode(c)
	return b.addWalkthroughs(c)
}

// readPage returns a Markdown file as the book shows it.
func (b *builder) readPage(file string) ([]byte, error) {
	text, err := fs.ReadFile(b.tree, file)
	return forBook(overlay.WithLF(text)), err
}

// addWalkthroughs adds a stage's collapsed walkthroughs if the chapter is its handout.
func (b *builder) addWalkthroughs(c *chapter) error {
	for _, s := range course.Stages() {
		if s.Handout != c.Source {
			continue
		}
		walkthroughs, err := hint.ReadWalkthroughs(b.tree, s)
		if err != nil {
			return err
		}
		c.Text = []byte(hint.WithWalkthroughs(string(c.Text), walkthroughs))
	}
	return nil
}

// addPage adds a page, with links to the same page in the other languages. url is relative to the
// language's directory.
func (b *builder) addPage(url string, v view) error {
	for _, other := range b.languages {
		if other.Code != v.Language.Code {
			v.Versions = append(v.Versions, version{Language: other, URL: v.Root + other.directory() + url})
		}
	}
	var page bytes.Buffer
	if err := pageTemplate.Execute(&page, v); err != nil {
		return err
	}
	b.out[v.Language.directory()+url] = page.Bytes()
	return nil
}

// tableOfContents returns a link to each main section of a page if the page is long. The front page
// has none, so that the challenges stay at the top of its menu.
func tableOfContents(c chapter, entries []entry) (items []menuItem) {
	const minSections, minBytes = 3, 4000 // about two screens
	for _, e := range entries {
		if e.level == 2 {
			items = append(items, menuItem{Title: e.Heading, URL: strings.TrimPrefix(e.URL, c.URL)})
		}
	}
	if len(items) < minSections || len(c.Text) < minBytes || c.URL == "index.html" {
		return nil
	}
	return items
}

// menu returns the list of all pages, with the current one marked. The part containing the current
// page is open. The first pages don't belong to a part, so their menu opens the course part.
func menu(l language, chapters []chapter, current chapter, root string) []menuPart {
	var parts []menuPart
	for i, c := range chapters {
		if i == 0 || c.Part != chapters[i-1].Part {
			parts = append(parts, menuPart{
				Heading: l.part(c.Part),
				Open:    c.Part == cmp.Or(current.Part, partCourse),
			})
		}
		last := &parts[len(parts)-1]
		last.Items = append(last.Items, menuItem{
			Title:   c.Title,
			URL:     root + l.directory() + c.URL,
			Current: c.Source == current.Source,
		})
	}
	return parts
}
