// Mentions: whether a word means the function that is renamed.
//
// A mention is an occurrence of the function's old name, and a target is a function that is
// renamed. The evidence depends on where the mention is:
//
//   - For an identifier of a Go file, the type checker decides.
//   - Edits of mutants, the slow bodies of optimizations and many hints quote code. A mention in
//     a quote means the same as the identifier in the quoted code. That identifier is found by
//     comparing the text around both.
//   - For any other mention, the qualifier before it decides, or else the package that its file is
//     about.

package xref

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
)

// mention is one occurrence of the old name.
type mention struct {
	file   string
	text   []byte // the contents of the file
	offset int
	kind   kind
}

// before returns the text of the mention's line, up to the mention.
func (m mention) before() []byte { return lineUpTo(m.text, m.offset) }

// String returns the place of the mention, and the text around it.
func (m mention) String() string {
	const reach = 40 // bytes
	before := m.before()
	after, _, _ := bytes.Cut(m.text[m.offset:], []byte("\n"))
	around := string(before[max(0, len(before)-reach):]) + string(after[:min(len(after), reach)])
	around = strings.ToValidUTF8(strings.TrimSpace(around), "")
	return fmt.Sprintf("%s:%d: %s", m.file, lineOf(m.text, m.offset), around)
}

// verdict says whether a mention means a function that is renamed.
type verdict int

const (
	undecided verdict = iota
	yes
	no
)

// position is an offset in a file of the tree.
type position struct {
	file   string
	offset int
}

// renamer decides about the mentions of one name.
type renamer struct {
	Tree
	name      string                // the old name
	targets   map[function]bool     // the functions that are renamed
	anyTarget function              // an arbitrary one of targets
	uses      []use                 // the identifiers with the name, in the tree and in its programs
	resolved  map[position]function // what each of these identifiers in the tree names
}

func newRenamer(t Tree, name string, targets map[function]bool, inTree, inPrograms []use) *renamer {
	r := &renamer{
		Tree: t, name: name, targets: targets,
		uses: slices.Concat(inTree, inPrograms), resolved: map[position]function{},
	}
	for f := range targets {
		r.anyTarget = f
	}
	for _, u := range inTree {
		r.resolved[position{u.file, u.offset}] = u.function
	}
	return r
}

func (r *renamer) mentionsIn(file string) (mentions []mention) {
	for _, p := range passages(file, r.Files[file]) {
		for _, w := range p.words() {
			if w.text == r.name {
				mentions = append(mentions, mention{file: file, text: r.Files[file], offset: w.offset, kind: p.kind})
			}
		}
	}
	return mentions
}

// decide returns whether a mention means a target. It tries the strongest evidence first.
func (r *renamer) decide(m mention) verdict {
	// The mention is an identifier, and the type checker knows what it names.
	if f, ok := r.resolved[position{m.file, m.offset}]; ok {
		return r.agree([]use{{function: f}})
	}

	// The mention is in an edit, which quotes the edited file.
	if m.kind == edit {
		quoted := closest(m, r.name, r.quotable(editedFile(m)))
		if v := r.agree(quoted); v != undecided {
			return v
		}
	}

	// The mention begins a doc comment.
	if declaration, ok := r.documented(m); ok {
		return r.agree([]use{{function: declaration}})
	}

	// The mention looks like a word of English. But comments also name functions without any mark,
	// so a person must read it if its text is about the function's package.
	if !r.isCode(m) {
		if r.agree(r.usesIn(r.subjects(m))) == yes {
			return undecided
		}
		return no
	}
	if r.agree(r.uses) == yes {
		return yes // nothing else has this name
	}

	// Several things have the name. Go by the qualifier, then by the packages that the text is
	// about, and last by the text around the mention.
	nearby := r.usesIn(r.subjects(m))
	if len(nearby) == 0 {
		nearby = r.uses
	}
	if q := qualifier(m.before()); q != "" {
		for _, uses := range [][]use{nearby, r.uses} {
			if named := qualifiedBy(q, uses); len(named) > 0 {
				return r.agree(named)
			}
		}
	}
	if v := r.agree(nearby); v != undecided {
		return v
	}
	return r.agree(closest(m, r.name, nearby))
}

// quotable returns what an edit of a file may quote: the identifiers of all versions of that file,
// and the mentions in its comments and strings. If such a mention is renamed, its quote must be
// renamed too, so it is returned as a use of a target.
func (r *renamer) quotable(file string) []use {
	uses := r.usesIn([]string{file})
	for _, m := range r.mentionsIn(file) {
		if m.kind == identifier {
			continue
		}
		u := use{file: file, text: m.text, offset: m.offset}
		if r.decide(m) == yes {
			u.function = r.anyTarget
		}
		uses = append(uses, u)
	}
	return uses
}

// agree returns yes if all uses name a target, no if none does, and otherwise undecided.
func (r *renamer) agree(uses []use) verdict {
	some := slices.ContainsFunc(uses, func(u use) bool { return r.targets[u.function] })
	other := slices.ContainsFunc(uses, func(u use) bool { return !r.targets[u.function] })
	switch {
	case some && !other:
		return yes
	case other && !some:
		return no
	}
	return undecided
}

// isCode reports whether a mention is a name, and not a word of English.
func (r *renamer) isCode(m mention) bool {
	before := m.before()
	after := m.text[m.offset+len(r.name):]
	isCall := bytes.HasPrefix(after, []byte("("))
	isBetween := func(left, right string) bool {
		return bytes.HasSuffix(before, []byte(left)) && bytes.HasPrefix(after, []byte(right))
	}
	isDocLink := isBetween("[", "]") && path.Ext(m.file) == ".go"
	isAlone := isBetween("`", "`") && m.kind == inline
	if bytes.HasPrefix(after, []byte(".go")) || bytes.HasSuffix(before, []byte("/")) {
		return false // a part of a path
	}
	if isCamelCase(r.name) || m.kind == identifier {
		return true
	}
	isMarkedAsCode := isAlone || isCall || isDocLink
	return isMarkedAsCode || qualifier(before) != "" || r.beginsAnEntry(m)
}

// entryStart matches the text before a function's name in the table of stages. It matches through
// the " before Get in these lines:
//
//	{"raft/log.go", "Get"},
//	    "Get": ...
var entryStart = regexp.MustCompile(`(\.go", |^\s+)"$`)

func (r *renamer) beginsAnEntry(m mention) bool {
	return path.Dir(m.file) == "labs/course" && entryStart.Match(m.before())
}

// docComment matches the rest of a doc comment after its first word, and the declaration below it,
// up to the declared name.
var docComment = regexp.MustCompile(`^.*\n(?:\s*//.*\n)*\s*(?:func (?:\([^)]*\) )?|type |var |const )?`)

// documented returns what a comment describes, if the mention is the first word of that comment.
func (r *renamer) documented(m mention) (function, bool) {
	if m.kind != prose || string(bytes.TrimSpace(m.before())) != "//" {
		return function{}, false
	}
	// If the line above is a comment too, the mention is in the middle of a comment.
	lineStart := m.offset - len(m.before())
	previousLine := lineUpTo(m.text, max(0, lineStart-1))
	if bytes.HasPrefix(bytes.TrimSpace(previousLine), []byte("//")) {
		return function{}, false
	}
	declaredAt := m.offset + len(docComment.Find(m.text[m.offset:]))
	f, ok := r.resolved[position{m.file, declaredAt}]
	return f, ok
}

var (
	// editedFileKey matches the line of an edit that names its file: file = "raft/log.go".
	editedFileKey = regexp.MustCompile(`(?m)^\s*file = "(.*)"`)
	// stageKey matches the id of a stage in the table of stages.
	stageKey = regexp.MustCompile(`\bID:\s+"(\w+)"`)
)

// lastMatch returns the group of the last match of a pattern before a mention, or "".
func lastMatch(pattern *regexp.Regexp, m mention) string {
	matches := pattern.FindAllSubmatch(m.text[:m.offset], -1)
	if len(matches) == 0 {
		return ""
	}
	return string(matches[len(matches)-1][1])
}

// editedFile returns the file to which the edit around a mention applies.
func editedFile(m mention) string { return lastMatch(editedFileKey, m) }

// subjects returns the directories of the packages that the text around a mention is about.
func (r *renamer) subjects(m mention) []string {
	if m.kind == edit {
		return []string{path.Dir(editedFile(m))}
	}
	dirs := []string{path.Dir(m.file)}
	if !strings.HasPrefix(m.file, "labs/") {
		return dirs
	}
	// The text may belong to a stage. Then the stage's id is the name of the file (a handout, or a
	// file of mutants), the name of its directory (tests), or the last id before the mention.
	fileName := strings.TrimSuffix(path.Base(m.file), path.Ext(m.file))
	ids := []string{fileName, path.Base(path.Dir(m.file)), lastMatch(stageKey, m)}
	for _, s := range r.Stages {
		if slices.Contains(ids, s.ID) {
			if path.Dir(m.file) != s.TestDir { // only tests may also be about their own package
				dirs = nil
			}
			dirs = append(dirs, packagesOf(s)...)
		}
	}
	return dirs
}

// packagesOf returns the directories of a stage's files.
func packagesOf(s course.Stage) (dirs []string) {
	for _, file := range s.Files() {
		dirs = append(dirs, path.Dir(file))
	}
	return dirs
}

// usesIn returns the uses in some files or directories.
func (r *renamer) usesIn(places []string) (uses []use) {
	for _, u := range r.uses {
		if slices.Contains(places, u.file) || slices.Contains(places, path.Dir(u.file)) {
			uses = append(uses, u)
		}
	}
	return uses
}

// qualifiedBy returns the uses of the functions that a type or a package has.
func qualifiedBy(qualifier string, uses []use) (named []use) {
	for _, u := range uses {
		f := u.function
		isMethodOfType := f.receiver == qualifier
		isFunctionOfPackage := f.receiver == "" && f.packageName == qualifier
		if isMethodOfType || isFunctionOfPackage {
			named = append(named, u)
		}
	}
	return named
}

// minQuoteBytes is how much a mention must share with the surroundings of an identifier to count as
// a quote of it. A dot and a parenthesis are not enough.
const minQuoteBytes = 3

// closest returns the uses whose surrounding text is most like the text around a mention. It
// returns nothing if no use shares at least minQuoteBytes with that text.
func closest(m mention, name string, uses []use) []use {
	var best []use
	longest := minQuoteBytes
	for _, u := range uses {
		// Count the equal bytes directly before the name and directly after it.
		shared := commonSuffix(m.text[:m.offset], u.text[:u.offset]) +
			commonPrefix(m.text[m.offset+len(name):], u.text[u.offset+len(name):])
		if shared > longest {
			best, longest = nil, shared
		}
		if shared == longest {
			best = append(best, u)
		}
	}
	return best
}

func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func commonSuffix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[len(a)-1-n] == b[len(b)-1-n] {
		n++
	}
	return n
}
