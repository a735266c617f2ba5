package main

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

func TestHintShowsOneTierAtATime(t *testing.T) {
	stage := course.Stages()[0]
	root := t.TempDir()
	handout := fmt.Sprintf(
		"# %s\n\n## Hints\n\n### Hint %s.1: Why?\n<details><summary>Nudge</summary>because</details>\n"+
			"<details><summary>Idea</summary>think</details>\n<details><summary>Way</summary>write</details>\n",
		stage.Title,
		stage.ID)
	require.NoError(t, (overlay.Files{stage.Handout: []byte(handout)}).WriteTo(root))
	show := func(word string, tier int) string {
		t.Helper()
		var out bytes.Buffer
		require.NoError(t, showHint(&out, root, word, tier))
		return out.String()
	}
	one := stage.ID + ".1"
	assert.Contains(t, show(stage.ID, 0), one+"   ○○○  Why?")
	got := show(one, 0)
	assert.Contains(t, got, "because")
	assert.NotContains(t, got, "think")
	assert.Contains(t, got, "The idea: make hint STAGE="+one+" TIER=2")
	got = show(one, 2)
	assert.Contains(t, got, "think")
	assert.NotContains(t, got, "because")
	got = show(one, 0)
	assert.Contains(t, got, "because", "without a tier, what was seen is shown; it is\n%s", got)
	assert.Contains(t, got, "think", "without a tier, what was seen is shown; it is\n%s", got)
	assert.NotContains(t, got, "write", "without a tier, what was seen is shown; it is\n%s", got)
	assert.Contains(t, show(stage.ID, 0), "●●○")
	for word, want := range map[string]string{
		stage.ID + ".9": "has no hint",
		"9z":            "there is no stage",
		"1":             "several stages",
	} {
		assert.ErrorContains(t, showHint(&bytes.Buffer{}, root, word, 0), want, "hint %s", word)
	}
	assert.Error(t, showHint(&bytes.Buffer{}, root, one, 4), "--tier 4: no error")
}
