// The real course as one student experiences it: many stages in one workspace, with the student's
// own designs and mistakes. The other checks try one stage, one design and one mistake at a time.

package main

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/typecheck"
	"tinykv/labs/internal/workspace"
)

var asStudent = flag.Bool("student", false, "run the tests that take the real course in a workspace")

// student has a workspace and solves its stages using variants.
type student struct {
	t         *testing.T
	clone     *workspace.Tree
	dir       string
	reference overlay.Files
	module    *typecheck.Module
	edits     []overlay.Edit // turn the reference into the student's solutions
}

func newStudent(t *testing.T, from string) *student {
	t.Helper()
	if !*asStudent {
		t.Skip("takes minutes: make stress NAME=student")
	}
	l := beginner(t)
	require.NoError(t, l.clone.Create(t.Context(), l.dir, workspace.Setup{From: from}, func(string, ...any) {}))
	var err error
	l.module, err = typecheck.Load(t.Context(), l.clone.Root, l.reference)
	require.NoError(t, err)
	return l
}

// tree returns the workspace as a new command would see it.
func (l *student) tree() *workspace.Tree {
	here, err := workspace.Find(l.dir)
	require.NoError(l.t, err)
	return here
}

// run runs a shell command line in the workspace.
func (l *student) run(line string) (output string, err error) {
	cmd := exec.CommandContext(l.t.Context(), "sh", "-c", line)
	cmd.Dir = l.dir
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	printed, err := cmd.CombinedOutput()
	return string(printed), err
}

func (l *student) succeeds(line string) string {
	l.t.Helper()
	output, err := l.run(line)
	require.NoError(l.t, err, "%s\n%s", line, output)
	return output
}

func (l *student) fails(line string) string {
	l.t.Helper()
	output, err := l.run(line)
	require.Error(l.t, err, "%s\n%s", line, output)
	l.t.Logf("%s\n%s", line, output)
	return output
}

func (l *student) stage(id string) course.Stage {
	s, ok := course.ByID(id)
	require.True(l.t, ok, "there is no stage %s", id)
	return s
}

// write solves a stage with the reference code plus the given edits.
func (l *student) write(id string, edits ...overlay.Edit) {
	l.t.Helper()
	l.edits = append(l.edits, edits...)
	files, err := overlay.Apply(l.reference, l.edits)
	require.NoError(l.t, err)
	for _, file := range l.stage(id).Files() {
		if !files.Has(file) {
			files[file] = l.reference[file]
		}
	}
	require.NoError(l.t, files.WriteTo(l.dir))
}

// solve solves a stage using all of its variants that are compatible with each other and with what
// the student has written so far.
func (l *student) solve(s course.Stage) {
	l.t.Helper()
	variants, err := mutant.Load(l.clone.Root, mutant.Variants, s)
	require.NoError(l.t, err)
	// The largest variants go first, because they differ most from the reference.
	size := func(v mutant.Entry) int { return len(fmt.Sprint(v.Edits)) }
	slices.SortStableFunc(variants, func(a, b mutant.Entry) int { return size(b) - size(a) })
	// Some variants change the provided code to force a setting on the tests. They aren't
	// solutions.
	elsewhere := func(e overlay.Edit) bool { return !slices.Contains(s.Files(), e.File) }
	var names []string
	for _, v := range variants {
		edits := slices.Concat(l.edits, v.Edits)
		changes, err := overlay.Apply(l.reference, edits)
		if err == nil && !slices.ContainsFunc(v.Edits, elsewhere) && l.module.Check(changes) == nil {
			l.edits = edits
			names = append(names, v.Name)
		}
	}
	l.t.Logf("%s is solved with %d of %d variants: %v", s.ID, len(names), len(variants), names)
	l.write(s.ID)
}

// mistake returns the edits for one of a stage's mutants or variants.
func (l *student) mistake(id, name string) []overlay.Edit {
	l.t.Helper()
	for _, kind := range []mutant.Kind{mutant.Mutants, mutant.Variants} {
		entries, err := mutant.Load(l.clone.Root, kind, l.stage(id))
		require.NoError(l.t, err)
		if i := slices.IndexFunc(entries, func(e mutant.Entry) bool { return e.Name == name }); i >= 0 {
			return entries[i].Edits
		}
	}
	require.FailNow(l.t, "no such mutant or variant", "%s %s", id, name)
	return nil
}

func TestStudentWalksProjectsOneToFour(t *testing.T) {
	l := newStudent(t, "1a")
	all := course.Stages()
	for i, s := range course.Before(all, "5a") {
		next := all[i+1]
		if next.Bonus {
			next = all[i+2]
		}
		l.solve(s)
		output, err := l.run("make project" + s.ID)
		if !assert.NoError(t, err, output) {
			continue // report all problems in one run
		}
		endsProject := course.HasEnding(s.Project) && next.Project != s.Project
		assert.Equal(t, endsProject, strings.Contains(output, "make soak STAGE=all"), output)

		assert.Regexp(t, s.ID+` .* 100/100 .* passed`, l.succeeds("make status STAGE="+s.ID))
		status := l.succeeds("make status")
		assert.Less(t, strings.Count(status, "\n"), 24, "the status and the prompt fit into 24 rows:\n%s", status)
		assert.Contains(t, status, "next: make project"+next.ID)
		// Earlier stages may be "edited since": some variants change the provided code.
		assert.Regexp(t, fmt.Sprintf(`all .* %d00/`, i+1), status)
	}

	survived := l.succeeds("make soak STAGE=all SEEDS=30")
	t.Log(survived)
	assert.Contains(t, survived, "Your code: 2aa, 2ab")
	assert.Regexp(t, `[1-9]\d* network partitions`, survived)
	assert.Contains(t, l.succeeds("make hunt STAGE=4 SEED=1"), "The bug is in")

	l.succeeds("git -c user.name=me -c user.email=me@example.com commit -qam work && git clone -q . ../clone")
	assert.Contains(t, l.succeeds("make -C ../clone status"), "next: make project5a")
	assert.Contains(t, l.succeeds("make -C ../clone catchup STAGE=5a"), "Nothing to do")
}

// atStartOf returns an edit that inserts a statement at the start of a Raft method.
func atStartOf(file, signature, statement string) overlay.Edit {
	line := "func (r *raft) " + signature + " {\n"
	return overlay.Edit{File: file, Old: line, New: line + statement + "\n"}
}

func TestStudentSeesThePrintsOfTheShrunkRunOnly(t *testing.T) {
	l := newStudent(t, "2aa")
	l.write("2aa", l.mistake("2aa", "log_is_not_compared")...)
	l.write("2aa", atStartOf("raft/election.go", "handleVote(m *Message)", `println("vote for", m.From)`))
	prints := strings.Count(l.fails("make project2aa RUN=TestGeneratedCalls"), "| vote for")
	assert.Positive(t, prints)
	assert.Less(t, prints, 20)
}

func TestStudentFindsPrintsAndPanicsOfPlay(t *testing.T) {
	l := newStudent(t, "2ab")
	l.write("2ab", atStartOf("raft/replication.go", "handleHeartbeat(m *Message)",
		`fmt.Println("ready for a heartbeat"); _ = m.Entries[0]`))
	output, _ := l.run(`(echo put a 1; sleep 2) | make play`) // the put may or may not succeed
	assert.Regexp(t, `panic: runtime error: index out of range .*, at raft/replication.go:\d+`, output)
	assert.Contains(t, l.succeeds("cat .labs/play/store*.log"), "ready for a heartbeat")
}

// Each program combines three mutants. Each stage's first program is chosen so that one mutant
// causes a livelock; the others are drawn at random.
func TestStudentWithThreeMistakesGetsACounterexample(t *testing.T) {
	for _, chosen := range [][]string{
		{"2ab", "rejection_does_not_step_back", "earlier_terms_are_counted", "commit_without_the_min"},
		{"3bb", "new_region_has_the_old_voters", "lease_outlives_split", "vote_is_forgotten"},
		{"6a", "refusal_is_ignored", "late_append_truncates", "snapshot_of_known_entries_is_not_acknowledged"},
		{"6b", "locks_never_expire", "commit_takes_any_lock", "read_compares_start_timestamps"},
	} {
		id := chosen[0]
		t.Run(id, func(t *testing.T) {
			l := newStudent(t, id)
			programs := append([]mutant.Entry{l.withMistakes(id, chosen[1:])}, l.drawPrograms(id, 3)...)
			changes, err := mutant.Combine(l.reference, programs)
			require.NoError(t, err)
			l.write(id)
			require.NoError(t, changes.WriteTo(l.dir))
			for i, program := range programs {
				l.assertCounterexample(id, program.Name, mutant.Selection(i))
			}
		})
	}
}

// withMistakes returns a program that combines several of a stage's mutants.
func (l *student) withMistakes(id string, names []string) mutant.Entry {
	program := mutant.Entry{Name: strings.Join(names, " + ")}
	for _, name := range names {
		program.Edits = append(program.Edits, l.mistake(id, name)...)
	}
	return program
}

// drawPrograms returns n programs, each with three random, compatible mutants.
func (l *student) drawPrograms(id string, n int) (programs []mutant.Entry) {
	all, err := mutant.Huntable(l.reference, l.stage(id))
	require.NoError(l.t, err)
	random := rand.New(rand.NewPCG(1, 0))
	for tries := 0; len(programs) < n; tries++ {
		require.Less(l.t, tries, 100, "the mutants of %s don't combine", id)
		var names []string
		for _, i := range random.Perm(len(all))[:3] {
			names = append(names, all[i].Name)
		}
		program := l.withMistakes(id, names)
		changes, err := overlay.Apply(l.reference, program.Edits)
		if err != nil || l.module.Check(changes) != nil {
			continue
		}
		more := append(slices.Clone(programs), program)
		if _, err := mutant.Combine(l.reference, more); err == nil {
			programs = more
		}
	}
	return programs
}

// assertCounterexample grades a program. No test may time out, and each failing seeded test must
// show its seed and its steps.
func (l *student) assertCounterexample(id, name, selection string) {
	s := l.stage(id)
	r, err := runStages(l.t.Context(), io.Discard, l.tree(), runFlags{},
		grade.Options{Stages: []course.Stage{s}, Env: []string{selection}})
	require.NoError(l.t, err)
	seeded := 0
	var took time.Duration
	for i, result := range r.Stages[0].Tests {
		took += result.Duration - result.Delayed
		assert.NotEqual(l.t, grade.TimedOut, result.Outcome, "%s: %s", name, result.Test)
		assert.NotContains(l.t, result.Message, "was not shrunk", "%s: %s", name, result.Test)
		if s.Tests[i].Seeded && result.Outcome != grade.Passed {
			seeded++
			assert.Regexp(l.t, `(?s)(done|story|at last): .*SEED=\d+`, result.Message, "%s: %s", name, result.Test)
		}
	}
	assert.Positive(l.t, seeded, name)
	l.t.Logf("%s: %d seeded tests fail; all tests take %v", name, seeded, took.Round(time.Second/10))
}

func TestStudentIsToldTheRuleAndTheDecidingFact(t *testing.T) {
	for _, c := range []struct{ id, mistake, test, says string }{
		{"2ab", "rejection_does_not_step_back", "TestGeneratedCalls", `before the call: \w+, match \d+, next \d+`},
		{"2ac", "advance_covers_what_came_later", "TestInputBetweenReadyAndAdvance", "INV-2ac.7 is broken"},
		{"3bc", "target_waits_for_prepare_merge", "TestVersionIsHigherThanBoth", "INV-3bc.6.*no merge has taken"},
		{"3ca", "conf_version_decides", "TestResultSaysWhatHasChanged", "INV-3ca.2.*it is refused: stale"},
		{"4b", "repetition_replaces_the_lock", "TestReadersPassLocksWithoutAChange", "INV-4b.7 is broken"},
		{"4d", "any_answer_is_a_rollback", "TestLostCommitOfThePrimaryIsUndetermined", "a response was lost"},
		{"4d", "commit_waits_for_younger_transactions", "TestGeneratedCommits", "INV-4d.8"},
		{"4d", "expired_timestamp_is_final", "TestCommitTakesALaterTimestampAfterAReader", `key "a" at 2`},
		{"4d", "late_copy_keeps_its_locks", "TestLostPrewriteIsRolledBackOnAllKeys", "a response was lost"},
		{"5e", "responses_wake_leader", "TestBudgetOfIdleLeader", "The leader never hibernates"},
		{"6a", "whole_log_is_sent_after_each_acknowledgement", "TestFollowerCatchesUp",
			`INV-6a.5 .*got: \d+ bytes.*repeats: .*\d+× node \d to node \d: \S*AppendEntries`},
		{"6b", "commit_ignores_a_rollback_record", "TestSmallWorlds", "INV-6b.3 is broken"},
	} {
		t.Run(c.mistake, func(t *testing.T) {
			l := newStudent(t, c.id)
			l.write(c.id, l.mistake(c.id, c.mistake)...)
			output := l.fails("make project" + c.id + " RUN=" + c.test)
			assert.Regexp(t, c.says, strings.Join(strings.Fields(output), " "))
			assert.NotContains(t, output, "was not shrunk")
		})
	}
}

// A harness deadline must not stop a test before the grader does, because the grader knows where
// the code is stuck.
func TestStudentSeesTheLineOfAnEndlessLoop(t *testing.T) {
	for _, c := range []struct{ id, file, function, test string }{
		{"1a", "kv/engine/badger/snapshot.go", "Get", "TestSnapshotIsSharedByGoroutines"},
		{"1b", "kv/raw/scan.go", "walk", "TestScanLimit"},
		{"1b", "kv/raw/swap.go", "CompareAndSwap", "TestConcurrentCompareAndSwapLosesNoUpdate"},
	} {
		t.Run(c.function, func(t *testing.T) {
			l := newStudent(t, c.id)
			l.write(c.id)
			l.prepend(c.file, c.function, "for {}")
			assert.Regexp(t, `it was in \S+ at `+c.file+`:\d+`, l.fails("make project"+c.id+" RUN="+c.test))
		})
	}
}

// This variant used to pass its own stage but fail the next one with this seed.
func TestStudentMayEndAProbeAtAnOldAcknowledgement(t *testing.T) {
	l := newStudent(t, "2ab")
	l.write("2ab", l.mistake("2ab", "acknowledgement_of_match_ends_a_probe")...)
	l.write("2ac")
	l.succeeds("make project2ac RUN=TestGeneratedCalls SEED=73")
}

func TestStudentSeesTheMessagesOfALivelock(t *testing.T) {
	l := newStudent(t, "6a")
	l.write("6a", l.mistake("6a", "calls_old_snapshot_is_not_acknowledged")...)
	const test = "TestSnapshotAfterALostAcknowledgement"
	assert.Regexp(t, `(?s)repeats: .*\d+× node \d to node \d: \S*InstallSnapshot`, l.fails("make project6a RUN="+test))
	assert.Contains(t, l.succeeds("cat .labs/traces/6a-"+test+".txt"), " more events)")
}
