// What labs grade and labs class share: their flags, hidden packs, and the run for one submission.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// defaultTimeout is long enough to compile and grade the whole course on a slow machine.
const defaultTimeout = 30 * time.Minute

// graderFlags say what is graded.
type graderFlags struct {
	stages, packs []string
	limit         time.Duration
}

func (f *graderFlags) add(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.stages, "stages", nil, "stages or projects to grade, as in 1,2a (default all)")
	c.Flags().StringArrayVar(&f.packs, "hidden", nil, "directory of a hidden `pack`")
	c.Flags().DurationVar(&f.limit, "time-limit", defaultTimeout,
		"stop grading a submission after this `time`, and keep the results so far; 0 means no limit")
}

// gradeJob says what is graded, and how.
type gradeJob struct {
	course, student string         // the clone, and a submission or those of a class
	table           []course.Stage // the whole course
	stages          []course.Stage // the stages to grade
	packs           []string       // directories of hidden packs
	limit           time.Duration  // for one submission; 0 means no limit
	flags           runFlags
}

// job returns a job for the clone that contains the working directory.
func (f *graderFlags) job(student string, flags runFlags) (job gradeJob, err error) {
	here, err := workspace.Find(".")
	if err != nil {
		return job, err
	}
	if here.Student {
		return job, errors.New("this is a workspace, whose tests may have been edited: grade in a clone of TinyKV")
	}
	job = gradeJob{course: here.Root, student: student, table: course.Stages(), limit: f.limit, flags: flags}
	if job.packs, err = splitLists("--hidden", f.packs); err != nil {
		return job, err
	}
	words, err := splitLists("--stages", f.stages)
	if err != nil {
		return job, err
	}
	job.stages, err = course.Select(words...)
	return job, err
}

// splitLists returns the items in a flag's comma-separated values. An empty item is an error,
// because it probably comes from an unset variable in a script.
func splitLists(flag string, values []string) (items []string, err error) {
	for _, value := range values {
		items = append(items, strings.Split(value, ",")...)
	}
	if slices.Contains(items, "") {
		return nil, fmt.Errorf("%s has an empty value: give it a value, or leave the flag out", flag)
	}
	return items, nil
}

// grader grades any number of submissions for a job.
type grader struct {
	job    gradeJob
	course *handin.Course
	stages []course.Stage           // job.stages, followed by the stages of the hidden packs
	hidden map[string]overlay.Files // the files of the pack that a stage is from, by stage ID
	cache  grade.Cache
}

// newGrader reads the course and the packs. It skips the directories in except.
func newGrader(job gradeJob, except ...string) (*grader, error) {
	c, err := handin.ReadCourse(job.course, job.table, except...)
	if err != nil {
		return nil, err
	}
	g := &grader{job: job, course: c, stages: slices.Clone(job.stages), hidden: map[string]overlay.Files{}}
	for _, dir := range job.packs {
		pack, err := grade.LoadPack(dir, job.table)
		if err != nil {
			return nil, err
		}
		for _, s := range pack.Stages {
			if g.isHidden(s.ID) {
				return nil, fmt.Errorf("two hidden packs have the name %s: rename one", pack.Name)
			}
			g.hidden[s.ID] = pack.Files
		}
		g.stages = append(g.stages, pack.Stages...)
	}
	return g, nil
}

// keepResults makes the grader reuse the results of tests, which it keeps in dir. It returns a
// version that changes with anything but a submission that can change a grade.
func (g *grader) keepResults(ctx context.Context, dir string) (version string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	tools := overlay.Files{"course": []byte(g.course.Version())}
	if tools["grader"], err = os.ReadFile(self); err != nil {
		return "", err
	}
	goEnv := exec.CommandContext(ctx, "go", "env", "GOVERSION", "GOOS", "GOARCH", "GOEXPERIMENT")
	goEnv.Dir = g.job.course
	if tools["go"], err = goEnv.Output(); err != nil {
		return "", fmt.Errorf("run go env: %w: add go to your PATH (https://go.dev/doc/install)", err)
	}
	g.cache = grade.Cache{Dir: dir, Version: tools.Version()}

	all := overlay.Files{"stages": fmt.Appendln(nil, g.cache.Version, g.stages)}
	for _, pack := range g.hidden {
		all = pack.Over(all)
	}
	return all.Version(), nil
}

func (g *grader) isHidden(stage string) bool { return g.hidden[stage] != nil }

// options returns the options for running some of g.stages on the tree at root.
func (g *grader) options(root string, stages []course.Stage) grade.Options {
	return grade.Options{
		Root: root, Stages: stages, Jobs: g.job.flags.jobs, Untrusted: true, Hidden: g.isHidden,
		Overlay: func(stage string) overlay.Files { return g.hidden[stage] },
		Replay: func(stage, test string) string {
			if g.isHidden(stage) {
				return ""
			}
			return course.Stage{ID: stage}.Command(test)
		},
	}
}

// grade grades a temporary copy of the course with the student's code.
func (g *grader) grade(ctx context.Context, s *handin.Submission, observe func(grade.Event)) (*grade.Report, error) {
	if g.job.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, g.job.limit)
		defer cancel()
	}
	dir, err := os.MkdirTemp("", "labs-tree-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	opts := g.options(filepath.Join(dir, "tree"), g.stages)
	notices, err := g.course.Pristine(s, opts.Root, g.job.stages)
	if err != nil {
		return nil, err
	}

	opts.Table, opts.Reference = g.job.table, g.course.Files()
	opts.Observe, opts.Cache = observe, g.cache
	opts.Cache.Version += s.Data().Version()
	r, err := grade.Run(ctx, opts)
	if err != nil {
		return nil, err
	}
	if r.Interrupted { // by the limit, or by the part of it that precedes the hidden tests
		notices = append(notices, fmt.Sprintf("the time limit of %v cut the run short, and tests that did not run "+
			"earned no points: raise --time-limit if the machine was slow", g.job.limit))
	}
	r.Notices = append(r.Notices, notices...)
	return r, nil
}

// checkPacks returns an error unless the reference passes the hidden ones among the stages. A wrong
// hidden test would take points from correct programs.
func (g *grader) checkPacks(ctx context.Context, stages []course.Stage) error {
	stages = slices.DeleteFunc(slices.Clone(stages), func(s course.Stage) bool { return !g.isHidden(s.ID) })
	if len(stages) == 0 {
		return nil
	}
	r, err := grade.Run(ctx, g.options(g.job.course, stages))
	if err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	const shownLines, remedy = 16, "Fix the pack, and grade again."
	for s, t := range r.Each {
		switch {
		case s.BuildError != "":
			return fmt.Errorf("the hidden tests %s don't compile with the reference:\n%s\n%s",
				s.Stage.ID, report.Shorten(s.BuildError, shownLines), remedy)
		case t.Outcome != grade.Passed:
			return fmt.Errorf("the hidden test %s in %s fails on the reference:\n%s\n%s",
				t.Test, s.Stage.ID, report.Shorten(t.Message, shownLines), remedy)
		}
	}
	return nil
}
