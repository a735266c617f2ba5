// Follows the guide's example of a student's own optimization in a new workspace:
//
//	make stress NAME=study

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fileOrDiff matches a file name in a page, or a block that edits the most recently named file.
var fileOrDiff = regexp.MustCompile("(?s)`([\\w/]+\\.go)`|```diff\n(.*?)```")

// applyDiff edits a file. The lines that the diff keeps or removes must occur exactly once.
func applyDiff(t *testing.T, file, diff string) {
	var before, after string
	for line := range strings.Lines(diff) {
		if line[0] != '+' {
			before += line[1:]
		}
		if line[0] != '-' {
			after += line[1:]
		}
	}
	text := readFile(t, file)
	require.Equal(t, 1, strings.Count(text, before), "%s must have:\n%s", file, before)
	writeFile(t, ".", file, strings.Replace(text, before, after, 1))
}

func TestOwnOptimizationOfTheGuideSavesMessages(t *testing.T) {
	page := readFile(t, "../../../doc/optimizations/your-own.md")
	enterStudyWorkspace(t)
	var file string
	for _, match := range fileOrDiff.FindAllStringSubmatch(page, -1) {
		if match[1] != "" {
			file = match[1]
		} else {
			applyDiff(t, file, match[2])
		}
	}

	simulated := studyFigures(t, "thrifty")
	assert.InDelta(t, 0.5, simulated[figure{"thrifty", "messages/op", "factor"}], 0.05)
	assert.NotEmpty(t, studyFigures(t, "ladder", "--network", "200us", "--with", "thrifty"))

	// Real counts include heartbeats, whose share depends on the machine's speed, so the test only
	// requires that real stores accept the switch and the delays and serve requests.
	measured := studyFigures(t, "thrifty", "--real", "--network", "20ms", "--disk", "10ms", "--runs", "1")
	assert.Positive(t, measured[figure{"thrifty", "messages/op", "real factor"}])
}
