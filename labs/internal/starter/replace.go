// Replaces a student's code for some stages with the reference's.
//
// A file belongs to one stage, but Go lets a student declare anything in any file of a package, so
// the reference's files are adapted to the remaining code:
//
//	the student's remaining code                 what happens
//	uses a name from a replaced file             its declaration is added to the reference's file
//	shares a name with a reference helper        the helper is renamed
//	has a declaration from a replaced file       the student's copy is renamed to _
//
// Uses are recognized by spelling and scope, without types. This may keep too much, which matters
// if a kept declaration doesn't compile, or does harm when the package is initialized. An init
// function is kept if it reaches a kept top-level name. An unused declaration is dropped, along
// with any side effects of its initializer.

package starter

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/format"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// ReplaceFiles returns the changes that replace the student's files for the stages with the
// reference's, without adapting them.
func ReplaceFiles(student, reference overlay.Files, stages []course.Stage) overlay.Files {
	changes := overlay.Files{}
	for _, s := range stages {
		for _, file := range s.Files() {
			if !bytes.Equal(student[file], reference[file]) {
				changes[file] = reference[file]
			}
		}
	}
	return changes
}

// Replace returns the changes that replace the student's code for the stages with the reference's.
// Both trees must contain whole packages, as returned by [Read]. If the student's tree compiles and
// keeps the given names and signatures, it also compiles with the changes, unless it declares a
// name under which the reference's files import a package. An error indicates a mistake in the
// course table or the reference.
func Replace(student, reference overlay.Files, stages []course.Stage) (overlay.Files, error) {
	return replace(student, reference, stages, nil)
}

// ReplaceStubs is like Replace, but keeps each function that the student has written or edited.
func ReplaceStubs(student, reference overlay.Files, stages []course.Stage) (overlay.Files, error) {
	var unfinished []course.Stage
	var written []course.Function
	for _, s := range stages {
		stubs := Unimplemented(student, s)
		if len(stubs) > 0 {
			unfinished = append(unfinished, s)
		}
		for _, f := range slices.Concat(s.Functions, editedFunctions(student, reference, s)) {
			if !slices.Contains(stubs, f) {
				written = append(written, f)
			}
		}
	}
	return replace(student, reference, unfinished, written)
}

// editedFunctions returns the functions in a stage's files that differ from the reference's.
func editedFunctions(student, reference overlay.Files, stage course.Stage) (edited []course.Function) {
	for _, name := range stage.Files() {
		for _, s := range parseSource(name, student[name]).symbols {
			if s.isFunction() && !bytes.Contains(reference[name], s.file.textOf(s.node)) {
				edited = append(edited, course.Function{File: name, Name: s.String()})
			}
		}
	}
	return edited
}

// Tidy converts a file from Replace into a form that people can edit.
func Tidy(text []byte) ([]byte, error) { return format.Source(lineDirective.ReplaceAll(text, nil)) }

var lineDirective = regexp.MustCompile(`(?m)^//line :\d+:1\n`)

// renamed is the suffix added to the name of a reference declaration that gives way to the
// student's.
const renamed = "OfReference"

// replacement is the state of Replace.
type replacement struct {
	reference overlay.Files
	written   []course.Function   // functions that keep the student's code
	targets   map[string]*target  // keyed by path
	ours      map[fullName]symbol // the targets' symbols
	err       error               // why a stage's helpers are unknown

	// These fields describe the student's remaining code.
	kept     map[fullName]bool // its symbols
	uses     map[*source]usage // the names that occur in it
	expected map[fullName]bool // the reference's symbols in the same files
}

// usage holds the names that some code may refer to. A local variable hides a top-level name. It
// doesn't hide a field, although the parser takes the key in T{size: size} for the variable.
type usage struct {
	topLevel map[string]bool
	members  map[string]bool // fields and methods
}

func (u usage) add(file *source, node ast.Node) {
	maps.Copy(u.topLevel, file.nonLocalNames(node))
	maps.Copy(u.members, identifiers(node))
}

func (u usage) includes(k fullName) bool {
	if k.owner == "" {
		return u.topLevel[k.name]
	}
	return u.members[k.name]
}

// target is a file from the reference that replaces the student's.
type target struct {
	*source
	stage    course.Stage
	pkg      *pkg           // nil until needed, because it is slow to load
	inserts  map[int]string // the text to insert at each offset
	appended []symbol       // one for each of the student's declarations that the file keeps
}

func replace(student, reference overlay.Files, stages []course.Stage,
	written []course.Function) (overlay.Files, error) {
	r := &replacement{
		reference: reference, written: written, targets: map[string]*target{}, ours: map[fullName]symbol{},
		kept: map[fullName]bool{}, uses: map[*source]usage{}, expected: map[fullName]bool{},
	}
	for i, s := range stages {
		if len(ReplaceFiles(student, reference, stages[i:i+1])) > 0 {
			r.addTargets(s)
		}
	}
	theirs := r.parseEdited(student)

	// Kept code may use more symbols, so repeat until nothing is added.
	for before := -1; before != len(r.kept); {
		before = len(r.kept)
		for _, file := range theirs {
			for _, s := range file.symbols {
				if !r.kept[s.fullName] && r.isNeeded(s) {
					r.keep(s)
				}
			}
		}
	}

	result := overlay.Files{}
	for _, file := range theirs {
		result[file.path] = file.text
	}
	for name, t := range r.targets {
		result[name] = t.edited()
	}
	maps.DeleteFunc(result, func(name string, text []byte) bool { return bytes.Equal(text, student[name]) })
	return result, r.err
}

func (r *replacement) addTargets(stage course.Stage) {
	for _, name := range stage.Files() {
		t := &target{source: parseSource(name, r.reference[name]), stage: stage, inserts: map[int]string{}}
		r.targets[name] = t
		for _, s := range t.symbols {
			r.ours[s.fullName] = s
		}
	}
}

// parseEdited parses the student's files that are being replaced or differ from the reference, and
// records what the remaining ones use.
func (r *replacement) parseEdited(student overlay.Files) (files []*source) {
	for _, name := range student.Paths() {
		isReplaced := r.targets[name] != nil
		if !isReplaced && bytes.Equal(student[name], r.reference[name]) {
			continue
		}
		file := parseSource(name, student[name])
		if strings.HasSuffix(file.syntax.Name.Name, "_test") {
			continue // an external test is a separate package
		}
		files = append(files, file)
		r.uses[file] = usage{topLevel: map[string]bool{}, members: map[string]bool{}}
		if isReplaced {
			continue
		}
		r.uses[file].add(file, file.syntax)
		for _, s := range parseSource(name, r.reference[name]).symbols {
			r.expected[s.fullName] = true
		}
		for _, spec := range file.syntax.Imports {
			r.makeRoom(fullName{dir: path.Dir(name), name: importedName(spec)})
		}
	}
	return files
}

// isNeeded reports whether a student's symbol must be kept.
func (r *replacement) isNeeded(s symbol) bool {
	switch {
	case r.targets[s.file.path] == nil || r.isWritten(s.fullName):
		return true
	case s.name == "_":
		return false
	case s.owner == "" && s.name == "init":
		isKept := func(name string) bool { return r.kept[fullName{dir: path.Dir(s.file.path), name: name}] }
		return slices.ContainsFunc(slices.Collect(maps.Keys(r.namesReachedBy(s))), isKept)
	}
	// An exported method may be called through an interface, and an embedded field adds its own
	// names.
	isUsed := r.expected[s.fullName] || s.owner != "" && (s.id.IsExported() || isEmbedded(s.node))
	for file, names := range r.uses {
		isUsed = isUsed || names.includes(s.fullName) && file.sees(s.fullName)
	}
	return isUsed && !r.isGiven(s.fullName) && (s.owner == "" || r.typeRemains(s.ownerName()))
}

// namesReachedBy returns the names that a function uses, directly or through the student's helpers
// in its package.
func (r *replacement) namesReachedBy(function symbol) map[string]bool {
	var helpers []symbol
	for file := range r.uses {
		for _, s := range file.symbols {
			mayHoldCode := s.isFunction() || s.isValue()
			if mayHoldCode && s.dir == path.Dir(function.file.path) && !r.isGiven(s.fullName) {
				helpers = append(helpers, s)
			}
		}
	}
	names := function.file.nonLocalNames(function.node)
	for {
		i := slices.IndexFunc(helpers, func(s symbol) bool { return names[s.name] })
		if i < 0 {
			return names
		}
		maps.Copy(names, helpers[i].file.nonLocalNames(helpers[i].node))
		helpers = slices.Delete(helpers, i, i+1)
	}
}

// typeRemains reports whether a type in the student's tree still exists after the replacement.
func (r *replacement) typeRemains(k fullName) bool {
	for file := range r.uses {
		if slices.ContainsFunc(file.symbols, func(s symbol) bool { return s.fullName == k }) {
			return r.kept[k] || r.isGiven(k)
		}
	}
	return true // it is in a file that the student hasn't edited
}

// keep includes a symbol's declaration in the result.
func (r *replacement) keep(s symbol) {
	r.uses[s.file].add(s.file, s.node)
	if _, isField := s.node.(*ast.Field); isField {
		r.kept[s.fullName] = true
		if r.isGiven(s.ownerName()) && !r.isGiven(s.fullName) {
			r.addField(s)
		}
		r.makeRoom(s.fullName)
		return
	}

	for _, other := range s.file.symbols { // a group declares several names
		if other.node != s.node {
			continue
		}
		r.kept[other.fullName] = true
		r.makeRoom(other.fullName)
		if r.isGiven(other.fullName) {
			copy(s.file.textOf(other.id), "_"+strings.Repeat(" ", len(other.name)))
		}
	}
	if t := r.targets[s.file.path]; t != nil {
		t.appended = append(t.appended, s)
		t.addImports(s)
	}
}

// addField adds a student's field to the reference's struct.
func (r *replacement) addField(s symbol) {
	owner := r.ours[s.ownerName()]
	structure, ok := owner.typ.(*ast.StructType)
	if !ok {
		return // the student has changed a given type, which the compiler will report
	}
	field := string(s.file.textOf(s.typ))
	if !isEmbedded(s.node) {
		field = s.name + " " + field
	}
	t := r.targets[owner.file.path]
	t.inserts[t.offset(structure.Fields.Opening)+1] += field + ";"
	t.addImports(s)
}

// makeRoom renames the reference's symbol with this name, unless it is given.
func (r *replacement) makeRoom(k fullName) {
	ours, exists := r.ours[k]
	if !exists || r.isGiven(k) || r.isHelper(k.ownerName()) { // a helper type is renamed as a whole
		return
	}
	t := r.targets[ours.file.path]
	t.inserts[t.offset(ours.id.End())] = renamed
	helper := r.helper(k)
	if helper == nil {
		return // its callers get the student's version
	}
	for _, name := range t.pkg.own {
		for n := range ast.Preorder(t.pkg.files[name]) {
			id, ok := n.(*ast.Ident)
			if !ok || id.Name != helper.Name {
				continue
			}
			field, _ := t.pkg.info.ObjectOf(id).(*types.Var)
			if t.pkg.refers(id, helper) || field != nil && field.Embedded() { // it is named after its type
				r.targets[name].inserts[t.pkg.offset(id.End())] = renamed
			}
		}
	}
}

// isGiven reports whether the reference's symbol replaces the student's symbol of the same name.
func (r *replacement) isGiven(k fullName) bool {
	_, exists := r.ours[k]
	return exists && !r.isWritten(k) && !r.isHelper(k) && !r.isHelper(k.ownerName())
}

func (r *replacement) isWritten(k fullName) bool { return r.isAmong(r.written, k) }

func (r *replacement) isAmong(functions []course.Function, k fullName) bool {
	ours, exists := r.ours[k]
	return exists && slices.Contains(functions, course.Function{File: ours.file.path, Name: k.String()})
}

func (r *replacement) isHelper(k fullName) bool { return r.helper(k) != nil }

// helper returns the identifier that declares a helper in the reference, or nil if k isn't a
// helper.
func (r *replacement) helper(k fullName) *ast.Ident {
	ours, exists := r.ours[k]
	if !exists || ours.id.IsExported() {
		return nil
	}
	t := r.targets[ours.file.path]
	if r.isAmong(t.stage.Functions, k) {
		return nil
	}
	if t.pkg == nil {
		code := r.reference.Under(k.dir)
		maps.DeleteFunc(code, func(name string, _ []byte) bool { return isTest(name) }) // to save time
		var err error
		if t.pkg, err = loadDir(code, k.dir, t.stage); err != nil {
			r.err = cmp.Or(r.err, fmt.Errorf("read the reference's stage %s: %w", t.stage.ID, err))
			return nil
		}
	}
	for _, names := range t.pkg.absent {
		for _, id := range names {
			if at := t.pkg.fset.Position(id.Pos()); at.Filename == t.path && at.Offset == t.offset(ours.id.Pos()) {
				return id
			}
		}
	}
	return nil
}

// addImports adds the imports needed by the declaration of a student's symbol. They go on the same
// line as the package clause, so that line numbers don't change.
func (t *target) addImports(s symbol) {
	for _, spec := range s.file.syntax.Imports {
		name := importedName(spec)
		isSame := func(other *ast.ImportSpec) bool { return importedName(other) == name }
		// A name that the parser has resolved is a variable, which shadows the package.
		isUse := func(id *ast.Ident) bool {
			return id.Name == name && s.node.Pos() <= id.Pos() && id.Pos() < s.node.End()
		}
		if slices.ContainsFunc(s.file.syntax.Unresolved, isUse) && !slices.ContainsFunc(t.syntax.Imports, isSame) {
			t.syntax.Imports = append(t.syntax.Imports, spec)
			t.inserts[t.offset(t.syntax.Name.End())] += "; import " + string(s.file.textOf(spec))
		}
	}
}

// edited returns the text with the inserts applied, followed by the student's declarations. These
// stay in their original order, because Go runs init functions in that order.
func (t *target) edited() []byte {
	text := t.text
	for _, offset := range slices.Backward(slices.Sorted(maps.Keys(t.inserts))) {
		text = slices.Concat(text[:offset], []byte(t.inserts[offset]), text[offset:])
	}
	slices.SortFunc(t.appended, func(a, b symbol) int { return cmp.Compare(a.node.Pos(), b.node.Pos()) })
	for _, s := range t.appended {
		// This directive makes errors and panics report the line in the student's file.
		line := 1 + bytes.Count(s.file.text[:s.file.offset(s.node.Pos())], []byte("\n"))
		text = fmt.Appendf(text, "\n//line :%d:1\n%s\n", line, s.file.textOf(s.node))
	}
	return text
}
