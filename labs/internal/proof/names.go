// The names used in the texts that a student reads. Package xref looks them up in the reference.
// Here they are looked up in the starter, which omits the solutions' helpers.

package proof

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/internal/xref"
)

// nameTable holds the names in the starter for the whole course.
type nameTable struct {
	*xref.Declarations
	tree   overlay.Files
	absent map[string][]string // names declared only in the reference, by package directory
	read   map[string]bool     // the packages whose comments have been checked
}

// starterNames returns the names in the starter for the whole course.
func (p *prover) starterNames() (*nameTable, error) {
	if p.names != nil {
		return p.names, nil
	}
	stubs, err := p.stubsFrom(p.Table[0])
	if err != nil {
		return nil, err
	}
	tree := stubs.Over(p.Reference)
	maps.DeleteFunc(tree, func(file string, _ []byte) bool { return !workspace.IsHandedOut(file) })
	for _, s := range p.Table { // a student gets the walkthroughs from the archive
		if text, ok := p.Reference[s.Walkthroughs()]; ok {
			tree[s.Walkthroughs()] = text
		}
	}

	absent := map[string][]string{}
	for _, s := range p.Table {
		ofStage, err := starter.Absent(p.Reference, s)
		if err != nil {
			return nil, err
		}
		for dir, names := range ofStage {
			absent[dir] = append(absent[dir], names...)
		}
	}
	// The starter may use a helper's name for something else, such as a field or an argument. In
	// that case, a text may use the name.
	for dir := range absent {
		for _, content := range tree.Dir(dir) {
			tokens, _ := tokensOf(content)
			inCode := strings.Fields(quoted.ReplaceAllString(string(tokens), ""))
			isInCode := func(name string) bool { return slices.Contains(inCode, name) }
			absent[dir] = slices.DeleteFunc(absent[dir], isInCode)
		}
	}
	p.names = &nameTable{Declarations: xref.DeclarationsOf(tree), tree: tree, absent: absent, read: map[string]bool{}}
	return p.names, nil
}

var (
	// quoted matches a Go string literal.
	quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// docLink matches a link in a comment, such as [raftLog.push]. It captures the name.
	docLink = regexp.MustCompile(`\[(\w+\.\w+)\]`)
)

// check returns a problem for each name missing from the starter. It searches the stage's handout
// and walkthroughs, the comments in its packages, and its test messages.
func (t *nameTable) check(s course.Stage) (problems []string) {
	var absent []string
	dirs := starter.Dirs(s)
	for _, dir := range dirs {
		absent = append(absent, t.absent[dir]...)
	}

	wholeLine := func(line string) string { return line }
	for _, page := range []string{s.Handout, s.Walkthroughs()} {
		problems = append(problems, t.checkFile(page, absent, wholeLine)...)
	}

	messages := func(line string) string { return strings.Join(quoted.FindAllString(line, -1), " ") }
	for _, name := range t.tree.Dir(s.TestDir).Paths() {
		problems = append(problems, t.checkFile(path.Join(s.TestDir, name), absent, messages)...)
	}

	comment := func(line string) string {
		_, text, _ := strings.Cut(line, "//")
		return text
	}
	for _, dir := range dirs {
		if t.read[dir] {
			continue // an earlier stage has the same package
		}
		t.read[dir] = true
		for _, name := range t.tree.Dir(dir).Paths() {
			problems = append(problems, t.checkFile(path.Join(dir, name), t.absent[dir], comment)...)
		}
	}
	return problems
}

// checkFile checks the names in a file. textOf returns the part of a line to check.
func (t *nameTable) checkFile(file string, absent []string, textOf func(line string) string) (problems []string) {
	previous := ""
	for i, line := range strings.Split(string(t.tree[file]), "\n") {
		text := textOf(line)
		for _, problem := range t.checkText(previous, text, absent) {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", file, i+1, problem))
		}
		previous = text
	}
	return problems
}

const namesAHelper = "names the helper %s, which the starter omits: describe the behaviour, or provide the helper by " +
	"linking to it from a contract"

// checkText checks the names in one line of text. A sentence may have started on the previous line.
func (t *nameTable) checkText(previous, text string, absent []string) (problems []string) {
	isAbsent := func(name string) bool { return slices.Contains(absent, name) }
	for _, name := range starter.Words(text) {
		if isAbsent(name) && isMarkedAsCode(name, previous+" "+text) {
			problems = append(problems, fmt.Sprintf(namesAHelper, name))
		}
	}
	marked := slices.Concat(inlineCode.FindAllStringSubmatch(text, -1), docLink.FindAllStringSubmatch(text, -1))
	for _, match := range marked {
		code := strings.TrimSpace(match[1])
		if problem := t.Unknown(code); problem != "" && !slices.ContainsFunc(starter.Words(code), isAbsent) {
			problems = append(problems, problem+" in the starter")
		}
	}
	return problems
}

// isMarkedAsCode reports whether text uses word as a name. A lowercase word may be plain English,
// so it is judged by its context.
func isMarkedAsCode(word, text string) bool {
	if word != strings.ToLower(word) {
		return true
	}
	forms := []string{
		"[`(\\[]" + word + "[`)\\]]", // alone in backticks, parentheses or brackets
		`\w\.` + word + `\b`,         // after a type or a variable
		`\b` + word + `\(`,           // with arguments
		`(\b(helper|function|method|calls|[Ss]ee)|\bCall)\s+` + word + `\b`,
	}
	return regexp.MustCompile(strings.Join(forms, "|")).MatchString(text)
}
