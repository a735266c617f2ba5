// Edits outside a stage's files that can cost the stage its points.

package starter

import (
	"bytes"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Redeclared returns the starter's declarations that the student has removed, renamed or given a
// different type, even though they may connect a stage to other code. It also returns the student's
// declarations that shadow a predeclared Go name, such as min. [Replace] cannot repair either kind.
func Redeclared(student, starter, reference overlay.Files, table []course.Stage) (changed []course.Function) {
	var given []symbol
	signatures := map[fullName]string{}
	for _, name := range student.Paths() {
		if bytes.Equal(student[name], starter[name]) {
			continue
		}
		file := parseSource(name, student[name])
		if student.Has(name) && file.isBroken {
			return nil // the compiler reports that first
		}
		for _, s := range file.symbols {
			signatures[s.fullName] = s.signature()
			if s.owner == "" && types.Universe.Lookup(s.name) != nil && sharesPackage(table, s.dir) {
				changed = append(changed, course.Function{File: name, Name: s.name})
			}
		}
		given = append(given, parseSource(name, starter[name]).symbols...)
	}
	for _, s := range given {
		signature, exists := signatures[s.fullName]
		if (!exists || signature != s.signature()) && isShared(reference, table, s.fullName) {
			changed = append(changed, course.Function{File: s.file.path, Name: s.String()})
		}
	}
	return changed
}

// isShared reports whether a symbol in the reference is exported or its name occurs both inside and
// outside a stage.
func isShared(reference overlay.Files, table []course.Stage, k fullName) bool {
	users := map[string]bool{}
	for name, text := range reference.Dir(k.dir) {
		name = path.Join(k.dir, name)
		if !isTest(name) && identifiers(parseSource(name, text).syntax)[k.name] {
			users[stageOf(table, name)] = true
		}
	}
	return token.IsExported(k.name) || len(users) > 1
}

// sharesPackage reports whether a package is part of the database and mixes a student's code with
// the reference's.
func sharesPackage(table []course.Stage, dir string) bool {
	inDir := func(file string) bool { return path.Dir(file) == dir }
	return slices.ContainsFunc(table, func(s course.Stage) bool {
		return s.InDatabase() && slices.ContainsFunc(s.Files(), inDir)
	})
}

// Reached returns the source of the functions, constants and variables outside the files of s that
// its tests may use. These are the stage's own functions, wherever the student has moved them, the
// init functions and exported names in files that belong to no stage, and everything that they or
// the files of s refer to, directly or indirectly. In another stage's files, a name counts only if
// the reference's packages don't use it, or use it only for local names such as parameters. In a
// file that the student added, types count too.
func Reached(student, reference overlay.Files, table []course.Stage, s course.Stage) (text []byte) {
	names := slices.DeleteFunc(student.Paths(), isTest)
	// Names are matched without types, so given includes the fields and imported names that the
	// reference uses. Otherwise a later stage's helper with such a name would count as reached.
	given := map[string]bool{}
	for _, name := range names {
		file := parseSource(name, reference[name])
		maps.Copy(given, file.nonLocalNames(file.syntax))
	}
	used := map[string]bool{}
	var rest []symbol
	for _, name := range names {
		file := parseSource(name, student[name])
		if slices.Contains(s.Files(), name) {
			maps.Copy(used, file.nonLocalNames(file.syntax))
			continue
		}
		inNoStage := stageOf(table, name) == ""
		for _, other := range file.symbols {
			isMoved := slices.ContainsFunc(s.Functions, func(f course.Function) bool {
				return f.Name == other.String() && path.Dir(f.File) == other.dir
			})
			mayMatter := other.isFunction() || other.isValue() || !reference.Has(name)
			if isMoved || mayMatter && (inNoStage || !given[other.name]) {
				rest = append(rest, other)
			}
			if isMoved || inNoStage && (other.id.IsExported() || other.name == "init") {
				used[other.name] = true
			}
		}
	}
	for {
		i := slices.IndexFunc(rest, func(other symbol) bool { return used[other.name] })
		if i < 0 {
			return text
		}
		text = append(text, rest[i].file.textOf(rest[i].node)...)
		maps.Copy(used, rest[i].file.nonLocalNames(rest[i].node))
		rest = slices.Delete(rest, i, i+1)
	}
}

// stageOf returns the id of the stage that a file belongs to, or "".
func stageOf(table []course.Stage, file string) string {
	for _, s := range table {
		if slices.Contains(s.Files(), file) {
			return s.ID
		}
	}
	return ""
}
