// Mechanical mutants: small changes of the reference's functions, without knowledge of what they
// do.

package mutant

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// excuses is the path of a file of excuses. An excuse names a mechanical mutant, and says why no
// test of its stage can kill it.
const excuses = "labs/mutants/mechanical.toml"

// Mechanical returns mutants of the functions in a stage's solution. Each has one of these changes:
//
//	in the solution                            in the mutant
//	a condition, or an operand of && and ||    always true, or always false
//	< and <=, > and >=                         the other one of the two
//	+ and - between numbers                    the other one of the two
//	a statement                                left out, unless it declares a variable
//	a loop                                     ends after its first round
//	true and false                             the other one of the two
//
// Some mutants do not compile, because a variable is no longer used: Run reports them as Broken,
// which says nothing about the tests. A survivor shows a clause of a contract that no test checks,
// or code without effect.
func Mechanical(tree overlay.Files, stage course.Stage) ([]Entry, error) {
	solution, err := starter.Solution(tree, stage)
	if err != nil {
		return nil, err
	}
	reasons, err := loadExcuses(tree, stage)
	if err != nil {
		return nil, err
	}

	var entries []Entry
	for _, f := range solution {
		if !f.IsFunction {
			continue
		}
		src, err := parse(f.File, tree[f.File])
		if err != nil {
			return nil, fmt.Errorf("read the functions of stage %s: %w", stage.ID, err)
		}
		decl := src.functions[f.Name]
		seen := map[string]int{} // equal descriptions get a number, so that each name is unique
		for _, c := range changesOf(src, decl) {
			name := fmt.Sprintf("%s: %s", f.Name, c.description)
			seen[name]++
			if seen[name] > 1 {
				name += fmt.Sprintf(" (%d)", seen[name])
			}
			entries = append(entries, Entry{
				Kind:        Mutants,
				Stage:       stage.ID,
				Name:        name,
				Survives:    reasons[name],
				mechanical:  true,
				Bug:         c.description,
				Consequence: "a clause of the contract of " + f.Name + " that no test checks, or code without effect",
				Edits:       []overlay.Edit{{File: f.File, Old: src.text(decl), New: c.apply(src, decl)}},
			})
			delete(reasons, name)
		}
	}

	// The loop has deleted each excuse that it used.
	if len(reasons) > 0 {
		unused := slices.Sorted(maps.Keys(reasons))
		return nil, fmt.Errorf("%s: the change %q of stage %s does not exist: correct or remove its excuse",
			excuses, unused, stage.ID)
	}
	return entries, nil
}

// loadExcuses returns a stage's excuses, by the name of the mutant.
func loadExcuses(tree overlay.Files, stage course.Stage) (map[string]string, error) {
	var file struct {
		Excused []struct{ Stage, Name, Reason string }
	}
	if _, err := toml.Decode(string(tree[excuses]), &file); err != nil {
		return nil, fmt.Errorf("read %s: %w", excuses, err)
	}
	reasons := map[string]string{}
	for _, e := range file.Excused {
		if e.Stage == stage.ID {
			reasons[e.Name] = e.Reason
		}
	}
	return reasons, nil
}

// change replaces a part of a function.
type change struct {
	from, to    token.Pos
	text        string
	description string
}

// apply returns the text of the function f with the change.
func (c change) apply(src *source, f *ast.FuncDecl) string {
	return src.slice(f.Pos(), c.from) + c.text + src.slice(c.to, f.End())
}

// swapped maps each token to its replacement.
var swapped = map[token.Token]token.Token{
	token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR,
	token.ADD: token.SUB, token.SUB: token.ADD,
}

// negated maps each boolean constant to the other one.
var negated = map[string]string{"true": "false", "false": "true"}

// changesOf returns the changes of a function in the order of its text.
func changesOf(src *source, f *ast.FuncDecl) (changes []change) {
	add := func(from, to token.Pos, text, description string) {
		changes = append(changes, change{from, to, text, description})
	}
	// condition makes each operand always true, and always false. The operand stays in the text, so
	// that its variables are still used.
	condition := func(e ast.Expr) {
		for _, operand := range operands(e) {
			text := src.slice(operand.Pos(), operand.End())
			add(operand.Pos(), operand.End(), "("+text+" || true)", "`"+short(text)+"` is always true")
			add(operand.Pos(), operand.End(), "("+text+" && false)", "`"+short(text)+"` is always false")
		}
	}
	// statements leaves out each statement of the list in turn.
	statements := func(list []ast.Stmt) {
		for _, s := range list {
			if droppable(s) {
				text := src.slice(s.Pos(), s.End())
				add(s.Pos(), s.End(), "", "without `"+short(text)+"`")
			}
		}
	}
	// loop inserts a break before the closing brace of the loop that begins at head.
	loop := func(body *ast.BlockStmt, head token.Pos) {
		text := src.slice(head, body.Lbrace)
		add(body.Rbrace, body.Rbrace, "; break ", "`"+short(text)+"` ends after one round")
	}

	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			condition(n.Cond)
		case *ast.ForStmt:
			if n.Cond != nil {
				condition(n.Cond)
			}
			loop(n.Body, n.Pos())
		case *ast.RangeStmt:
			loop(n.Body, n.Pos())
		case *ast.SwitchStmt:
			for _, e := range caseConditions(n) {
				condition(e)
			}
		case *ast.ReturnStmt:
			for _, e := range n.Results {
				if b, ok := e.(*ast.BinaryExpr); ok && (b.Op == token.LAND || b.Op == token.LOR) {
					condition(b)
				}
			}
		case *ast.BlockStmt:
			statements(n.List)
		case *ast.CaseClause:
			statements(n.Body)
		case *ast.BinaryExpr:
			if other, ok := swapped[n.Op]; ok {
				operatorEnd := n.OpPos + token.Pos(len(n.Op.String()))
				text := src.slice(n.Pos(), n.End())
				add(n.OpPos, operatorEnd, other.String(), "`"+short(text)+"` with "+other.String())
			}
		case *ast.Ident:
			if other, ok := negated[n.Name]; ok {
				add(n.Pos(), n.End(), other, n.Name+" is "+other)
			}
		}
		return true
	})
	slices.SortStableFunc(changes, func(a, b change) int { return int(a.from - b.from) })
	return changes
}

// caseConditions returns the expressions of a switch's cases. It returns nil if the switch has a
// tag, because the cases are then values and not conditions.
func caseConditions(s *ast.SwitchStmt) (conditions []ast.Expr) {
	if s.Tag != nil {
		return nil
	}
	for _, c := range s.Body.List {
		conditions = append(conditions, c.(*ast.CaseClause).List...)
	}
	return conditions
}

// operands returns the operands of && and || in a condition, or the condition itself.
func operands(e ast.Expr) []ast.Expr {
	switch n := e.(type) {
	case *ast.ParenExpr:
		return operands(n.X)
	case *ast.BinaryExpr:
		if n.Op == token.LAND || n.Op == token.LOR {
			return append(operands(n.X), operands(n.Y)...)
		}
	}
	return []ast.Expr{e}
}

// droppable reports whether the function can still compile without the statement.
func droppable(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.ExprStmt, *ast.IncDecStmt, *ast.SendStmt, *ast.DeferStmt, *ast.GoStmt:
		return true
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.BranchStmt:
		return s.Tok != token.FALLTHROUGH
	}
	return false
}

// shortBytes is how much of the source a description quotes.
const shortBytes = 60

// short returns the text on one line, cut to shortBytes.
func short(text string) string {
	words := bytes.Fields([]byte(text))
	line := string(bytes.Join(words, []byte(" ")))
	if len(line) > shortBytes {
		line = strings.ToValidUTF8(line[:shortBytes], "") + "…"
	}
	return line
}
