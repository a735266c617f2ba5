package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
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
	clone, err := workspace.Find(".")
	require.NoError(t, err)
	reference, err := clone.Reference()
	require.NoError(t, err)
	files, err := workspace.Files(reference, course.Stages(), workspace.Setup{From: "6b"})
	require.NoError(t, err)
	const fileOf4b = "kv/txn/get.go"
	mine := overlay.Files{fileOf4b: append(files[fileOf4b], "\n// My version.\n"...)}
	dir := t.TempDir()
	require.NoError(t, mine.Over(files).WriteTo(dir))
	here, err := workspace.Find(dir)
	require.NoError(t, err)

	var out strings.Builder
	require.NoError(t, sayWhoseCode(&out, here))
	assert.Contains(t, out.String(), "build uses your code for 4b.")
	assert.NotContains(t, out.String(), "measures")
}
