// The name check: every name from the code that a text mentions must exist.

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
	"tinykv/labs/internal/starter"
)

// ForeignFile lists words that look like names from our code but belong to other projects.
const ForeignFile = "labs/internal/xref/foreign.txt"

// vocabulary indexes the tree for name lookups.
type vocabulary struct {
	*Declarations
	names    map[string]bool // identifiers and single-word strings
	words    map[string]bool // the words in strings and scripts, lowercased
	tests    []string        // test and benchmark names
	suffixes map[string]bool // all file paths and their suffixes: "raft/log.go", "log.go"
	foreign  map[string]bool // the words in ForeignFile; true once some text has needed the word
}

var testName = regexp.MustCompile(`^(Test|Benchmark|Fuzz)[A-Z]`)

// vocabulary collects the names in the tree. parts holds each file's passages.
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

// add records the names and words in a file's passages.
func (v *vocabulary) add(file string, parts []passage) {
	// A string in the product may define a name, such as a JSON key or a command. A string under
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

// reporter records a problem at an offset in the file being checked.
type reporter func(offset int, problem string)

// checkNames returns a problem for each mention of a name or file that isn't in the tree.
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
			// Failure messages in graded tests tell students which function to look at.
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

	// The checks above marked every word in ForeignFile that some text needs. Report the rest.
	for _, name := range slices.Sorted(maps.Keys(v.foreign)) {
		if !v.foreign[name] {
			problems = append(problems, fmt.Sprintf("%s: no text needs %s: remove it", ForeignFile, name))
		}
	}
	return slices.Compact(problems)
}

// describesThePresentCode returns false for the changelog (which mentions removed code), test data
// and generated code.
func describesThePresentCode(file string) bool {
	return file != "CHANGELOG.md" && !strings.Contains(file, "/testdata/") && !strings.HasSuffix(file, ".pb.go")
}

// isTranslation reports whether a page is a translation. Translations may be out of date without
// failing a check.
func isTranslation(file string) bool { return strings.HasSuffix(file, ".zh.md") }

var (
	// goFile matches the path of a Go file.
	goFile = regexp.MustCompile(`[\w./*-]*\w\.go\b`)
	// placeholder matches a path that stands for several paths: "stage*.go", "labs/tests/ID".
	placeholder = regexp.MustCompile(`\*.*\.go|[/_](ID|NAME)\b`)
	// bareName matches inline code that is a single word or a call: "seek" or "seek(key)".
	bareName = regexp.MustCompile(`^([A-Za-z][a-z0-9]*)(\(.*\))?$`)
	// selectsTests matches the text before a test name pattern: "-run " or "RUN=".
	selectsTests = regexp.MustCompile(`(-run|-bench|RUN|^test)[ =].*$`)
)

// checkPassage reports the unknown names in one passage of a file's text.
func (v *vocabulary) checkPassage(p passage, text []byte, report reporter) {
	// reportUnlisted reports a name missing from the tree, unless ForeignFile lists it.
	reportUnlisted := func(offset int, name, problem string) {
		if _, listed := v.foreign[name]; listed {
			v.foreign[name] = true
		} else {
			report(offset, problem)
		}
	}

	// Check camel-case words and type members.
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

	// Check Go file paths.
	if strings.Contains(p.text, ".go") {
		for _, match := range goFile.FindAllStringIndex(p.text, -1) {
			file := strings.TrimLeft(p.text[match[0]:match[1]], "./")
			if !v.suffixes[file] && !placeholder.MatchString(file) {
				problem := fmt.Sprintf("names the file %s, which does not exist", file)
				reportUnlisted(p.offset+match[0], file, problem)
			}
		}
	}

	// Check inline code as a whole. Here even an ordinary word must be a name.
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

// typeBefore matches a type name and a dot at the end of a text, such as "RawNode.". It doesn't
// match a lowercase name, which may be a variable, or a name after another dot, which may be a
// field.
var typeBefore = regexp.MustCompile(`(?:^|[^\w.])([a-z]*[A-Z][A-Za-z0-9]*\.)$`)

// qualifiedName returns a name such as "RawNode.Step" if w follows a type name and a dot in text.
// Otherwise it returns "".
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

// knows reports whether a camel-case word in text refers to something that exists.
func (v *vocabulary) knows(w word, text []byte) bool {
	// The word may be a plural, an error's name on the wire, or a benchmark's name as shown in its
	// results.
	for _, name := range []string{w.text, strings.TrimSuffix(w.text, "s"), w.text + "Error", "Benchmark" + w.text} {
		if v.names[name] {
			return true
		}
	}

	// The word may be a command-line flag or a name from an imported library.
	before := lineUpTo(text, w.offset)
	isFlag := bytes.HasSuffix(before, []byte(" -"))
	if isFlag || v.libraries[qualifier(before)] {
		return true
	}

	// A pattern that selects tests, or a name ending in "…", is only part of a test name.
	isPartOfName := selectsTests.Match(before) || bytes.HasPrefix(text[w.offset+len(w.text):], []byte("…"))
	return isPartOfName &&
		slices.ContainsFunc(v.tests, func(test string) bool { return strings.Contains(test, w.text) })
}

// place matches "`raftLog.term` in `raft/log.go`", even if the file name is link text.
var place = regexp.MustCompile("`(?:\\w+\\.)?(\\w+)(?:\\(\\))?`\\s+in\\s+\\[?`([\\w/]+\\.go)`")

// checkPlaces reports each "NAME in FILE" phrase on a page where FILE doesn't contain NAME. A
// tree-wide lookup would miss two cases: a function that has moved to another file, and a removed
// name that also occurs in other files.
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

// checkPrivateNames reports each unexported name on a page that is missing from the stage's
// packages, even if another package has it. Graded tests often declare the same names as the
// solution, so after a rename in the solution, a tree-wide lookup would still find the old name. A
// name is exempt if a Go file path follows it on the same line, since it may belong to another
// package.
func (v *vocabulary) checkPrivateNames(s course.Stage, parts map[string][]passage, page string, report reporter) {
	inStage := map[string]bool{} // the passages in the stage's packages, including all identifiers
	dirs := starter.Dirs(s)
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
