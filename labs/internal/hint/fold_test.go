package hint

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFoldHidesAnswersAndHints(t *testing.T) {
	folded, err := Fold("1a", `# 1a

<details><summary>Answers</summary>

1. The last put.

</details>

## Hints

### Hint 1a.1: Where does it end?

<details><summary>Nudge</summary>
first
</details>
<details><summary>Idea</summary>
second
</details>
<details><summary>Approach</summary>
third
</details>

## Questions

1. Why?
`)
	require.NoError(t, err)
	assert.Equal(t,
		"# 1a\n\n*Answers: `make read STAGE=1a ANSWERS=1`*\n\n## Hints\n\n- `make hint STAGE=1a.1`: "+
			"Where does it end?\n\n"+
			"## Questions\n\n1. Why?\n", folded)
}

func TestFoldedCommonBugsAreAHint(t *testing.T) {
	const handout = "## Common bugs\n\n<details><summary>If it fails</summary>\n\n| a | b |\n\n</details>\n"
	folded, err := Fold("2ab", handout)
	require.NoError(t, err)
	assert.Equal(t, "## Common bugs\n\nIf it fails: `make hint STAGE=2ab.bugs`\n", folded)
	assert.Equal(t, "| a | b |", CommonBugs(handout))
}
