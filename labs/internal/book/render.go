// Converting Markdown to HTML.

package book

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer"
	gmhtml "github.com/yuin/goldmark/renderer/html"
	gmtext "github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"tinykv/labs/scene"
)

// markdown converts pages. Raw HTML is allowed because the pages are our own. They use <details> to
// collapse hints.
var markdown = goldmark.New(
	goldmark.WithExtensions(extension.GFM),
	goldmark.WithParserOptions(parser.WithAutoHeadingID(), parser.WithHeadingAttribute()),
	goldmark.WithRendererOptions(gmhtml.WithUnsafe(),
		renderer.WithNodeRenderers(util.Prioritized(codeRenderer{}, 100))),
)

// htmlImage matches a picture link in raw HTML, up to the closing quote: <img src="a.png or <source
// srcset="b.png. Pages use raw HTML for pictures that have light and dark versions.
var htmlImage = regexp.MustCompile(`<(img src|source srcset)="[^"]+`)

// namedHeading matches a heading preceded by an anchor, as used in translations. It captures the
// anchor name and the heading.
var namedHeading = regexp.MustCompile(`(?m)^<a id="([^"]+)"></a>\n\n(#+ .*)$`)

// render returns a page's HTML and its sections for the search index. It rewrites the page's links
// to point to files in the site.
func (b *builder) render(c chapter, l language) (string, []entry, error) {
	// Move the name to the heading itself, so that the heading is the link target in every
	// language.
	text := namedHeading.ReplaceAll(c.Text, []byte("$2 {#$1}"))

	// The Markdown parser doesn't look inside raw HTML, so those links are rewritten in the text.
	text = htmlImage.ReplaceAllFunc(text, func(found []byte) []byte {
		start, link, _ := bytes.Cut(found, []byte(`="`))
		return slices.Concat(start, []byte(`="`+b.target(string(link), c, l)))
	})

	// All other links are rewritten in the syntax tree.
	doc := markdown.Parser().Parse(gmtext.NewReader(text))
	var headings []*ast.Heading
	err := ast.Walk(doc, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			headings = append(headings, n)
		case *ast.Link:
			n.Destination = []byte(b.target(string(n.Destination), c, l))
		case *ast.Image:
			n.Destination = []byte(b.target(string(n.Destination), c, l))
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		return "", nil, err
	}

	b.shareAnchors(c, headings, text)

	var out bytes.Buffer
	if err := markdown.Renderer().Render(&out, text, doc); err != nil {
		return "", nil, err
	}
	content := lonePicture.ReplaceAllStringFunc(out.String(), func(paragraph string) string {
		return b.figure(paragraph, c, l)
	})
	return content, sections(doc, text, c), nil
}

// shareAnchors gives a translation's headings the anchors of the English ones, so that a reader who
// switches languages stays in the same section. The English page must be rendered first.
func (b *builder) shareAnchors(c chapter, headings []*ast.Heading, text []byte) {
	if c.File == c.Source {
		b.headings[c.Source] = headings
		return
	}
	originals := b.headings[c.Source]
	if len(originals) != len(headings) { // the translation is outdated
		return
	}
	for i, heading := range headings {
		own, _ := heading.AttributeString("id")
		if isNamed := bytes.Contains(text, fmt.Appendf(nil, "{#%s}", own)); !isNamed {
			id, _ := originals[i].AttributeString("id")
			heading.SetAttributeString("id", id)
		}
	}
}

// lonePicture matches a paragraph containing only a picture: <p><img src="../doc/a.svg"
// alt=""></p>. It captures the picture's path within the site: doc/a.svg.
var lonePicture = regexp.MustCompile(`<p><img src="(?:\.\./)*([^"]+)"[^>]*></p>`)

// figure takes a paragraph that matches lonePicture. If the picture belongs to a scene (see package
// scene), it returns the HTML for a figure that the reader steps through. Any other paragraph is
// unchanged.
func (b *builder) figure(paragraph string, c chapter, l language) string {
	file := lonePicture.FindStringSubmatch(paragraph)[1]
	if f, ok := scene.Read(b.out[file]); ok {
		captions := scene.Translation{}
		for _, name := range []string{scene.Labels, file} {
			more, err := scene.ReadTranslation(b.tree, name, l.Code)
			if err != nil {
				b.problem("%w", err)
			}
			maps.Copy(captions, more)
		}
		f.Next = b.afterChallenge(f.Name, c, l)
		return f.Translate(captions).HTML()
	}
	return paragraph
}

// target resolves a link on a page to its location in the site. Links to other sites are unchanged.
// target also adds a linked picture to the site and records a linked source file in b.sources.
func (b *builder) target(link string, c chapter, l language) string {
	if link == "" || strings.HasPrefix(link, "#") || strings.Contains(link, "://") {
		return link
	}
	name, anchor, hasAnchor := strings.Cut(link, "#")
	if hasAnchor {
		anchor = "#" + anchor
	}
	source := path.Join(path.Dir(c.Source), name)
	root := c.root(l)
	info, err := fs.Stat(b.tree, source)
	switch {
	case err != nil && c.Outdated:
		// An outdated translation may link to a file that no longer exists. Link to the English
		// page instead, whose links are up to date.
		return root + c.URL
	case err != nil:
		b.problem("%s links to %s, which doesn't exist", c.File, link)
		return link
	case original(source) == c.Source && source != c.File: // the same page in another language
		suffix := path.Ext(strings.TrimSuffix(source, ".md")) // ".zh" for README.zh.md, "" for README.md
		code := strings.TrimPrefix(suffix, ".")
		other := language{Code: cmp.Or(code, english.Code)}
		return root + other.directory() + c.URL
	case isPage(source):
		return root + l.directory() + pageURL(original(source)) + anchor
	case slices.Contains([]string{".svg", ".png"}, path.Ext(source)):
		content, err := fs.ReadFile(b.tree, source)
		if err != nil {
			b.problem("%s: %w", c.Source, err)
		}
		b.out[source] = content
		return root + source
	}
	b.sources[source] = true
	return root + l.directory() + sourceURL(source, info.IsDir()) + anchor
}

// isPage reports whether a file is a page of the book, not just a file that a page links to.
func isPage(source string) bool {
	return slices.ContainsFunc(pageDirs, func(dir string) bool {
		matches, _ := path.Match(path.Join(dir, "*.md"), source) // the pattern is valid
		return matches
	})
}

// sections returns a page's search entries: each heading with the text under it. Collapsed text is
// omitted so that a search doesn't reveal hints.
func sections(doc ast.Node, text []byte, c chapter) []entry {
	entries := []entry{{URL: c.URL, Page: c.Title}}
	folds := 0 // counts the open <details> elements
	for n := doc.FirstChild(); n != nil; n = n.NextSibling() {
		if block, ok := n.(*ast.HTMLBlock); ok {
			rawHTML := string(block.Lines().Value(text))
			folds += strings.Count(rawHTML, "<details") - strings.Count(rawHTML, "</details>")
		}
		if folds > 0 {
			continue
		}
		if h, ok := n.(*ast.Heading); ok && h.Level > 1 {
			id, _ := h.AttributeString("id")
			anchor, _ := id.([]byte)
			entries = append(entries, entry{
				URL:     c.URL + "#" + string(anchor),
				Page:    c.Title,
				Heading: plainText(n, text),
				level:   h.Level,
			})
			continue
		}
		last := &entries[len(entries)-1]
		last.Text = strings.TrimSpace(last.Text + " " + plainText(n, text))
	}
	return entries
}

// tag matches an HTML tag.
var tag = regexp.MustCompile(`<[^>]*>`)

// plainText returns a node's text without markup.
func plainText(n ast.Node, text []byte) string {
	var b strings.Builder
	_ = ast.Walk(n, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		if n.Type() == ast.TypeBlock {
			b.WriteByte(' ')
		}
		switch n := n.(type) {
		case *ast.Text: // one word may have several of these, as start_ts has
			b.Write(n.Segment.Value(text))
			if n.SoftLineBreak() || n.HardLineBreak() {
				b.WriteByte(' ')
			}
		case *ast.FencedCodeBlock:
			if code := n.Lines().Value(text); !isDiagram(string(code)) {
				b.Write(code)
			}
		case *ast.HTMLBlock:
			rawHTML := string(n.Lines().Value(text))
			b.WriteString(tag.ReplaceAllString(rawHTML, " "))
		}
		return ast.WalkContinue, nil
	})
	return strings.Join(strings.Fields(b.String()), " ")
}

// codeRenderer draws diagrams and highlights code.
type codeRenderer struct{}

// RegisterFuncs implements renderer.NodeRenderer.
func (codeRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	r.Register(ast.KindFencedCodeBlock, renderCodeBlock)
}

func renderCodeBlock(w util.BufWriter, source []byte, n ast.Node, entering bool) (ast.WalkStatus, error) {
	if !entering {
		return ast.WalkContinue, nil
	}
	block := n.(*ast.FencedCodeBlock)
	code := string(block.Lines().Value(source))
	language := string(block.Language(source))
	switch {
	case isTranscript(code, language):
		_, _ = w.WriteString(transcript(code))
	case language == "" && isDiagram(code):
		_, _ = w.WriteString(draw(code))
	case language == "":
		_, _ = w.WriteString("<pre>" + html.EscapeString(code) + "</pre>")
	default:
		_, _ = w.WriteString(highlight(code, language))
	}
	return ast.WalkSkipChildren, nil
}
