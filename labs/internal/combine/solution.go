// A stage's solution, as files that a student can go on editing.

package combine

import (
	"bytes"
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"slices"

	"golang.org/x/tools/go/ast/astutil"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Solution returns the changes that put the reference's files in place of the stages'. Any of the
// student's declarations that other code needs are appended to them.
func (c *Code) Solution(stages ...course.Stage) (overlay.Files, error) {
	p, err := Plan{code: c, forPeople: true}.Reset(stages...).resolve()
	if err != nil {
		return nil, err
	}
	changes := overlay.Files{}
	for _, file := range c.theirs {
		text := p.renderTheirs(file, erase)
		if text != nil && bytes.Equal(text, file.text) {
			continue
		}
		changes[file.path] = text
		if formatted, err := format.Source(text); err == nil && text != nil { // else it is a draft, and stays one
			changes[file.path] = formatted
		}
	}
	for _, file := range p.added {
		text, err := p.join(file)
		if err != nil {
			return nil, fmt.Errorf("write the solution to %s: %w", file.path, err)
		}
		changes[file.path] = text
		if bytes.Equal(text, c.Files[file.path]) {
			delete(changes, file.path)
		}
	}
	return changes, nil
}

// erase returns the edit that removes a span, and its lines if nothing else is on them.
func erase(text []byte, at span) edit {
	before := bytes.TrimRight(text[:at.from], " \t")
	if bytes.HasSuffix(before, []byte("\n")) && bytes.HasPrefix(text[at.to:], []byte("\n")) {
		at = span{len(before), at.to + 1}
	}
	return edit{span: at}
}

// join returns one of the reference's files, followed by what is left of the student's.
func (c *Program) join(file *source) ([]byte, error) {
	var joined []*symbol
	var appended []byte
	if i := slices.IndexFunc(c.code.theirs, func(theirs *source) bool { return theirs.path == file.path }); i >= 0 {
		theirs := c.code.theirs[i]
		joined = c.codeIn(theirs)
		isJoined := func(s *symbol) bool { return slices.Contains(joined, s) }
		changes := slices.Concat(c.renamed[theirs], removals(theirs, isJoined, erase))
		for _, d := range theirs.syntax.Decls {
			if slices.ContainsFunc(joined, func(s *symbol) bool { return s.decl == d }) {
				appended = fmt.Appendf(appended, "\n%s\n", changes.apply(theirs.text, theirs.spanOf(d)))
			}
		}
	}
	changes, imports := c.editsToOurs(file, joined, erase)
	text := append(changes.apply(file.text, span{0, len(file.text)}), appended...)
	if bytes.Equal(text, file.text) {
		return text, nil
	}

	positions := token.NewFileSet()
	syntax, err := parser.ParseFile(positions, "", text, parser.ParseComments)
	if err != nil {
		return nil, err
	}
	for _, s := range imports {
		astutil.AddNamedImport(positions, syntax, s.alias(), s.importPath())
	}
	var out bytes.Buffer
	err = format.Node(&out, positions, syntax)
	return out.Bytes(), err
}
