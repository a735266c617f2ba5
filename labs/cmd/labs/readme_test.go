// Checks that the failure report on the front page is real.

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The README may wrap lines differently, and it marks omissions with "…".
func TestReadmeShowsARealReport(t *testing.T) {
	readme := readFile(t, "../../../README.md")
	block := regexp.MustCompile("(?s)```text\n(.*RUN=(\\w+))\n```").FindStringSubmatch(readme)
	require.NotNil(t, block)
	shown, test := block[1], block[2]

	l := enterWorkspace(t)
	l.write("2ab", l.mistake("2ab", "earlier_terms_are_counted")...)
	_, printed := runIn(t, l.tree(), runFlags{run: test}, l.stage("2ab"))

	pattern := regexp.QuoteMeta(strings.Join(strings.Fields(shown), " "))
	pattern = strings.ReplaceAll(pattern, "…", ".*")
	assert.Regexp(t, pattern, strings.Join(strings.Fields(printed), " "))
}
