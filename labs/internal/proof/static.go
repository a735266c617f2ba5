// The checks that only read files: table, guided, secret.

package proof

import (
	"bytes"
	"context"
	"fmt"
	"go/ast"
	"go/scanner"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
)

// minContractWords is the minimum length a doc comment needs to specify a function.
const minContractWords = 12

// maxContractWords is the length above which a contract starts to dictate the solution.
const maxContractWords = 300

// dictation matches text that belongs in a walkthrough or handout, not in a doc comment.
var dictation = regexp.MustCompile(`\b[Yy]our?\b|\b[Ss]tage\s+\d\w+|(?m:^ *1\. )`)

// checkContract returns what is wrong with an entry point's doc comment, or "".
func checkContract(s course.Stage, d starter.Declaration) string {
	switch words := len(strings.Fields(d.Doc)); {
	case words < minContractWords:
		return fmt.Sprintf("the contract of %s has only %d words", d.Name, words)
	case words > maxContractWords:
		return fmt.Sprintf("the contract of %s has %d words: move its steps to the walkthrough", d.Name, words)
	case s.InDatabase() && dictation.MatchString(d.Doc): // only students read project 6
		return fmt.Sprintf("the contract of %s contains %q: state what holds, and move steps to the walkthrough",
			d.Name, dictation.FindString(d.Doc))
	}
	return ""
}

// checkTable compares the course's table of stages with the tests and functions in the reference.
func checkTable(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	// The table and the stage's own directory must have the same tests.
	declared, err := testFunctions(p.Reference.Dir(s.TestDir))
	if err != nil {
		return []string{err.Error()}, nil
	}
	for _, t := range s.Tests {
		if t.Repeats == "" && !slices.Contains(declared, t.Name) {
			problems = append(problems, fmt.Sprintf("%s is worth %d points but is not in %s",
				t.Name, t.Points, s.TestDir))
		}
	}
	for _, name := range declared {
		if !slices.ContainsFunc(s.Tests, func(t course.Test) bool { return t.Name == name }) {
			problems = append(problems, fmt.Sprintf("%s in %s has no row in the table: say how many points it is worth",
				name, s.TestDir))
		}
	}
	for _, other := range p.Table {
		if other.ID != s.ID && other.TestDir == s.TestDir {
			problems = append(problems, fmt.Sprintf("shares the tests in %s with stage %s", s.TestDir, other.ID))
		}
	}

	// Each function in the table needs a contract and must not be just a helper.
	solution, err := starter.Solution(p.Reference, s)
	if err != nil {
		return append(problems, err.Error()), nil
	}
	for _, d := range solution {
		if problem := checkContract(s, d); d.Role != starter.Helper && problem != "" {
			problems = append(problems, problem)
		}
		mayListHelpers := s.Project <= 1 || s.IsOptimization()
		if d.Role == starter.Uncalled && !mayListHelpers {
			problems = append(problems,
				fmt.Sprintf("only the stage calls %s, so it is a helper: remove it from the table", d.Name))
		}
	}

	if s.ID == p.Table[0].ID { // once for the whole course
		problems = append(problems, p.strayTests()...)
	}
	return problems, nil
}

// strayTests reports test directories that don't belong to any stage.
func (p *prover) strayTests() (problems []string) {
	dirs := map[string]bool{}
	for _, s := range p.Table {
		dirs[s.TestDir] = true
	}
	for name := range p.Reference.Under("labs/tests") {
		dir := path.Dir(name)
		id := path.Base(dir)
		looksLikeStage := '0' <= id[0] && id[0] <= '9'
		if looksLikeStage && !dirs[dir] {
			dirs[dir] = true // report each directory once
			problems = append(problems, fmt.Sprintf("%s contains tests, but no stage in the table uses them", dir))
		}
	}
	return problems
}

// testFunctions returns the names of a package's Test functions.
func testFunctions(files overlay.Files) (names []string, err error) {
	for _, name := range files.Paths() {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := gofile.Parse(name, files[name], 0)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && gofile.IsTestName(f.Name.Name) {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names, nil
}

// checkGuided checks that the walkthroughs match the stage and change only comments in its stubs.
// Whatever the other checks find for plain stubs therefore holds for guided ones too.
func checkGuided(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	guided, err := starter.Guided(p.Reference, s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	plain, err := p.stubsFrom(s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	for _, file := range s.Files() {
		plainTokens, _ := tokensOf(plain[file])
		guidedTokens, _ := tokensOf(guided[file])
		if !bytes.Equal(plainTokens, guidedTokens) {
			problems = append(problems, "the walkthroughs change the code in "+file)
		}
	}
	if !slices.Equal(starter.Unimplemented(guided, s), s.Functions) {
		problems = append(problems, "a guided stub counts as implemented")
	}
	return problems, nil
}

// minSecretTokens is the minimum length of a body to search for. Shorter ones occur elsewhere by
// chance.
const minSecretTokens = 20

// checkSecret checks that no file in a student's workspace contains the solution to any of the
// stage's functions. A student who starts at a later stage gets that solution anyway. Of the
// remaining workspaces, the one that starts at this stage has the most code, so only that one is
// searched.
func checkSecret(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	stubs, err := p.stubsFrom(s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	solution, err := starter.Solution(p.Reference, s)
	if err != nil {
		return []string{err.Error()}, nil
	}

	bodies := map[string][]byte{} // the tokens of each body, by function signature
	for _, d := range solution {
		_, function, _ := strings.Cut("\n"+d.Text, "\nfunc ") // skips the doc comment
		signature, body, _ := strings.Cut(function, "{")
		if tokens, n := tokensOf([]byte(body)); n >= minSecretTokens {
			bodies[strings.TrimSpace(signature)] = tokens
		}
	}

	for name, content := range stubs.Over(p.Reference) {
		if !workspace.IsHandedOut(name) {
			continue
		}
		if p.tokens[string(content)] == nil {
			p.tokens[string(content)], _ = tokensOf(content)
		}
		fileTokens := p.tokens[string(content)]
		for signature, body := range bodies {
			if bytes.Contains(fileTokens, body) {
				problems = append(problems, fmt.Sprintf("the body of %s is in %s", signature, name))
			}
		}
	}
	slices.Sort(problems)
	return problems, nil
}

// tokensOf returns the Go tokens in text, excluding semicolons, and their count, so that texts can
// be compared regardless of layout and comments.
func tokensOf(text []byte) (tokens []byte, n int) {
	fset := token.NewFileSet()
	var s scanner.Scanner
	file := fset.AddFile("", fset.Base(), len(text))
	ignoreError := func(token.Position, string) {} // the text need not be Go
	s.Init(file, text, ignoreError, 0)             // mode 0 skips comments
	var out bytes.Buffer
	for {
		_, tok, lit := s.Scan()
		if tok == token.EOF {
			return out.Bytes(), n
		}
		if tok == token.SEMICOLON {
			continue
		}
		if lit == "" {
			lit = tok.String()
		}
		out.WriteString(lit + " ")
		n++
	}
}
