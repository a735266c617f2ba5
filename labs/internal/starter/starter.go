package starter

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Stubs returns the files of the stages as a learner gets them, to be laid over the reference. An error is a mistake in
// the course table or in the reference.
func Stubs(reference overlay.Files, stages ...course.Stage) (overlay.Files, error) {
	stubs := overlay.Files{}
	for _, s := range stages {
		for _, dir := range dirs(s) {
			p, err := load(reference, dir, s)
			if err != nil {
				return nil, fmt.Errorf("make the starter: stage %s: %w", s.ID, err)
			}
			for _, file := range s.Files() {
				if path.Dir(file) != dir {
					continue
				}
				if stubs[file], err = p.stub(file); err != nil {
					return nil, fmt.Errorf("make the starter: stage %s: %s: %w", s.ID, file, err)
				}
			}
		}
	}
	return stubs, nil
}

// Solution returns what the stubs of a stage leave out: its functions, and the helpers that only they call, each as
// source text below a comment with the name of its file. If function is not empty, Solution returns that one alone.
func Solution(reference overlay.Files, s course.Stage, function string) ([]string, error) {
	var texts []string
	for _, dir := range dirs(s) {
		p, err := load(reference, dir, s)
		if err != nil {
			return nil, err
		}
		for _, file := range s.Files() {
			if path.Dir(file) == dir {
				texts = append(texts, p.solution(file, function)...)
			}
		}
	}
	if len(texts) == 0 {
		var names []string
		for _, f := range s.Functions {
			names = append(names, f.Name)
		}
		return nil, fmt.Errorf("stage %s has no function %q: it has %s", s.ID, function, strings.Join(names, ", "))
	}
	return texts, nil
}

// Contracts returns the doc comments of a stage's functions by their names.
func Contracts(reference overlay.Files, s course.Stage) (map[string]string, error) {
	contracts := map[string]string{}
	for _, dir := range dirs(s) {
		p, err := load(reference, dir, s)
		if err != nil {
			return nil, err
		}
		for f, name := range p.functions {
			contracts[name] = f.Doc.Text()
		}
	}
	return contracts, nil
}

// Unimplemented returns those functions of a stage that are still stubs in the tree. The stubs of an optimization work, and a
// learner may keep some of them. So an optimization counts as implemented once any of its functions has changed.
func Unimplemented(tree overlay.Files, s course.Stage) []course.Function {
	stubs := slices.DeleteFunc(slices.Clone(s.Functions), func(f course.Function) bool {
		if s.IsOptimization() {
			return !strings.Contains(withoutSpaces(string(tree[f.File])), withoutSpaces("{"+stubBody(s, f.Name)+"}"))
		}
		return !strings.Contains(string(tree[f.File]), stubBody(s, f.Name))
	})
	if s.IsOptimization() && len(stubs) < len(s.Functions) {
		return nil
	}
	return stubs
}

func withoutSpaces(text string) string { return strings.Join(strings.Fields(text), "") }

// Complete returns the files of the reference that are compiled in place of a learner's when a stage is tested: those of
// all later stages, so that its tests may use the whole system and a mistake in later code costs it no points; and those
// of earlier stages that are not implemented in full. With stage "" it completes the learner's program: every stage that
// is not implemented in full comes from the reference.
//
// While a stage is tested, all other optimizations come from the reference too: a slow version would make the stage miss its budgets.
func Complete(learner, reference overlay.Files, table []course.Stage, stage string) overlay.Files {
	changes := overlay.Files{}
	later := course.After(table, stage)
	for i, s := range table {
		replaced := i >= len(table)-len(later) || s.IsOptimization() && stage != ""
		if s.ID == stage || !replaced && len(Unimplemented(learner, s)) == 0 {
			continue
		}
		for _, file := range s.Files() {
			if !bytes.Equal(learner[file], reference[file]) {
				changes[file] = reference[file]
			}
		}
	}
	return changes
}

func stubBody(s course.Stage, function string) string {
	if s.IsOptimization() {
		return strings.TrimSpace(fmt.Sprintf("// %s: %s is correct and slow. Other stages are tested with the fast version.\n%s",
			s.ID, function, strings.TrimSpace(s.Slow[function])))
	}
	return "panic(" + strconv.Quote(course.PanicText(s.ID, function)) + ")"
}

// dirs returns the directories of the stage's files, sorted.
func dirs(s course.Stage) []string {
	var dirs []string
	for _, file := range s.Files() {
		dirs = append(dirs, path.Dir(file))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}
