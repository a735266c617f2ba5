// The text of declarations, of rules, and of a whole page.

package given

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/format"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

const (
	// largeStructWords is the size above which a struct has comments only on the needed fields.
	// Such a struct holds the state of all stages, so its needed fields give no design away.
	largeStructWords = 200
	// commentColumns is the width of the comments that a page adds.
	commentColumns = 90
)

// source returns the starter's text between two positions. It begins with doc, unless that is nil.
func (c *Code) source(doc *ast.CommentGroup, from, to token.Pos) string {
	if doc != nil {
		from = doc.Pos()
	}
	file := c.fset.File(from)
	return string(c.starter[file.Name()][file.Offset(from):file.Offset(to)])
}

// declaration returns the code between two positions, with its doc comment.
func (c *Code) declaration(doc *ast.CommentGroup, from, to token.Pos) Declaration {
	firstLine, _, _ := strings.Cut(c.source(nil, from, to), "\n")
	return Declaration{File: c.fset.File(from).Name(), FirstLine: firstLine, Text: c.source(doc, from, to)}
}

// typeDeclaration returns one type of the declaration d. The type has these methods.
func (s selection) typeDeclaration(d *ast.GenDecl, spec *ast.TypeSpec, methods []*ast.FuncDecl) Declaration {
	result := s.declaration(nil, spec.Pos(), spec.End())
	code := "type " + result.Text
	if fields, ok := spec.Type.(*ast.StructType); ok {
		code = s.shortened(spec, fields.Fields, code)
	}
	if doc := cmp.Or(spec.Doc, d.Doc); doc != nil {
		code = s.source(nil, doc.Pos(), doc.End()) + "\n" + code
	}
	if i := slices.IndexFunc(methods, func(f *ast.FuncDecl) bool { return f.Name.Name == "Error" }); i >= 0 {
		code += "\n" + errorNote(spec.Name.Name, methods[i])
	}
	result.Text = code
	if aligned, err := format.Source([]byte(code)); err == nil { // otherwise only the columns are off
		result.Text = string(aligned)
	}
	return result
}

// errorNote says how a type with the method Error is used as an error.
func errorNote(name string, method *ast.FuncDecl) string {
	if _, isPointer := method.Recv.List[0].Type.(*ast.StarExpr); isPointer {
		return fmt.Sprintf("// The error is a pointer: *%s.", name)
	}
	return fmt.Sprintf("// The error is a value: %s, without a pointer.", name)
}

// shortened returns a struct without what invariant 2 leaves out. whole is its full text.
func (s selection) shortened(spec *ast.TypeSpec, fields *ast.FieldList, whole string) string {
	var usable []*ast.Field
	words := 0
	for _, field := range fields.List {
		if slices.ContainsFunc(fieldNames(field), s.canUse) {
			usable = append(usable, field)
			words += len(strings.Fields(s.fieldText(field)))
		}
	}
	isLarge := words > largeStructWords
	if !isLarge && len(usable) == len(fields.List) {
		return whole
	}

	lines := []string{"type " + s.source(nil, spec.Pos(), fields.Opening+1)}
	for _, field := range usable {
		isNeeded := func(id *ast.Ident) bool { return s.needs(spec.Name.Name, id.Name) }
		if !isLarge || slices.ContainsFunc(fieldNames(field), isNeeded) {
			lines = append(lines, s.fieldText(field))
		} else {
			lines = append(lines, s.source(nil, field.Pos(), field.End()))
		}
	}
	if len(usable) < len(fields.List) {
		lines = append(lines, "// Private fields are left out.")
	}
	return strings.Join(append(lines, "}"), "\n")
}

// fieldText returns a field with the comments above it and behind it.
func (c *Code) fieldText(field *ast.Field) string {
	end := field.End()
	if field.Comment != nil {
		end = field.Comment.End()
	}
	return c.source(field.Doc, field.Pos(), end)
}

// comment returns a text as lines of a comment.
func comment(text string) string {
	lines := []string{"//"}
	for word := range strings.FieldsSeq(text) {
		if len(lines[len(lines)-1])+1+len(word) > commentColumns {
			lines = append(lines, "//")
		}
		lines[len(lines)-1] += " " + word
	}
	return strings.Join(lines, "\n")
}

// ruleStart matches the line that begins a rule in the page of a package: "// R4 - Exactly once."
// or "//	G2  an append deletes". Its group is the id.
var ruleStart = regexp.MustCompile(`^//\s+([A-Z]\d+)(?: - |  )`)

// citedRules returns those rules of a package that the contracts or the handout of a stage cite.
func (c *Code) citedRules(s course.Stage, dir string) (rules []string) {
	citing := string(c.reference[s.Handout])
	for _, f := range s.Functions {
		citing += find(c.checked[path.Dir(f.File)], f).(*ast.FuncDecl).Doc.Text()
	}
	cited := starter.Words(citing)

	inCitedRule := false
	for line := range strings.Lines(string(c.starter[path.Join(dir, "doc.go")])) {
		text := strings.Join(strings.Fields(strings.TrimPrefix(line, "//")), " ")
		start := ruleStart.FindStringSubmatch(line)
		switch {
		case start != nil:
			if inCitedRule = slices.Contains(cited, start[1]); inCitedRule {
				rules = append(rules, text)
			}
		case text == "" || !strings.HasPrefix(line, "//"):
			inCitedRule = false
		case inCitedRule:
			rules[len(rules)-1] += " " + text
		}
	}
	return rules
}

// Markdown returns the page as it would stand beside the stage's handout. If tree is not nil, the
// names of files link to their lines in that tree.
func (p Page) Markdown(tree overlay.Files) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s. The given code\n\n", p.Stage.ID)
	b.WriteString("These are the declarations that the stage needs, without their bodies.\n" +
		"Skim them, and come back when a contract names one. The contracts stand\n" +
		"above the functions that you write, in:\n\n")
	for _, file := range p.Stage.Files() {
		fmt.Fprintf(&b, "- %s\n", p.link(tree, file, Declaration{File: file}))
	}
	for _, pkg := range p.Packages {
		fmt.Fprintf(&b, "\n## Package %s\n", pkg.Dir)
		if len(pkg.Rules) > 0 {
			doc := path.Join(pkg.Dir, "doc.go")
			fmt.Fprintf(&b, "\n### Rules\n\nIn %s:\n\n```go\n", p.link(tree, "doc.go", Declaration{File: doc}))
			for i, rule := range pkg.Rules {
				if i > 0 {
					b.WriteString("\n")
				}
				b.WriteString(comment(rule) + "\n")
			}
			b.WriteString("```\n")
		}
		for _, g := range pkg.Groups {
			p.writeGroup(&b, tree, g)
		}
	}
	return b.String()
}

func (p Page) writeGroup(b *strings.Builder, tree overlay.Files, g Group) {
	var files, links, texts []string
	for _, d := range g.Declarations {
		texts = append(texts, strings.TrimSpace(d.Text))
		if !slices.Contains(files, d.File) {
			files = append(files, d.File)
			links = append(links, p.link(tree, path.Base(d.File), d))
		}
	}
	fmt.Fprintf(b, "\n### %s\n\nIn %s:\n\n```go\n%s\n```\n",
		cmp.Or(g.Type, "Functions and values"), strings.Join(links, ", "), strings.Join(texts, "\n\n"))
}

// link returns a label as code. If the tree has the declaration's file, the label links to its
// line.
func (p Page) link(tree overlay.Files, label string, d Declaration) string {
	if !tree.Has(d.File) {
		return "`" + label + "`"
	}
	target := strings.Repeat("../", strings.Count(p.Stage.Handout, "/")) + d.File
	if before, _, found := bytes.Cut(tree[d.File], []byte(d.FirstLine)); found && d.FirstLine != "" {
		target += fmt.Sprintf("#L%d", bytes.Count(before, []byte("\n"))+1)
	}
	return fmt.Sprintf("[`%s`](%s)", label, target)
}
