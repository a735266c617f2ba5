// Handouts: their blocks of commands, and the files and functions that they name.

package proof

import (
	"context"
	"fmt"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/internal/xref"
)

// block is a fenced block of a handout.
type block struct {
	line int    // the number of its first line of text
	info string // the text after the fence: "sh", "sh fails", "go"
	text string
}

// parseHandout returns the blocks of a handout and the inline code outside of them.
func parseHandout(text string) (blocks []block, words []word) {
	var open *block // the block that is being read, or nil
	fence := ""     // the backticks that opened that block; the same number of them closes it
	n := 0          // the number of the line
	for line := range strings.Lines(text) {
		n++
		trimmed := strings.TrimSpace(line)
		switch {
		case open != nil && trimmed == fence:
			blocks = append(blocks, *open)
			open = nil
		case open != nil:
			open.text += line
		case strings.HasPrefix(trimmed, "```"):
			info := strings.TrimLeft(trimmed, "`")
			fence = strings.TrimSuffix(trimmed, info)
			open = &block{line: n + 1, info: strings.Join(strings.Fields(info), " ")}
		default:
			for _, m := range inlineCode.FindAllStringSubmatch(line, -1) {
				words = append(words, word{n, strings.TrimSpace(m[1])})
			}
		}
	}
	if open != nil {
		blocks = append(blocks, *open)
	}
	return blocks, words
}

// word is a piece of inline code.
type word struct {
	line int
	text string
}

// names reports whether the word is the name of a function.
func (w word) names(f course.Function) bool {
	name := strings.TrimSuffix(w.text, "()")
	return name == f.Name || sameMethod(name, f.Name)
}

var (
	inlineCode = regexp.MustCompile("`([^`]+)`")
	// nameWord matches a qualified name, such as "badger.Open" or "(*snapshot).Get(key)". Its
	// groups are the names before and after the dot.
	nameWord = regexp.MustCompile(`^\(?\*?([A-Za-z_]\w*)\)?\.([A-Za-z_]\w*)(?:\(.*\))?$`)
)

// sections are the headings of every handout. A learner needs nothing below the last one.
var sections = []string{"Start here", "Background", "Rules", "Tasks", "Common bugs", "Hints", "Optional"}

// sectionsOf returns the headings of a handout.
func sectionsOf(handout string) (headings []string) {
	for line := range strings.Lines(handout) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			headings = append(headings, strings.TrimSpace(heading))
		}
	}
	return headings
}

// checkHandout checks that the names in the handout exist in the starter, and that it names each
// stub. Neither the handout nor the comments in the stage's files may name a helper, which is a
// declaration that only the reference has. It also checks the sections, blocks and hints.
func checkHandout(_ context.Context, p *prover, s course.Stage) (problems []string, err error) {
	text := string(p.Reference[s.Handout])
	if text == "" {
		return []string{s.Handout + " is not there"}, nil
	}
	names, err := p.starterNames()
	if err != nil {
		return []string{err.Error()}, nil
	}
	blocks, words := parseHandout(text)
	report := func(line int, format string, args ...any) {
		problems = append(problems, fmt.Sprintf("%s:%d: ", s.Handout, line)+fmt.Sprintf(format, args...))
	}

	// Check the names. A helper's name in lower case may also be an English word, so it counts only
	// in inline code, which this loop checks. helpersIn finds the other helpers anywhere in a text.
	for _, w := range words {
		unqualified := w.text[strings.LastIndex(w.text, ".")+1:]
		name := strings.TrimSuffix(unqualified, "()")
		if names.absent[name] && name == strings.ToLower(name) {
			report(w.line, namesAHelper, name)
		} else if problem := names.Unknown(w.text); problem != "" && !names.absent[name] {
			report(w.line, "%s in the starter", problem)
		}
	}
	problems = append(problems, names.helpersIn(s.Handout)...)
	for _, file := range s.Files() {
		problems = append(problems, names.helpersIn(file)...)
	}

	// Check the form.
	if got := sectionsOf(text); !slices.Equal(got, sections) {
		report(1, "its sections are %q, not %q: put other headings below one of these", got, sections)
	}
	for _, b := range blocks {
		kind, word, _ := strings.Cut(b.info, " ")
		if kind == "sh" && !slices.Contains([]string{"", "fails", "done", "shown"}, word) {
			report(b.line-1, "a block of commands is marked %q: use fails, done, shown or nothing", word)
		}
	}
	if hints, err := hint.Parse(s.ID, text); err != nil {
		report(1, "its hints can't be read: %v", err)
	} else if len(hints) == 0 {
		report(1, "it has no hints")
	}

	for _, f := range s.Functions {
		if !slices.ContainsFunc(words, func(w word) bool { return w.names(f) }) {
			report(1, "it does not name %s", f)
		}
	}
	return problems, nil
}

// stubsFrom returns the stubs of a stage and of all later ones.
func (p *prover) stubsFrom(first course.Stage) (overlay.Files, error) {
	all := overlay.Files{}
	for _, s := range course.From(p.Table, first.ID) {
		if p.stubs[s.ID] == nil {
			stubs, err := starter.Stubs(p.Reference, s)
			if err != nil {
				return nil, err
			}
			p.stubs[s.ID] = stubs
		}
		maps.Copy(all, p.stubs[s.ID])
	}
	return all, nil
}

// nameTable has the names of the starter.
type nameTable struct {
	*xref.Declarations
	tree   overlay.Files
	absent map[string]bool // the helpers, which only the reference has
}

// starterNames returns the names in the starter of the whole course.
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
	p.names = &nameTable{Declarations: xref.DeclarationsOf(tree), tree: tree, absent: map[string]bool{}}

	// Collect the helpers of all stages.
	dirs := map[string]bool{} // the packages of the stages
	for _, s := range p.Table {
		solution, err := starter.Solution(p.Reference, s)
		if err != nil {
			return nil, err
		}
		for _, d := range solution {
			dirs[path.Dir(d.File)] = true
			name := d.Name[strings.Index(d.Name, ".")+1:] // without the receiver
			if d.Role == starter.Helper && !token.IsExported(name) {
				p.names.absent[name] = true
			}
		}
	}

	// The starter's version of those packages may declare something else with a helper's name. Then
	// a handout or a comment may use that name.
	stagePackages := maps.Clone(tree)
	maps.DeleteFunc(stagePackages, func(file string, _ []byte) bool { return !dirs[path.Dir(file)] })
	given := xref.DeclarationsOf(stagePackages)
	maps.DeleteFunc(p.names.absent, func(name string, _ bool) bool { return given.Has(name) })
	return p.names, nil
}

const namesAHelper = "names the helper %s, which the starter leaves out: describe the behaviour, " +
	"or give the helper by naming it in a contract"

// helpersIn returns a problem for each camel-case name of a helper in a file of the starter. Other
// names may be ordinary words.
func (t *nameTable) helpersIn(file string) (problems []string) {
	for i, line := range strings.Split(string(t.tree[file]), "\n") {
		if strings.HasSuffix(file, ".go") {
			_, line, _ = strings.Cut(line, "//") // only the comment
		}
		for _, name := range starter.Words(line) {
			if t.absent[name] && name != strings.ToLower(name) {
				problems = append(problems, fmt.Sprintf("%s:%d: "+namesAHelper, file, i+1, name))
			}
		}
	}
	return problems
}

// sameMethod reports whether a name such as "(*snapshot).Get" or "badger.Open" refers to the
// function in the table.
func sameMethod(name, function string) bool {
	m := nameWord.FindStringSubmatch(name)
	return m != nil && (m[1]+"."+m[2] == function || m[2] == function)
}
