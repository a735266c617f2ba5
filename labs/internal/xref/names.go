// The check of names: each name of the code that a text mentions exists.

package xref

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
)

// ForeignFile lists the words that look like names of our code, and belong to other projects.
const ForeignFile = "labs/internal/xref/foreign.txt"

// vocabulary is what the tree offers to the lookup of a name.
type vocabulary struct {
	*Declarations
	names    map[string]bool // identifiers, and strings that are a single word
	words    map[string]bool // the words of strings and scripts, in lower case
	tests    []string        // the names of tests and benchmarks
	suffixes map[string]bool // the paths of all files, and each end of them: "raft/log.go", "log.go"
	foreign  map[string]bool // the words of ForeignFile; true once a text has needed the word
}

var testName = regexp.MustCompile(`^(Test|Benchmark|Fuzz)[A-Z]`)

// vocabulary collects the names of the tree. Its argument has the passages of each file.
func (t Tree) vocabulary(parts map[string][]passage) *vocabulary {
	v := &vocabulary{
		Declarations: DeclarationsOf(t.Files), names: map[string]bool{}, words: map[string]bool{},
		suffixes: map[string]bool{}, foreign: map[string]bool{},
	}
	for file := range t.Files {
		elements := strings.Split(file, "/")
		for i := range elements {
			v.suffixes[strings.Join(elements[i:], "/")] = true
		}
		if path.Ext(file) != ".md" {
			v.add(file, parts[file])
		}
	}
	for name := range v.all {
		if testName.MatchString(name) {
			v.tests = append(v.tests, name)
		}
	}
	for line := range strings.Lines(string(t.Files[ForeignFile])) {
		line, _, _ = strings.Cut(line, "#")
		for _, name := range strings.Fields(line) {
			v.foreign[name] = false // listed, but no text has needed it yet
		}
	}
	return v
}

// add records the names and words in the passages of a file.
func (v *vocabulary) add(file string, parts []passage) {
	// A string in the product may define a name, such as a key of JSON or a command. A string below
	// labs only refers to names, so it doesn't prove that a name exists.
	stringsAreNames := !strings.HasPrefix(file, "labs/")
	for _, p := range parts {
		switch p.kind {
		case identifier:
			v.names[p.text] = true
		case literal, block:
			if stringsAreNames {
				v.names[strings.Trim(p.text, "\"`")] = true
			}
			for _, w := range p.words() {
				v.words[strings.ToLower(w.text)] = true
			}
		}
	}
}

// reporter records a problem at an offset of the file that is being checked.
type reporter func(offset int, problem string)

// checkNames returns a problem for each mention of a name or a file that the tree doesn't have.
func (t Tree) checkNames() (problems []string) {
	parts := map[string][]passage{} // by file
	for file, text := range t.Files {
		parts[file] = passages(file, text)
	}
	v := t.vocabulary(parts)

	for _, file := range t.Files.Paths() {
		if !describesThePresentCode(file) || isTranslation(file) {
			continue
		}
		text := t.Files[file]
		report := func(offset int, problem string) {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", file, lineOf(text, offset), problem))
		}
		for _, p := range parts[file] {
			// The failure messages of graded tests tell students which function to look at.
			grades := strings.HasPrefix(file, "labs/tests/") || strings.HasPrefix(file, "internal/explain/")
			isMessage := p.kind == literal && grades
			isForReaders := p.kind == prose || p.kind == inline || p.kind == block
			if isForReaders || isMessage {
				v.checkPassage(p, text, report)
			}
		}
		if path.Ext(file) == ".md" {
			t.checkPlaces(text, report)
		}
		for _, s := range t.Stages {
			if file == s.Handout || file == s.Walkthroughs() {
				v.checkPrivateNames(s, parts, file, report)
			}
		}
	}

	// The checks above have marked each word of ForeignFile that a text needs. Report the others.
	for _, name := range slices.Sorted(maps.Keys(v.foreign)) {
		if !v.foreign[name] {
			problems = append(problems, fmt.Sprintf("%s: no text needs %s: remove it", ForeignFile, name))
		}
	}
	return slices.Compact(problems)
}

// describesThePresentCode reports false for the changelog, which names what is gone, for the data
// of tests, and for generated code.
func describesThePresentCode(file string) bool {
	return file != "CHANGELOG.md" && !strings.Contains(file, "/testdata/") && !strings.HasSuffix(file, ".pb.go")
}

// isTranslation reports whether a page is a translation. It may be out of date without failing a
// check.
func isTranslation(file string) bool { return strings.HasSuffix(file, ".zh.md") }

var (
	// goFile matches the path of a Go file.
	goFile = regexp.MustCompile(`[\w./*-]*\w\.go\b`)
	// placeholder matches a path that stands for several: "stage*.go", "labs/tests/ID".
	placeholder = regexp.MustCompile(`\*.*\.go|[/_](ID|NAME)\b`)
	// bareName matches inline code that is one word, or a call: "seek" or "seek(key)".
	bareName = regexp.MustCompile(`^([A-Za-z][a-z0-9]*)(\(.*\))?$`)
	// selectsTests matches the text before a pattern for the names of tests: "-run " or "RUN=".
	selectsTests = regexp.MustCompile(`(-run|-bench|RUN|^test)[ =].*$`)
)

// checkPassage reports the unknown names in one passage of a file's text.
func (v *vocabulary) checkPassage(p passage, text []byte, report reporter) {
	// reportUnlisted reports a name that the tree lacks, unless ForeignFile lists the name.
	reportUnlisted := func(offset int, name, problem string) {
		if _, listed := v.foreign[name]; listed {
			v.foreign[name] = true
		} else {
			report(offset, problem)
		}
	}

	// Check camel-case words and members of types.
	for _, w := range p.words() {
		if isCamelCase(w.text) && !v.knows(w, text) {
			reportUnlisted(w.offset, w.text, noSuchName(w.text))
			continue
		}
		name := qualifiedName(w, text)
		if name == "" || p.kind == inline { // inline code is checked as a whole below
			continue
		}
		if problem := v.Unknown(name); problem != "" {
			reportUnlisted(w.offset, name, problem)
		}
	}

	// Check the paths of Go files.
	if strings.Contains(p.text, ".go") {
		for _, match := range goFile.FindAllStringIndex(p.text, -1) {
			file := strings.TrimLeft(p.text[match[0]:match[1]], "./")
			if !v.suffixes[file] && !placeholder.MatchString(file) {
				problem := fmt.Sprintf("names the file %s, which does not exist", file)
				reportUnlisted(p.offset+match[0], file, problem)
			}
		}
	}

	// Check inline code as a whole. There, even an ordinary word must be a name.
	if p.kind != inline || strings.HasSuffix(p.text, ".go") || placeholder.MatchString(p.text) {
		return
	}
	if problem := v.Unknown(p.text); problem != "" && !v.names[p.text] {
		reportUnlisted(p.offset, p.text, problem)
		return
	}
	if match := bareName.FindStringSubmatch(p.text); match != nil {
		name := match[1]
		exists := v.names[name] || v.words[strings.ToLower(name)] || v.suffixes[name]
		if !exists {
			reportUnlisted(p.offset, name, noSuchName(name))
		}
	}
}

// typeBefore matches the name of a type and a dot at the end of a text, such as "RawNode.". It
// doesn't match a name in lower case, which may be a variable. Nor does it match a name after
// another dot, which may be a field.
var typeBefore = regexp.MustCompile(`(?:^|[^\w.])([a-z]*[A-Z][A-Za-z0-9]*\.)$`)

// qualifiedName returns a name such as "RawNode.Step" if the word w follows the name of a type and
// a dot in text. Otherwise it returns "".
func qualifiedName(w word, text []byte) string {
	if w.offset > 0 && text[w.offset-1] == '.' {
		if match := typeBefore.FindSubmatch(lineUpTo(text, w.offset)); match != nil {
			return string(match[1]) + w.text
		}
	}
	return ""
}

func noSuchName(name string) string {
	return fmt.Sprintf("names %s, which is not in the code", name)
}

// knows reports whether a camel-case word of text stands for something that exists.
func (v *vocabulary) knows(w word, text []byte) bool {
	// A text may use the plural, an error's name on the wire, or a benchmark's name in its results.
	for _, name := range []string{w.text, strings.TrimSuffix(w.text, "s"), w.text + "Error", "Benchmark" + w.text} {
		if v.names[name] {
			return true
		}
	}

	// The word may be a flag of a command, or a name in an imported library.
	before := lineUpTo(text, w.offset)
	isFlag := bytes.HasSuffix(before, []byte(" -"))
	if isFlag || v.libraries[qualifier(before)] {
		return true
	}

	// A pattern that selects tests, or a name that ends with "…", is only a part of a test's name.
	isPartOfName := selectsTests.Match(before) || bytes.HasPrefix(text[w.offset+len(w.text):], []byte("…"))
	return isPartOfName &&
		slices.ContainsFunc(v.tests, func(test string) bool { return strings.Contains(test, w.text) })
}

// place matches "`raftLog.term` in `raft/log.go`", even if the file is the text of a link.
var place = regexp.MustCompile("`(?:\\w+\\.)?(\\w+)(?:\\(\\))?`\\s+in\\s+\\[?`([\\w/]+\\.go)`")

// checkPlaces reports each phrase "NAME in FILE" of a page where FILE doesn't have NAME. A lookup
// in the whole tree would miss two cases: a function that has moved to another file, and a removed
// name that other files have too.
func (t Tree) checkPlaces(text []byte, report reporter) {
	for _, match := range place.FindAllSubmatchIndex(text, -1) {
		name := string(text[match[2]:match[3]]) // the first group
		file := string(text[match[4]:match[5]]) // the second group
		isName := func(p passage) bool { return p.kind == identifier && p.text == name }
		if t.Files.Has(file) && !slices.ContainsFunc(goPassages(t.Files[file]), isName) {
			report(match[0], fmt.Sprintf("names %s, which is not in %s", name, file))
		}
	}
}

// checkPrivateNames reports each private name in a page that the stage's packages lack, even if
// another package has it. Graded tests often declare the same names as the solution. So after a
// rename in the solution, a lookup in the whole tree would still find the old name. A name is
// exempt if the path of a Go file follows it in the same line: it may belong to another package.
func (v *vocabulary) checkPrivateNames(s course.Stage, parts map[string][]passage, page string, report reporter) {
	inStage := map[string]bool{} // the passages of the stage's packages, which include all identifiers
	dirs := packagesOf(s)
	for file := range parts {
		if slices.Contains(dirs, path.Dir(file)) {
			for _, p := range parts[file] {
				inStage[p.text] = true
			}
		}
	}
	for _, p := range parts[page] {
		for _, w := range p.words() {
			isPrivate := isLower(w.text[0]) && isCamelCase(w.text) && v.names[w.text]
			if !isPrivate || inStage[w.text] {
				continue
			}
			rest, _, _ := bytes.Cut(v.tree[page][w.offset:], []byte("\n"))
			if !goFile.Match(rest) {
				report(w.offset, fmt.Sprintf("names %s, which is not in stage %s's packages", w.text, s.ID))
			}
		}
	}
}

// packagesOf returns the directories of a stage's files.
func packagesOf(s course.Stage) (dirs []string) {
	for _, file := range s.Files() {
		dirs = append(dirs, path.Dir(file))
	}
	return dirs
}
