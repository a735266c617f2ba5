package main

import (
	"bytes"
	"encoding/json"
	"os"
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
	file := filepath.Join(here.Root, "labs/mutants/9a.toml")
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(sumMutants), 0o644))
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
	var doc struct {
		Good    bool
		Results []struct{ Name, Status, Test string }
	}
	data, err := os.ReadFile(out)
	require.NoError(t, err, "JSON %s", data)
	require.NoError(t, json.Unmarshal(data, &doc), "JSON %s", data)
	assert.False(t, doc.Good, "JSON %s", data)
	require.Len(t, doc.Results, 2, "JSON %s", data)
	assert.Equal(t, "TestTwo", doc.Results[0].Test, "JSON %s", data)

	run.only = "no_such"
	_, err = run.all([]course.Stage{sumStage})
	assert.ErrorContains(t, err, "no_such")
}
