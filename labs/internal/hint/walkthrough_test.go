package hint

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
)

var twoFunctions = course.Stage{ID: "9a", Functions: []course.Function{{Name: "Open"}, {Name: "log.push"}}}

func TestWalkthroughBelongsToTheFunctionInItsHeading(t *testing.T) {
	all, err := ParseWalkthroughs(twoFunctions, "# Walkthroughs of 9a\n\n## `log.push`\n\nAppend.\n\nReturn.\n")
	require.NoError(t, err)
	require.Len(t, all, 1)
	assert.Equal(t, "9a.log.push", all[0].ID())
	assert.Equal(t, "Append.\n\nReturn.", all[0].Text)
}

func TestMalformedWalkthroughsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"## `Close`\nx\n":              "Close is not an entry point of stage 9a",
		"## `Open`\nx\n## `Open`\ny\n": "Open has two walkthroughs",
		"## `Open`\n\n":                "the walkthrough for Open is empty",
	} {
		_, err := ParseWalkthroughs(twoFunctions, text)
		assert.ErrorContains(t, err, want)
	}
}

func TestPlainLinesWrapProseAndKeepCode(t *testing.T) {
	w := Walkthrough{Text: "Read the `term`\nof it first.\n\n1. Send one message\n   now.\n2. Wait.\n\n" +
		"    next = last + 1 // code"}
	want := "Read the term of\nit first.\n\n1. Send one\n   message now.\n2. Wait.\n\n    next = last + 1 // code"
	assert.Equal(t, want, strings.Join(w.PlainLines(16), "\n"))
}
