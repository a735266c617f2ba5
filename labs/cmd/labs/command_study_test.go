package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCrashedStudyQuotesTheCauseFromItsLog(t *testing.T) {
	for _, cause := range []string{
		"panic: runtime error: index out of range [3] with length 3",
		"fatal error: stack overflow",
		"out of memory: more than 2048 MiB",
	} {
		log := filepath.Join(t.TempDir(), "study.log")
		require.NoError(t, os.WriteFile(log, []byte("a print\n"+cause+"\n\ngoroutine 1 [running]:\n"), 0o644))
		assert.Equal(t, "The code crashed. Search bin/study.log for this line:\n  "+cause, describeCrash(log))
	}
}

func TestStudyDoesNotClaimToMeasureEachStageOfTheStudent(t *testing.T) {
	l := studentWithFiles(t)
	l.write("4b")
	l.declare("kv/txn/get.go", "// My version.")
	var out strings.Builder
	require.NoError(t, sayWhoseCode(&out, l.tree()))
	assert.Contains(t, out.String(), "build uses your code for 4b.")
	assert.NotContains(t, out.String(), "measures")
}
