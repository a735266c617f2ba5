package hint_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/hint"
)

// handout has two hints. It also has text that looks like a hint, a heading or the end of a tier
// but is in another section or a code block.
const handout = `# The engine

## Tasks
<details><summary>Nudge</summary> not a hint, it is in another section </details>

## Hints

Try for ten minutes first.

### Hint 1a.1: Why do I read an old value?

<details><summary>Nudge</summary>

Which snapshot?

</details>
<details><summary>Idea</summary>One per request.</details>
<details><summary>Approach</summary>

` + "```go\n## Hints\n// </details>\nsnap := e.Snapshot()\n```" + `
</details>

### Hint 1a.2: Why does it hang?

<details><summary>Nudge</summary>a</details>
<details><summary>Idea</summary>b</details>

## Questions

### Not a hint
`

func TestParse(t *testing.T) {
	hints, err := hint.Parse("1a", handout)
	require.NoError(t, err)
	require.Len(t, hints, 2)
	require.Equal(t, "1a.1", hints[0].ID())
	require.Equal(t, "Why do I read an old value?", hints[0].Question)
	require.Equal(t, "1a.2", hints[1].ID())
	want := []string{
		"Which snapshot?",
		"One per request.",
		"```go\n## Hints\n// </details>\nsnap := e.Snapshot()\n```",
	}
	assert.Equal(t, want, hints[0].Tiers)
}

func TestHandoutWithoutHints(t *testing.T) {
	hints, err := hint.Parse("1a", "# The engine\n")
	require.NoError(t, err)
	assert.Empty(t, hints)
}

// Each case replaces c.old with c.new in the valid handout. The error must contain c.want.
func TestParseErrorsSayWhatIsWrong(t *testing.T) {
	for name, c := range map[string]struct{ old, new, want string }{
		"gap in numbers": {"Hint 1a.2", "Hint 1a.3", "line 27"},
		"other stage":    {"Hint 1a.1", "Hint 1b.1", "line 10"},
		"no question":    {"1a.1: Why do I read an old value?", "1a.1:", "line 10"},
		"wrong tier":     {"<summary>Idea", "<summary>Thought", `"Thought": the tiers are Nudge, Idea, Approach`},
		"missing tier":   {"<details><summary>Idea</summary>b</details>\n", "", "hint 1a.2 does not have the tiers"},
		"tier not closed": {"One per request.</details>", "One per request.",
			"Approach begins before the previous tier is closed"},
		"empty tier":      {"One per request.", "", "the Idea of hint 1a.1 is empty"},
		"fence left open": {"Snapshot()\n```", "Snapshot()\n", "a code block is not closed"},
	} {
		_, err := hint.Parse("1a", strings.Replace(handout, c.old, c.new, 1))
		assert.ErrorContains(t, err, c.want, name)
	}
}

func TestSeenTiersAreStored(t *testing.T) {
	root := t.TempDir()
	seen, err := hint.ReadSeen(root)
	require.NoError(t, err)
	require.Empty(t, seen)
	for _, tier := range []int{1, 2, 1} {
		require.NoError(t, seen.Show(root, "1a.1", tier))
	}
	seen, err = hint.ReadSeen(root)
	require.NoError(t, err)
	assert.Equal(t, 2, seen["1a.1"]) // the highest tier, not the last one

	require.NoError(t, os.WriteFile(filepath.Join(root, hint.SeenFile), []byte("{"), 0o644))
	_, err = hint.ReadSeen(root)
	assert.ErrorContains(t, err, "remove "+hint.SeenFile)
}
