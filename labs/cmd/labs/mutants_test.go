package main

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/mutant"
)

// sumMutants defines two mutants of sumRight from run_test.go. A graded test kills the first. The
// second computes the same sum, so it survives.
const sumMutants = `
[[mutant]]
name = "forgets_all"
bug = "always 0"
consequence = "money is lost"
  [[mutant.edit]]
  file = "sum/sum.go"
  old = "return s"
  new = "return 0"

[[mutant]]
name = "from_the_end"
bug = "none that a test could see"
consequence = "none"
  [[mutant.edit]]
  file = "sum/sum.go"
  old = "s += x"
  new = "s = x + s"
`

func TestMutantsCommandStoresKillers(t *testing.T) {
	here := sumTree(t, sumRight)
	writeFile(t, here.Root, "labs/mutants/9a.toml", sumMutants)
	var progress bytes.Buffer
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetErr(&progress)
	run := corpusRun{cmd: cmd, root: here.Root, kind: mutant.Mutants, jobs: 2, killers: readKillers(here.Root)}
	results, err := run.all([]course.Stage{sumStage})
	require.NoError(t, err)
	assert.False(t, mutant.Good(results))
	assert.Equal(t, "1 of 2 mutants killed, 1 survived", mutant.Score(results))
	assert.Contains(t, progress.String(), "forgets_all: killed TestTwo")
	run.killers.write(here.Root)
	assert.Equal(t, "TestTwo", readKillers(here.Root).of(results[0].Entry))

	out := filepath.Join(t.TempDir(), "mutants.json")
	require.NoError(t, writeCorpusJSON(out, mutant.Mutants, results))
	assert.Contains(t, readFile(t, out), `"test": "TestTwo"`)

	run.only = "no_such"
	_, err = run.all([]course.Stage{sumStage})
	assert.ErrorContains(t, err, "no_such")
}
