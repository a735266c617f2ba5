// Last: each test's most recent result, stored in .labs/results.json. "labs status" prints these
// results, and "labs watch" uses them to run the failed tests first.
//
//	{"format": 1, "tests": {"1a": {"TestGet": {"points": 5, "max_points": 5, "outcome": "passed", "seconds": 0.1,
//	                                           "sources": "0f3a...", "at": "2026-01-02T15:04:05Z"}}}}

package report

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/jsonfile"
)

// LastFile is the path of the results file, relative to the root of the tree.
const LastFile = ".labs/results.json"

const lastFormat = 1

// Last holds each test's most recent result.
type Last struct {
	Format int                            `json:"format"`
	Tests  map[string]map[string]LastTest `json:"tests"` // by stage and name
	// Finished holds the stages whose tests have all passed at some point. A stage stays finished
	// even if it fails later, because the handouts ask the student to make mistakes on purpose.
	Finished map[string]bool `json:"finished"`
}

// LastTest is a test's most recent result.
type LastTest struct {
	Points    int            `json:"points"`
	MaxPoints int            `json:"max_points"`
	Outcome   grade.Outcome  `json:"outcome"`
	AtFault   string         `json:"at_fault,omitempty"` // the earlier stage that made it fail
	Seconds   float64        `json:"seconds"`
	Sources   string         `json:"sources"` // grade.Fingerprint of the files that were tested
	Fallback  grade.Fallback `json:"fallback,omitempty"`
	At        time.Time      `json:"at"` // when the run began
}

// earned reports whether the test has earned its points.
func (t LastTest) earned() bool { return t.Outcome == grade.Passed || t.Points > 0 }

// ReadLast reads the results for the tree at root. They are empty if the file doesn't exist.
func ReadLast(root string) (*Last, error) {
	last := &Last{Format: lastFormat, Tests: map[string]map[string]LastTest{}}
	_, err := jsonfile.Read(filepath.Join(root, filepath.FromSlash(LastFile)), last)
	if err == nil && last.Format != lastFormat {
		err = fmt.Errorf("it has format %d", last.Format)
	}
	if err != nil {
		return nil, fmt.Errorf("read the last results in %s: %w: remove the file and run the tests again",
			LastFile, err)
	}
	if last.Tests == nil {
		last.Tests = map[string]map[string]LastTest{}
	}
	if last.Finished == nil {
		last.Finished = map[string]bool{}
	}
	return last, nil
}

// Record adds a run's results to the file in the tree at root, as [Last.Add] does. It preserves
// results that other runs have recorded in the meantime.
func Record(root string, r *grade.Report, sources map[string]string, began time.Time) error {
	return jsonfile.Locked(filepath.Join(root, filepath.FromSlash(LastFile)), func() error {
		last, err := ReadLast(root)
		if err != nil {
			return err
		}
		last.Add(r, sources, began)
		return last.Write(root)
	})
}

// Add records the results of a run. sources holds each stage's grade.Fingerprint as of the start of
// the run. A test keeps its old result if it was not run or its points aren't settled, or if that
// result comes from a run that began later and therefore tested newer code.
func (l *Last) Add(r *grade.Report, sources map[string]string, began time.Time) {
	for s, t := range r.Each {
		if t.Outcome == grade.NotRun || t.Unexplained || s.Hidden {
			continue
		}
		// A result from the future just means that the clock was set back.
		old := l.Tests[t.Stage][t.Test]
		if old.At.After(began) && !old.At.After(time.Now()) {
			continue
		}
		// A run of selected tests builds only part of the stage, so it doesn't settle whether the
		// stage builds.
		stillBroken := old.Outcome == grade.NotBuilt && old.Sources == sources[t.Stage]
		if (t.Outcome == grade.NotBuilt || stillBroken) && len(s.Tests) < len(s.Stage.Tests) {
			continue
		}
		if l.Tests[t.Stage] == nil {
			l.Tests[t.Stage] = map[string]LastTest{}
		}
		l.Tests[t.Stage][t.Test] = LastTest{
			Points: t.Points, MaxPoints: t.MaxPoints, Outcome: t.Outcome, Seconds: seconds(t.Duration),
			AtFault: t.Blame.Stage, Sources: sources[t.Stage], Fallback: s.Fallback, At: began.UTC(),
		}
	}
	for _, s := range r.Stages {
		if !s.Hidden && l.Passed(s.Stage) {
			l.Finished[s.Stage.ID] = true
		}
	}
}

// Write writes the results to the tree at root.
func (l *Last) Write(root string) error {
	if err := jsonfile.Write(filepath.Join(root, filepath.FromSlash(LastFile)), l); err != nil {
		return fmt.Errorf("write the results to %s: %w", LastFile, err)
	}
	return nil
}

// Failed reports whether the test failed in its last run.
func (l *Last) Failed(stage, test string) bool {
	t, known := l.Tests[stage][test]
	return known && t.Outcome != grade.Passed
}

// StageFailed reports whether any of the stage's tests failed in its last run with no earlier stage
// at fault.
func (l *Last) StageFailed(stage string) bool {
	for _, t := range l.Tests[stage] {
		if !t.earned() {
			return true
		}
	}
	return false
}

// PointsElsewhere reports whether there is evidence that a failure in the tested stages has its
// cause outside them: their last run found such a cause, or an earlier stage has a failure.
func (l *Last) PointsElsewhere(earlier, tested []course.Stage) bool {
	hasAny := func(stages []course.Stage, matches func(LastTest) bool) bool {
		return slices.ContainsFunc(stages, func(s course.Stage) bool {
			return slices.ContainsFunc(slices.Collect(maps.Values(l.Tests[s.ID])), matches)
		})
	}
	return hasAny(tested, func(t LastTest) bool { return t.AtFault != "" || t.Fallback != "" }) ||
		hasAny(earlier, func(t LastTest) bool { return !t.earned() && t.Outcome != grade.NotImplemented })
}

// Run implements grade.LastRun.
func (l *Last) Run(stage string) (counted grade.Fallback, fingerprint string) {
	tests := slices.Collect(maps.Values(l.Tests[stage]))
	if len(tests) == 0 {
		return "", ""
	}
	latest := slices.MaxFunc(tests, func(a, b LastTest) int { return a.At.Compare(b.At) })
	return latest.Fallback, latest.Sources
}

// Passed reports whether all of the stage's tests earned their points in their last run.
func (l *Last) Passed(s course.Stage) bool {
	for _, t := range s.Tests {
		if !l.Tests[s.ID][t.Name].earned() {
			return false
		}
	}
	return true
}

// passedSince reports whether a stage has no failures and has run since the given time.
func (l *Last) passedSince(stage string, since time.Time) bool {
	isLater := func(t LastTest) bool { return t.At.After(since) }
	return !l.StageFailed(stage) && slices.ContainsFunc(slices.Collect(maps.Values(l.Tests[stage])), isLater)
}

// EditedSince is the Line.Note of a stage whose fingerprint has changed since its last run.
const EditedSince = "edited since"

// Lines returns a Line for each stage. sources returns a stage's current fingerprint.
func (l *Last) Lines(stages []course.Stage, sources func(course.Stage, grade.Fallback) string) []Line {
	var lines []Line
	for _, s := range stages {
		// Build a StageResult from the stored results so they can be described like a run's.
		result := grade.StageResult{Stage: s}
		current := map[grade.Fallback]string{} // the fingerprints, which are slow to compute
		note := ""
		known := 0     // number of tests with a stored result
		stale := false // the sources have changed since one of these results
		for _, t := range s.Tests {
			r, ok := l.Tests[s.ID][t.Name]
			test := grade.TestResult{Outcome: grade.NotRun, MaxPoints: t.Points, Budget: t.Budget}
			if !ok {
				result.Tests = append(result.Tests, test)
				continue
			}
			known++
			if _, isKnown := current[r.Fallback]; !isKnown {
				current[r.Fallback] = sources(s, r.Fallback)
			}
			stale = stale || r.Sources != current[r.Fallback]
			if r.earned() {
				test.Points = t.Points // the table's points, which may have changed since the run
			}
			test.Outcome = r.Outcome
			if l.passedSince(r.AtFault, r.At) { // only another run can tell whether that mistake remains
				note = r.AtFault + " passed since"
			} else {
				test.Blame.Stage = r.AtFault
			}
			test.Duration = time.Duration(r.Seconds * float64(time.Second)).Round(time.Microsecond)
			result.Tests = append(result.Tests, test)
		}
		result.WithholdBudgets() // the results may come from several runs

		line := lineOf(result)
		line.Note = note
		switch {
		case known == 0:
			line.State = notRunYet
		case stale && line.Note == "": // fixing an earlier stage is an edit too
			line.Note = EditedSince
		}
		lines = append(lines, line)
	}
	return lines
}
