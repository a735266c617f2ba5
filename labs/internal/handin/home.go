// A workspace as the grader will see it.

package handin

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// studyDirs are where doc/optimizations/your-own.md lets a student add a switch and an experiment.
// They don't affect the score.
var studyDirs = []string{"kv/node/tuning", "labs/study"}

// AsGraded returns the changes that undo what a grader would leave out of a workspace, and notices
// that name those files. It is an error if a file that the stages need can't be handed in.
func AsGraded(w *workspace.Tree, stages []course.Stage) (undo overlay.Files, notices []string, err error) {
	a, err := readWorkspace(w, stages)
	if err != nil {
		return nil, nil, err
	}
	undo = overlay.Files{}
	for _, p := range a.unused() {
		undo[p] = a.course[p]
	}
	deleted := a.deleted(w.Root)
	for _, p := range deleted {
		undo[p] = a.course[p]
	}
	return undo, append(a.warnings(), grade.Notice("a grader restores the files that you deleted", deleted)...), nil
}

// UnusedSources returns the files that the stages' tests are built from, and that a grader would
// replace or leave out. It is much faster than AsGraded.
func UnusedSources(w *workspace.Tree, reference overlay.Files, stages []course.Stage) ([]string, error) {
	a := newAssembly(reference, w.Stages())
	names := []string{"go.mod"}
	for _, s := range stages {
		_, sources, _ := grade.Sources(w.Root, s.TestDir) // the build reports the same error
		names = append(names, sources...)
	}
	files, err := overlay.ReadText(w.Root, names)
	maps.DeleteFunc(files, func(p string, _ []byte) bool { return gofile.Within(p, studyDirs...) })
	a.student = files
	return a.unused(), err
}

// deleted returns the provided Go files that are missing from their packages in a workspace.
func (a assembly) deleted(root string) (files []string) {
	packages := goDirs(a.student)
	for _, p := range a.course.Paths() {
		wasProvided := path.Ext(p) == ".go" && workspace.IsHandedOut(p)
		if wasProvided && !a.student.Has(p) && !a.fromStudent(p) && packages[strings.ToLower(path.Dir(p))] {
			if _, err := os.Lstat(filepath.Join(root, p)); errors.Is(err, fs.ErrNotExist) {
				files = append(files, p)
			}
		}
	}
	return files
}

// readWorkspace reads a workspace as the grader does.
func readWorkspace(w *workspace.Tree, stages []course.Stage) (a assembly, err error) {
	reference, err := w.Reference()
	if err != nil {
		return a, err
	}
	a = newAssembly(reference, w.Stages())
	s, err := readTree(Folder(w.Root), ".")
	if err == nil && !isCourseModule(s.files["go.mod"], reference) {
		err = fmt.Errorf("go.mod doesn't declare module %s: restore it", modfile.ModulePath(reference["go.mod"]))
	}
	if err == nil {
		a.student, err = s.wholeWorkspace("", w.Stages())
	}
	if err != nil {
		return a, fmt.Errorf("a grader would reject this workspace: %w", err)
	}
	if files := unseen(w.Root, a.student, stages); len(files) > 0 {
		return a, fmt.Errorf("%s. Make each a regular file under 1 MiB, outside any folder that has a go.mod, "+
			"is named testdata or vendor, or starts with _ or a dot",
			grade.Notice("these files can't be handed in", files)[0])
	}
	return a, nil
}

// unseen returns the files that the stages' tests are built from but that are missing from code.
func unseen(root string, code overlay.Files, stages []course.Stage) (files []string) {
	for _, s := range stages {
		_, sources, err := grade.Sources(root, s.TestDir)
		if err != nil {
			continue // the build reports the same error
		}
		files = append(files, slices.DeleteFunc(sources, code.Has)...)
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// warnings tells a student which of their changes don't count.
func (a assembly) warnings() (notices []string) {
	var modules, given []string
	for _, p := range a.unused() {
		if p == "go.mod" || p == "go.sum" {
			modules = append(modules, p)
		} else if !gofile.Within(p, studyDirs...) {
			given = append(given, p)
		}
	}
	add := func(files []string, remedy string) {
		for _, text := range grade.Notice("a grader won't use your changes to", files) {
			notices = append(notices, text+". Only a run with RUN= uses them. "+remedy)
		}
	}
	add(modules, "Import only libraries that the course already uses.")
	add(given, "Move code that you need to a package with exercises, or to a new package under kv.")
	return notices
}
