package main

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// The handout has one hint, whose three tiers are the words "because", "think" and "write". The
// test asks for the first two tiers and checks that showHint remembers which ones have been seen.
func TestHintShowsOneTierAtATime(t *testing.T) {
	stage := course.Stages()[0]
	here := &workspace.Tree{Root: t.TempDir()}
	handout := fmt.Sprintf(
		"# %s\n\n## Hints\n\n### Hint %s.1: Why?\n<details><summary>Nudge</summary>because</details>\n"+
			"<details><summary>Idea</summary>think</details>\n<details><summary>Approach</summary>write</details>\n",
		stage.Title,
		stage.ID)
	require.NoError(t, (overlay.Files{stage.Handout: []byte(handout)}).WriteTo(here.Root))
	show := func(word string, tier int) string {
		t.Helper()
		var out bytes.Buffer
		require.NoError(t, showHint(&out, here, word, tier))
		return out.String()
	}

	const noTier = 0
	hintID := stage.ID + ".1"
	assert.Contains(t, show(stage.ID, noTier), hintID+"   ○○○  Why?")
	got := show(hintID, noTier)
	assert.Contains(t, got, "because")
	assert.NotContains(t, got, "think")
	assert.Contains(t, got, "The idea: make hint STAGE="+hintID+" TIER=2")

	got = show(hintID, 2)
	assert.Contains(t, got, "think")
	assert.NotContains(t, got, "because")

	got = show(hintID, noTier)
	assert.Contains(t, got, "because", "without a tier, what was seen is shown; it is\n%s", got)
	assert.Contains(t, got, "think", "without a tier, what was seen is shown; it is\n%s", got)
	assert.NotContains(t, got, "write", "without a tier, what was seen is shown; it is\n%s", got)
	assert.Contains(t, show(stage.ID, noTier), "●●○")

	for word, want := range map[string]string{
		stage.ID + ".9": "has no hint",
		"9z":            "there is no stage",
		"1":             "several stages",
	} {
		assert.ErrorContains(t, showHint(&bytes.Buffer{}, here, word, noTier), want, "hint %s", word)
	}
	assert.Error(t, showHint(&bytes.Buffer{}, here, hintID, 4), "--tier 4: no error")
}

func TestWalkthroughIsListedAndShownOnlyOnRequest(t *testing.T) {
	stage, _ := course.ByID("2ab")
	here := &workspace.Tree{Root: t.TempDir()}
	require.NoError(t, overlay.Files{
		stage.Handout: []byte("## Hints\n### Hint 2ab.1: Why?\n<details><summary>Nudge</summary>a</details>\n" +
			"<details><summary>Idea</summary>b</details>\n"),
		stage.Walkthroughs(): []byte("## `raft.sendAppend`\n\nRead the term first.\n"),
	}.WriteTo(here.Root))

	var out bytes.Buffer
	require.NoError(t, showHint(&out, here, "2ab", 0))
	assert.Contains(t, out.String(), "make hint STAGE=2ab.raft.sendAppend")
	assert.NotContains(t, out.String(), "Read the term")

	for _, word := range []string{"2ab.raft.sendAppend", "2ab.sendAppend"} {
		out.Reset()
		require.NoError(t, showHint(&out, here, word, 0))
		assert.Contains(t, out.String(), "Read the term first.", word)
	}
	assert.ErrorContains(t, showHint(&out, here, "2ab.1", 3), "lists the walkthroughs")
}
