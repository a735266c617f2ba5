// Renders declarations, rules and whole pages as text.

package given

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	godoc "go/doc"
	"go/format"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

const (
	// smallTypeWords is the maximum size at which a type keeps its fields on every page. Replacing
	// them with a note would save nothing.
	smallTypeWords = 20
	// commentColumns is the width of the comments that a page adds.
	commentColumns = 90
)

// source returns the starter's text between two positions. The text begins with doc if doc is not
// nil.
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

// typeDeclaration returns one type from the declaration d. methods lists that type's methods.
func (s selection) typeDeclaration(d *ast.GenDecl, spec *ast.TypeSpec, methods []*ast.FuncDecl) Declaration {
	result := s.declaration(nil, spec.Pos(), spec.End())
	code := "type " + result.Text
	switch t := spec.Type.(type) {
	case *ast.StructType:
		code = s.shortened(spec, t.Fields, code)
	case *ast.InterfaceType:
		code = s.shortened(spec, t.Methods, code)
	}
	if doc := cmp.Or(spec.Doc, d.Doc); doc != nil {
		code = s.typeComment(spec.Name.Name, doc) + "\n" + code
	}
	if i := slices.IndexFunc(methods, func(f *ast.FuncDecl) bool { return f.Name.Name == "Error" }); i >= 0 {
		code += "\n" + errorNote(spec.Name.Name, methods[i])
	}
	result.Text = aligned(code)
	s.markShown(spec.Name.Name, "")
	return result
}

// typeComment returns a type's doc comment. If an earlier stage has shown the type and this stage
// uses only its members, the comment is cut to its first sentence.
func (s selection) typeComment(name string, doc *ast.CommentGroup) string {
	sentence := new(godoc.Package).Synopsis(doc.Text())
	standsAlone := strings.HasSuffix(sentence, ".") // it doesn't introduce a list or a diagram
	if s.used.has(Name{Dir: s.dir, Top: name}) || s.earlierStage(name, "") == "" || !standsAlone {
		return s.source(nil, doc.Pos(), doc.End())
	}
	return comment(sentence)
}

// errorNote explains how a type with an Error method is used as an error.
func errorNote(name string, method *ast.FuncDecl) string {
	if _, isPointer := method.Recv.List[0].Type.(*ast.StarExpr); isPointer {
		return fmt.Sprintf("// The error is a pointer: *%s.", name)
	}
	return fmt.Sprintf("// The error is a value, not a pointer: %s.", name)
}

// shortened returns a struct or interface without the parts that invariants 2 and 6 omit. whole is
// its full text.
func (s selection) shortened(spec *ast.TypeSpec, fields *ast.FieldList, whole string) string {
	top := spec.Name.Name
	var usable []*ast.Field
	words := 0
	for _, field := range fields.List {
		if slices.ContainsFunc(gofile.FieldNames(field), s.canUse) {
			usable = append(usable, field)
			words += len(strings.Fields(s.fieldText(field)))
		}
	}
	_, isStruct := spec.Type.(*ast.StructType)
	isLarge := isStruct && len(usable) > fewMembers

	var lines []string
	shownIn := "" // the stage whose page shows the omitted fields
	for _, field := range usable {
		names := gofile.FieldNames(field)
		name := names[0].Name
		isNeeded := slices.ContainsFunc(names, func(id *ast.Ident) bool { return s.needs(top, id.Name) })
		isEmbedded := field.Names == nil
		earlier := s.earlierStage(top, name)
		switch {
		case isNeeded || isEmbedded:
		case isLarge:
			continue
		case earlier != "" && words > smallTypeWords:
			shownIn = max(shownIn, earlier) // the later page may also show unexported fields
			continue
		}
		s.markShown(top, name)
		lines = append(lines, s.fieldText(field))
	}
	if len(lines) == len(fields.List) {
		return whole
	}

	switch {
	case shownIn != "":
		lines = append(lines, restNote(shownIn))
	case len(lines) < len(usable):
		lines = append(lines, "// Other fields are omitted.")
	case isStruct:
		lines = append(lines, "// Private fields are omitted.")
	}
	head := "type " + s.source(nil, spec.Pos(), fields.Opening+1)
	return head + "\n" + strings.Join(append(lines, "}"), "\n")
}

// restNote returns the comment that replaces names already shown on an earlier stage's page.
func restNote(stage string) string { return "// More: make read STAGE=" + stage + ".code" }

// neededValues returns a group of constants or variables with only the needed names.
func (s selection) neededValues(d *ast.GenDecl) Declaration {
	result := s.declaration(d.Doc, d.Pos(), d.End())
	var lines []string
	for _, spec := range d.Specs {
		spec := spec.(*ast.ValueSpec)
		if slices.ContainsFunc(spec.Names, func(id *ast.Ident) bool { return s.needs(id.Name, "") }) {
			lines = append(lines, s.withComments(spec.Doc, spec, spec.Comment))
		}
	}
	if !d.Lparen.IsValid() { // a single declaration, which may have a trailing comment
		result.Text = s.withComments(d.Doc, d, d.Specs[0].(*ast.ValueSpec).Comment)
	}
	if len(lines) == len(d.Specs) {
		return result
	}
	note := "// Other names are omitted."
	if earlier := s.earlierStage(typeOfConstants(d), ""); earlier != "" && len(d.Specs) <= fewMembers {
		note = restNote(earlier)
	}
	head := s.source(d.Doc, d.Pos(), d.Lparen+1)
	result.Text = aligned(head + "\n" + strings.Join(lines, "\n") + "\n) " + note)
	return result
}

// aligned returns code as formatted by gofmt.
func aligned(code string) string {
	// If there is no package clause, format.Source inserts one on the first line. That separates
	// the line from the rest of the doc comment, so any diagram there loses its indentation.
	const clause = "package p\n\n"
	formatted, err := format.Source([]byte(clause + code))
	if err != nil {
		return code // only the alignment is off
	}
	return strings.TrimSpace(strings.TrimPrefix(string(formatted), clause))
}

// fieldText returns a field with its leading and trailing comments.
func (c *Code) fieldText(field *ast.Field) string {
	return c.withComments(field.Doc, field, field.Comment)
}

// withComments returns a node's text with the comments above and after it. Either may be nil.
func (c *Code) withComments(above *ast.CommentGroup, node ast.Node, after *ast.CommentGroup) string {
	end := node.End()
	if after != nil {
		end = after.End()
	}
	return c.source(above, node.Pos(), end)
}

// comment formats text as comment lines.
func comment(text string) string {
	line := "// " + strings.Join(strings.Fields(text), " ")
	return strings.Join(screen.Wrap(line, commentColumns, "// "), "\n")
}

// ruleStart matches the first line of a rule in a package's documentation: "// R4 - Exactly once."
// or "// G2 an append deletes". It captures the ID.
var ruleStart = regexp.MustCompile(`^//\s+([A-Z]\d+)(?: - |  )`)

// citedRules returns the package's rules that are cited in the contracts or the handout.
func (s selection) citedRules() (rules []Declaration) {
	file := path.Join(s.dir, "doc.go")
	inCitedRule := false
	for line := range strings.Lines(string(s.starter[file])) {
		text := strings.TrimSpace(strings.TrimPrefix(line, "//"))
		start := ruleStart.FindStringSubmatch(line)
		switch {
		case start != nil:
			function := s.firstToCite(start[1])
			if inCitedRule = function >= 0; inCitedRule {
				rules = append(rules, Declaration{File: file, Text: text, function: function})
			}
		case text == "" || !strings.HasPrefix(line, "//"):
			inCitedRule = false
		case inCitedRule:
			rules[len(rules)-1].Text += " " + text
		}
	}
	for i := range rules {
		rules[i].Text = comment(rules[i].Text)
	}
	return rules
}

// firstToCite returns the first function whose contract cites a rule, or -1. A rule cited only by
// the handout belongs to the first function in the rule's package.
func (s selection) firstToCite(rule string) int {
	cites := func(text string) bool { return slices.Contains(starter.Words(text), rule) }
	function := slices.IndexFunc(s.stage.Functions, func(f course.Function) bool { return cites(s.contract(f)) })
	if function < 0 && cites(string(s.reference[s.stage.Handout])) {
		return slices.IndexFunc(s.stage.Functions, func(f course.Function) bool { return path.Dir(f.File) == s.dir })
	}
	return function
}

// Markdown renders the page as if it were a file next to the stage's handout. If tree is not nil,
// file names link to the relevant lines in that tree.
func (p Page) Markdown(tree overlay.Files) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s. The provided code\n\n", p.Stage.ID)
	b.WriteString("Read each section when you start its function. It lists the declarations\n" +
		"that this function is the first to need, without their bodies. A type's\n" +
		"fields appear in the first section that includes the type.\n")
	for _, section := range p.Sections {
		var files []string
		for _, f := range section.Functions {
			if link := p.link(tree, f.File, Declaration{File: f.File}); !slices.Contains(files, link) {
				files = append(files, link)
			}
		}
		fmt.Fprintf(&b, "\n## For %s\n\nYour code goes in %s.\n", section.names(), strings.Join(files, ", "))
		for _, g := range section.Groups {
			p.writeGroup(&b, tree, g, path.Dir(section.Functions[0].File))
		}
	}
	return b.String()
}

// names returns the names of the section's functions: "raft.handleVoteResp, raft.countVotes".
func (s Section) names() string {
	var names []string
	for _, f := range s.Functions {
		names = append(names, f.Name)
	}
	return strings.Join(names, ", ")
}

// writeGroup writes a group for a student working in the package dir.
func (p Page) writeGroup(b *strings.Builder, tree overlay.Files, g Group, dir string) {
	title := g.Title
	if g.Dir != dir && title != otherTitle && title != rulesTitle {
		title = path.Base(g.Dir) + "." + title
	}
	var files, links, texts []string
	for _, d := range g.Declarations {
		texts = append(texts, strings.TrimSpace(d.Text))
		if slices.Contains(files, d.File) {
			continue
		}
		label := path.Base(d.File)
		if len(files) == 0 { // the other files are in the same directory
			label = d.File
		}
		files = append(files, d.File)
		links = append(links, p.link(tree, label, d))
	}
	fmt.Fprintf(b, "\n### %s\n\nIn %s:\n\n", title, strings.Join(links, ", "))
	fmt.Fprintf(b, "```go\n%s\n```\n", strings.Join(texts, "\n\n"))
}

// link formats a label as code. If tree contains the declaration's file, the label links to its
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
