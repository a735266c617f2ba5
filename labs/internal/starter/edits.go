// The edits outside a stage's files that can cost the stage its points.

package starter

import (
	"bytes"
	"go/token"
	"maps"
	"path"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Redeclared returns the declarations of the starter that the learner has removed, renamed or given
// another type, although they may connect a stage with other code. [Replace] can't repair that.
func Redeclared(learner, starter, reference overlay.Files, table []course.Stage) (changed []course.Function) {
	var given []symbol
	signatures := map[key]string{}
	for _, name := range learner.Paths() {
		if bytes.Equal(learner[name], starter[name]) {
			continue
		}
		file := parseSource(name, learner[name])
		if learner.Has(name) && file.isBroken {
			return nil // the compiler reports that first
		}
		for _, s := range file.symbols {
			signatures[s.key] = s.signature()
		}
		given = append(given, parseSource(name, starter[name]).symbols...)
	}
	for _, s := range given {
		signature, exists := signatures[s.key]
		if (!exists || signature != s.signature()) && isShared(reference, table, s.key) {
			changed = append(changed, course.Function{File: s.file.path, Name: s.String()})
		}
	}
	return changed
}

// isShared reports whether a symbol of the reference is exported, or its name occurs both in a
// stage and outside that stage.
func isShared(reference overlay.Files, table []course.Stage, k key) bool {
	users := map[string]bool{}
	for name, text := range reference.Dir(k.dir) {
		name = path.Join(k.dir, name)
		if !isTest(name) && identifiers(parseSource(name, text).syntax)[k.name] {
			users[stageOf(table, name)] = true
		}
	}
	return token.IsExported(k.name) || len(users) > 1
}

// Reached returns the text of those functions in the files of no stage that the tests of s may run:
// the exported ones, and all that these or the files of s name, directly or not.
func Reached(learner overlay.Files, table []course.Stage, s course.Stage) (text []byte) {
	used := map[string]bool{}
	var functions []symbol
	for _, name := range learner.Paths() {
		if slices.Contains(s.Files(), name) {
			maps.Copy(used, identifiers(parseSource(name, learner[name]).syntax))
		} else if stageOf(table, name) == "" && !isTest(name) {
			functions = append(functions, parseSource(name, learner[name]).symbols...)
		}
	}
	isReached := func(f symbol) bool { return f.isFunction() && (f.id.IsExported() || used[f.name]) }
	for {
		i := slices.IndexFunc(functions, isReached)
		if i < 0 {
			return text
		}
		f := functions[i]
		text = append(text, f.file.textOf(f.node)...)
		maps.Copy(used, identifiers(f.node))
		functions = slices.Delete(functions, i, i+1)
	}
}

// stageOf returns the id of the stage to which a file belongs, or "".
func stageOf(table []course.Stage, file string) string {
	for _, s := range table {
		if slices.Contains(s.Files(), file) {
			return s.ID
		}
	}
	return ""
}
