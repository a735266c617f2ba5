// Step 4: compile, and leave out the later code that is broken.

package combine

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Compiler builds a program. It returns messages if the code is at fault, and an error if the
// machine is. The messages name files by their paths in the tree.
type Compiler func(*Program) (messages string, err error)

// maxRounds limits the builds for one plan. The compiler reports about ten errors at a time, and
// leaving out a declaration breaks those that use it.
const maxRounds = 50

// Compile combines the code and calls compile. If the messages point at code that the tested stage
// may not need, it tries again without that code. If nothing helps, it returns the first program
// and its messages, because these describe what the student wrote.
func (p Plan) Compile(compile Compiler) (program *Program, messages string, err error) {
	for range maxRounds {
		next, err := p.Combine()
		if err != nil {
			return nil, "", err
		}
		failure, err := compile(next)
		if err != nil || failure == "" {
			return next, "", err
		}
		program, messages = cmp.Or(program, next), cmp.Or(messages, failure)
		culprits := next.culprits(failure)
		if len(culprits) == 0 {
			break
		}
		p.leftOut = slices.Concat(p.leftOut, culprits)
	}
	return program, messages, nil
}

// mayLeaveOut reports whether a student's file can hold code for later stages.
func (p Plan) mayLeaveOut(file string) bool {
	return !isTest(file) && (belongsTo(p.supplied, file) || !belongsTo(p.code.table, file))
}

// extra returns the compiled symbols that could be left out, except for provided ones that the
// student hasn't edited.
func (c *Program) extra() []*symbol {
	return slices.DeleteFunc(c.compiled(), func(s *symbol) bool {
		if !c.mayLeaveOut(s.file.path) || s.kind == imported && belongsTo(c.supplied, s.file.path) {
			return true
		}
		ours := c.code.inReference(s)
		return ours != nil && ours.meaning() == s.meaning()
	})
}

// compiled returns the student's symbols that are part of the program.
func (c *Program) compiled() []*symbol {
	symbols := c.remaining()
	for _, ours := range symbolsOf(c.added) {
		symbols = append(symbols, c.guests[ours]...)
	}
	return symbols
}

// DirsWithExtraCode returns the packages with exercises in which Compile may find something to
// leave out.
func (c *Program) DirsWithExtraCode() []string {
	extra := c.extra()
	return slices.DeleteFunc(c.code.StageDirs(), func(dir string) bool {
		importsOwn := func(s *symbol) bool {
			_, isOwn := c.code.ownPackage(s)
			return isOwn && s.dir == dir
		}
		hasExtra := slices.ContainsFunc(extra, func(s *symbol) bool { return s.dir == dir })
		return !hasExtra && !slices.ContainsFunc(c.remaining(), importsOwn)
	})
}

// RunsExtraCodeAtStartup reports whether code that could be left out runs when one of the packages
// in dirs is initialized.
func (c *Program) RunsExtraCodeAtStartup(dirs []string) bool {
	return slices.ContainsFunc(c.extra(), func(s *symbol) bool {
		return s.runsAtStartup() && slices.Contains(dirs, s.dir)
	})
}

// LeftOut describes the code that Compile has left out, as names with their positions.
func (p Plan) LeftOut() (list []string) {
	for _, s := range p.leftOut {
		at := s.from
		if s.id != nil {
			at = s.file.offset(s.id.Pos())
		}
		position := fmt.Sprintf("%s:%d", s.file.path, 1+bytes.Count(s.file.text[:at], []byte("\n")))
		isOwner := func(other *symbol) bool { return other.fullName == s.ownerName() }
		switch {
		case s.kind == broken:
			list = append(list, position)
		case s.kind == imported:
			list = append(list, fmt.Sprintf("import %q (%s)", s.importPath(), position))
		case s.kind != field || !slices.ContainsFunc(p.leftOut, isOwner):
			list = append(list, fmt.Sprintf("%s (%s)", s, position))
		}
	}
	return list
}

// culprits returns the symbols to leave out after a failure. A message may point at several, as it
// does if a name is declared twice. It is then enough to leave out one, preferably a later stage's.
func (c *Program) culprits(messages string) (culprits []*symbol) {
	inSupplied := func(s *symbol) bool { return belongsTo(c.supplied, s.file.path) }
	// The lines of a message after the first are indented.
	for message := range strings.SplitSeq(unindented.ReplaceAllString(messages, "\x00$0"), "\x00") {
		found := slices.DeleteFunc(c.mentionedIn(message), func(s *symbol) bool { return !c.mayLeaveOut(s.file.path) })
		if len(found) == 0 {
			continue
		}
		chosen := found[max(0, slices.IndexFunc(found, inSupplied))]
		for _, s := range chosen.file.symbols {
			isPart := s.node == chosen.node || slices.Contains(chosen.fields(), s)
			if isPart && !slices.Contains(culprits, s) && !slices.Contains(c.leftOut, s) {
				culprits = append(culprits, s)
			}
		}
	}
	return culprits
}

// mentionedIn returns the student's symbols that one message points at.
func (c *Program) mentionedIn(message string) (found []*symbol) {
	compiled := c.compiled()
	for _, s := range compiled {
		base := path.Base(s.file.path)
		switch s.kind {
		case broken: // the position of a syntax error is unreliable, and a wrong package name has none
			// If a directory's first file is in package main, the message names no file.
			isProgram := strings.Contains(message, "/"+s.dir+`" is a program`)
			if isProgram || strings.Contains(message, s.file.path) || strings.Contains(message, "("+base+")") {
				found = append(found, s)
			}
		case imported: // a forbidden import or an import cycle
			isForbidden := strings.Contains(message, s.file.path+" imports "+s.importPath()+",")
			if isForbidden || strings.Contains(message, "imports "+s.importPath()+" from "+base) {
				found = append(found, s)
			}
		}
	}
	for _, m := range position.FindAllStringSubmatch(message, -1) {
		line, _ := strconv.Atoi(m[2])
		column, _ := strconv.Atoi(m[3]) // a stack trace has none
		if s := c.symbolAt(m[1], line, column); slices.Contains(compiled, s) {
			found = append(found, s)
		}
	}
	return found
}

// position matches a position at the start of a line or after "at", and captures the file, the
// line and the column.
var position = regexp.MustCompile(`(?m)(?:^\s*| at )(?:\./)?([^:\n]+?\.go):(\d+)(?::(\d+))?`)

// symbolAt returns the student's innermost symbol at a position in the program, or nil.
func (c *Program) symbolAt(name string, line, column int) *symbol {
	ours := c.paths[name]
	if ours == nil {
		i := slices.IndexFunc(c.code.theirs, func(file *source) bool { return file.path == name })
		if i < 0 {
			return nil
		}
		return c.code.theirs[i].symbolAt(line, column)
	}

	// All that the student has in one of the reference's files are fields.
	at := parseSource(name, c.Changes[name]).symbolAt(line, column)
	for _, host := range ours.symbols {
		for _, guest := range c.guests[host] {
			if at != nil && at.fullName == guest.fullName {
				return guest
			}
		}
	}
	return nil
}

// symbolAt returns the innermost symbol at a position, or nil. If column is 0, or beyond the line
// because a name has grown, the position is the line's last character.
func (s *source) symbolAt(line, column int) (innermost *symbol) {
	lines := bytes.SplitAfter(s.text, []byte("\n"))
	if line < 1 || line > len(lines) {
		return nil
	}
	width := len(bytes.TrimRight(lines[line-1], " \t\n"))
	offset := len(bytes.Join(lines[:line-1], nil)) + min(cmp.Or(column, width), width) - 1
	for _, candidate := range s.symbols {
		if candidate.contains(offset) {
			innermost = candidate
		}
	}
	return innermost
}
