// What a student's edit-and-test loop builds. loop_bench_test.go measures how long it takes.

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

const buildMark = "\n[a build of]"

// logged runs some stages, and returns the output. Where a build began, it has buildMark and the
// module's packages in that build.
func logged(t *testing.T, here *workspace.Tree, run string, stages ...course.Stage) string {
	log, err := os.OpenFile(filepath.Join(t.TempDir(), "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer log.Close()
	defer t.Setenv("PATH", os.Getenv("PATH"))
	onPath(t, "go", fmt.Sprintf(`verb=$1; shift
"$REAL" "$verb" -debug-actiongraph=%[1]q.json "$@"; status=$?
printf '%s %%s\n' "$(sed -n 's/.*"Package": "\(.*\)",/\1/p' %[1]q.json | sort -u | tr '\n' ' ')" >> %[1]q
exit $status
`, log.Name(), buildMark))
	_, err = runStages(t.Context(), log, here, runFlags{run: run}, grade.Options{Stages: stages})
	require.NoError(t, err)
	return readFile(t, log.Name())
}

// withSecondStageWrong returns a workspace whose first stage has passed, and whose second stage
// begins with a statement.
func withSecondStageWrong(t *testing.T, statement string) *generatedCase {
	c := tinyWorkspace(t, 2)
	c.project()
	c.prepend(c.table[1].Functions[0], statement)
	return c
}

func TestFailingRunOfSelectedTestsBuildsOnce(t *testing.T) {
	for name, statement := range map[string]string{"a mistake": "a++", "a crash": "panic(0)", "a typo": "typo()"} {
		t.Run(name, func(t *testing.T) {
			c := withSecondStageWrong(t, statement)
			output := logged(t, c.open(c.dir), "TestFirst", c.table[1])
			assert.Contains(t, output, "0 of 50 points")
			assert.Equal(t, 1, strings.Count(output, buildMark), output)
		})
	}
}

// A whole run would give 2ab all its points.
func TestRunOfSelectedTestsRecordsNoPointsThatItHasNotSettled(t *testing.T) {
	c := tinyWorkspace(t, 2)
	c.project()
	c.prepend(c.table[0].Functions[0], "a++")
	assert.Contains(t, logged(t, c.open(c.dir), "TestFirst", c.table[1]), "another stage is at fault: make project2ab")
	assert.Equal(t, 100, c.status()["2ab"].Points)
	assert.Equal(t, report.EditedSince, c.status()["2ab"].Note)
}

func TestRunOfSelectedTestsBlamesAnEarlierStageThatHasFailed(t *testing.T) {
	c := tinyWorkspace(t, 2)
	c.prepend(c.table[0].Functions[0], "a++")
	logged(t, c.open(c.dir), "", c.table[0])
	assert.Contains(t, logged(t, c.open(c.dir), "TestFirst", c.table[1]), "The bug is in your stage 2aa")
}

func TestFirstFailureIsShownBeforeTheSecondBuild(t *testing.T) {
	c := withSecondStageWrong(t, `panic("the first failure")`)
	parts := strings.Split(logged(t, c.open(c.dir), "", c.table[1]), buildMark)
	require.Len(t, parts, 3, "two builds")
	assert.Contains(t, parts[1], "panic: the first failure")
}

func TestSelectedTestCompilesNoHarnessThatItDoesNotUse(t *testing.T) {
	l := enterWorkspace(t)
	output := logged(t, l.tree(), "TestLeaseEndsBeforeSplitIsSent", l.stage("3bb"))
	assert.Contains(t, output, "/storetest ")
	assert.NotContains(t, output, "/kv/sim ")
	assert.NotContains(t, output, "/storemodel ")

	// This test uses only the simulated disk, whose package also simulates a whole store.
	output = logged(t, l.tree(), "TestAppendedEntriesCanBeRead", l.stage("2ba"))
	assert.Contains(t, output, "/raftlog ")
	assert.NotContains(t, output, "/raftstore/store ")
}

func TestCompareShowsBothVersionsAndChangesNothing(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], "mine()")
	before := c.read("kv/calc/add.go")
	var text strings.Builder
	require.NoError(t, compare(&text, c.open(c.dir), c.table[0]))
	assert.Regexp(t, `(?s)Add: yours.*mine\(\).*Add: the reference's.*func Add.*Negate: the same`, text.String())
	assert.Equal(t, before, c.read("kv/calc/add.go"))
}
