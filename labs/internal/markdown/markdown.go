// Blocks and inline text.

package markdown

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	extast "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"tinykv/internal/screen"
)

// Options control how a page is formatted.
type Options struct {
	Columns int    // the terminal width
	Colour  bool   // whether the text may contain control sequences
	Dir     string // the page's directory, relative to the root of the tree
}

// proseColumns limits the width of prose on a wide terminal, because long lines are hard to read.
const proseColumns = 100

// The control sequence parameters for each kind of text (ECMA-48, SGR).
const (
	bold    = "1"
	italic  = "3"
	heading = "1;4" // bold and underlined
	code    = "35"  // magenta: unlike the other colours, it is legible on both black and white
)

// Format returns a page as text for a terminal.
func Format(page string, opts Options) string {
	f := formatter{Options: opts, source: []byte(page)}
	parser := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser()
	document := parser.Parse(text.NewReader(f.source))
	return strings.Join(f.blocks(document, opts.Columns), "\n") + "\n"
}

type formatter struct {
	Options
	source []byte
}

// blocks returns the lines for a node's children.
func (f formatter) blocks(parent ast.Node, columns int) (lines []string) {
	for n := parent.FirstChild(); n != nil; n = n.NextSibling() {
		block := f.block(n, columns)
		if len(lines) > 0 && len(block) > 0 && !isTight(n) {
			lines = append(lines, "")
		}
		lines = append(lines, block...)
	}
	return lines
}

// isTight reports whether n is part of a list with no blank lines.
func isTight(n ast.Node) bool {
	parent := n.Parent()
	if parent.Kind() == ast.KindListItem {
		parent = parent.Parent()
	}
	list, ok := parent.(*ast.List)
	return ok && list.IsTight
}

// tag matches an HTML tag or comment.
var tag = regexp.MustCompile(`<[^>]*>`)

// block returns the lines of one block.
func (f formatter) block(n ast.Node, columns int) []string {
	switch n := n.(type) {
	case *ast.Heading:
		marks := strings.Repeat("#", n.Level)
		return prose(f.styled(heading, marks+" "+f.inline(n)), columns)
	case *ast.Paragraph, *ast.TextBlock:
		return prose(f.inline(n), columns)
	case *ast.HTMLBlock:
		words := strings.Fields(tag.ReplaceAllString(string(n.Lines().Value(f.source)), " "))
		return prose(f.styled(bold, strings.Join(words, " ")), columns)
	case *ast.ListItem:
		marker := markerOf(n)
		return hang(marker, f.blocks(n, min(columns, proseColumns)-len(marker)))
	case *ast.Blockquote:
		return hang("> ", f.blocks(n, columns-len("> ")))
	case *ast.FencedCodeBlock:
		return f.codeBlock(n, string(n.Language(f.source)), columns)
	case *ast.CodeBlock:
		return f.codeBlock(n, "text", columns)
	case *extast.Table:
		return f.table(n, columns)
	}
	return f.blocks(n, columns)
}

func prose(text string, columns int) []string {
	if screen.Width(text) == 0 {
		return nil
	}
	return screen.Wrap(text, min(columns, proseColumns), "")
}

// markerOf returns a list item's hyphen or number.
func markerOf(item *ast.ListItem) string {
	list := item.Parent().(*ast.List)
	if !list.IsOrdered() {
		return "- "
	}
	number := list.Start
	for n := item.PreviousSibling(); n != nil; n = n.PreviousSibling() {
		number++
	}
	return fmt.Sprintf("%d. ", number)
}

// hang puts a marker before the first line and indents the other lines to match.
func hang(marker string, lines []string) []string {
	for i, line := range lines {
		if line != "" {
			lines[i] = marker + line
		}
		marker = strings.Repeat(" ", screen.Width(marker))
	}
	return lines
}

// inline returns a node's children as one line.
func (f formatter) inline(parent ast.Node) string {
	var b strings.Builder
	for n := parent.FirstChild(); n != nil; n = n.NextSibling() {
		switch n := n.(type) {
		case *ast.Text:
			value := n.Value(f.source)
			if !n.IsRaw() {
				value = util.ResolveEntityNames(util.UnescapePunctuations(value))
			}
			b.Write(value)
			if n.SoftLineBreak() || n.HardLineBreak() {
				b.WriteString(" ")
			}
		case *ast.CodeSpan:
			b.WriteString(f.codeSpan(strings.ReplaceAll(f.inline(n), "\n", " ")))
		case *ast.Emphasis:
			style := italic
			if n.Level > 1 {
				style = bold
			}
			b.WriteString(f.styled(style, f.inline(n)))
		case *ast.Link:
			b.WriteString(f.inline(n) + f.target(string(n.Destination)))
		case *ast.AutoLink:
			b.Write(n.URL(f.source))
		default:
			b.WriteString(f.inline(n))
		}
	}
	return b.String()
}

// codeSpan marks up inline code. Without colour, it keeps the Markdown backticks.
func (f formatter) codeSpan(text string) string {
	if !f.Colour {
		return "`" + text + "`"
	}
	return f.styled(code, text)
}

// target returns what follows a link's text (invariant 3). A link to a section shows only the page,
// because no editor or pager can follow an anchor.
func (f formatter) target(destination string) string {
	page, _, _ := strings.Cut(destination, "#")
	switch {
	case strings.Contains(destination, "://"):
		return " (" + destination + ")"
	case path.Ext(page) == ".md":
		return " (" + path.Join(f.Dir, page) + ")"
	}
	return ""
}

// styled returns text in the given style, which resumes after any nested style.
func (f formatter) styled(style, text string) string {
	if !f.Colour || text == "" {
		return text
	}
	const reset = "\x1b[0m"
	begin := "\x1b[" + style + "m"
	parts := slices.DeleteFunc(strings.Split(text, reset), func(part string) bool { return part == "" })
	return begin + strings.Join(parts, reset+begin) + reset
}
