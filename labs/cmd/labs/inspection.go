// What a run learns about the student's code without testing it.

package main

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// tested returns the fingerprints of what a run has tested, by stage ID.
func tested(root string, code *combine.Code, r *grade.Report) map[string]string {
	tested := map[string]string{}
	for _, s := range r.Stages {
		tested[s.Stage.ID] = grade.Fingerprint(root, code, s.Stage, s.Fallback)
	}
	return tested
}

// redeclaredNotices warns a student who has changed a name or signature in the provided code.
func redeclaredNotices(here *workspace.Tree, code *combine.Code) []string {
	if !here.Student {
		return nil
	}
	handedOut, err := here.Starter()
	if err != nil {
		return []string{err.Error()}
	}
	redeclared := code.Redeclared(handedOut)
	if len(redeclared) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("you changed the meaning of a name in the provided code: %s. The reference relies on "+
		"it, so finished stages may lose their points. Undo the change.", redeclared[0])}
}

// staleNotices warns a student who has edited the code of a passed stage that comes before s.
func staleNotices(here *workspace.Tree, last *report.Last, s course.Stage, fingerprint fingerprinter) []string {
	passed := slices.DeleteFunc(course.Before(here.Stages(), s.ID), func(s course.Stage) bool {
		return !last.Passed(s)
	})
	var targets []string
	for _, l := range last.Lines(passed, fingerprint) {
		if l.Note == report.EditedSince {
			targets = append(targets, "project"+l.Stage)
		}
	}
	if len(targets) == 0 {
		return nil
	}
	return []string{"an earlier stage's code has changed. To check its points: make " + strings.Join(targets, " ")}
}

// fingerprinter calls grade.Fingerprint for one version of the student's code.
type fingerprinter = func(course.Stage, grade.Fallback) string

// fingerprints returns the fingerprinter for the tree's current code.
func fingerprints(here *workspace.Tree) fingerprinter {
	code, err := here.Collect()
	if err != nil {
		return func(course.Stage, grade.Fallback) string { return "" } // running the tests reports the error
	}
	return fingerprintsOf(here.Root, code)
}

// fingerprintsOf returns the fingerprinter for code, which comes from the tree at root.
func fingerprintsOf(root string, code *combine.Code) fingerprinter {
	return func(s course.Stage, counted grade.Fallback) string { return grade.Fingerprint(root, code, s, counted) }
}
