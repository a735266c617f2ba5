// A student's run sees the whole workspace, but an instructor's sees only what Pristine takes from
// it. This file reports the difference to the student.

package grade

import (
	"bytes"
	"fmt"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// studyDirs are where doc/optimizations/your-own.md lets a student add a switch and an experiment.
// They don't affect the score.
var studyDirs = []string{"kv/node/tuning", "labs/study"}

// Unused returns notices telling a student which changes in the workspace at root Pristine would
// leave out. reference holds all the course's files, table lists all stages, and tested lists the
// stages in this run.
func Unused(root string, reference overlay.Files, table, tested []course.Stage) []string {
	a := newAssembly(reference, table)
	var err error
	if a.student, err = readWorkspace(root, reference, table); err != nil {
		return []string{"a grader would reject this workspace: " + err.Error()}
	}

	var modules, given []string
	for _, p := range a.unused() {
		if p == "go.mod" || p == "go.sum" {
			modules = append(modules, p)
		} else if !withinAny(p, studyDirs) {
			given = append(given, p)
		}
	}
	var embedding []string
	embeds := func(content []byte) bool { return slices.Contains(directives(syntaxOf(content)), "go:embed") }
	for _, p := range a.studentsPart(a.student).Paths() {
		if !bytes.Equal(a.student[p], reference[p]) && embeds(a.student[p]) && !embeds(reference[p]) {
			embedding = append(embedding, p)
		}
	}

	var notices []string
	add := func(what string, files []string, remedy string) {
		for _, text := range notice("a grader won't use "+what, files) {
			notices = append(notices, fmt.Sprintf("%s. It may give you fewer points. %s", text, remedy))
		}
	}
	add("your changes to", modules, "Restore these files, and import only libraries the course already uses.")
	add("your changes to", given,
		"Move your code to a package with exercises, or to a new package under kv.")
	add("these files", unseen(root, a.student, tested), unseenRemedy)
	add("the files embedded by", embedding, "Move their contents into Go files.")
	return notices
}

const unseenRemedy = "Make each a regular file under 1 MiB, outside any folder named testdata or vendor or " +
	"starting with _ or a dot."

// unseen returns the Go files that the stages' tests are built from but that are missing from code,
// the result of readWorkspace.
func unseen(root string, code overlay.Files, stages []course.Stage) (files []string) {
	for _, s := range stages {
		_, sources, err := Sources(root, s.TestDir)
		if err != nil {
			continue // the build reports the same error
		}
		files = append(files, slices.DeleteFunc(sources, code.Has)...)
	}
	slices.Sort(files)
	return slices.Compact(files)
}
