package markdown

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/screen"
)

func plain(page string, columns int) string {
	return Format(page, Options{Columns: columns, Dir: "labs/handouts"})
}

func TestDiagramIsNeverWrapped(t *testing.T) {
	const diagram = "leader ─── a long message ───► follower"
	assert.Equal(t, "  "+diagram+"\n", plain("```\n"+diagram+"\n```", 20))
	assert.Equal(t, "  //  "+diagram+"\n", plain("```go\n//\t"+diagram+"\n```", 20))
}

func TestCommandStaysWhole(t *testing.T) {
	assert.Equal(t, "  echo a long line | less\n", plain("```sh\necho a long line | less\n```", 20))
	assert.Equal(t, "Now run\n`make read STAGE=1a`.\n", plain("Now run `make read STAGE=1a`.", 21))
}

func TestItemContinuesBelowItsText(t *testing.T) {
	assert.Equal(t, "9. one two\n   three\n10. four\n    - five\n", plain("9. one two three\n10. four\n    - five", 12))
}

func TestLinkShowsOnlyATargetThatTheReaderCanOpen(t *testing.T) {
	for link, want := range map[string]string{
		"[tasks](#tasks)":                     "tasks",
		"[Petrov](prerequisites.md#papers)":   "Petrov (labs/handouts/prerequisites.md)",
		"[the guide](../../doc/README.md)":    "the guide (doc/README.md)",
		"[Raft](https://example.com/raft#s5)": "Raft (https://example.com/raft#s5)",
	} {
		assert.Equal(t, want+"\n", plain(link, 80))
	}
}

func TestHTMLLeavesOnlyItsText(t *testing.T) {
	const page = "<!-- a stamp -->\n<a id=\"x\"></a>\n\n<details><summary>Answers</summary>\n\nNo.\n\n</details>\n"
	assert.Equal(t, "Answers\n\nNo.\n", plain(page, 80))
}

func TestTableWrapsItsCells(t *testing.T) {
	const page = "| call | needs |\n|---|---|\n| Write | a batch within the limits of the engine |"
	want := "call   needs\n─────  ──────────────────\nWrite  a batch within the\n       limits of the\n       engine\n"
	assert.Equal(t, want, plain(page, 25))
}

func TestTableWithLongWordsBecomesAList(t *testing.T) {
	const page = "| write | test |\n|---|---|\n| stageRangeDelete | TestDeleteRange |"
	assert.Equal(t, "- write: stageRangeDelete\n  test: TestDeleteRange\n", plain(page, 25))
}

func TestGoCommentsAreFilledAnew(t *testing.T) {
	const code = `// A log has entries that follow each other
// without gaps.
//
//	L1. committed never falls during a term.
//
//   - an item that is too wide for one
//     line
type log struct {
	last uint64 // the index of the last entry
	term uint64 // short
}`
	const want = `  // A log has entries that follow
  // each other without gaps.
  //
  //  L1. committed never falls
  //      during a term.
  //
  //   - an item that is too wide for
  //     one line
  type log struct {
      // the index of the last entry
      last uint64
      term uint64 // short
  }
`
	assert.Equal(t, want, plain("```go\n"+code+"\n```", 37))
}

func TestStyleContinuesAfterCode(t *testing.T) {
	got := Format("**a `b` c**", Options{Columns: 80, Colour: true})
	assert.Equal(t, "\x1b[1ma \x1b[35mb\x1b[0m\x1b[1m c\x1b[0m\n", got)
}

// The test for make read covers the handouts and the provided code pages.
func TestWalkthroughsAndToursFitTheTerminal(t *testing.T) {
	for _, pattern := range []string{"labs/walkthroughs/*.md", "doc/architecture/life-of-a-*.md"} {
		files, err := filepath.Glob("../../../" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, file := range files {
			page, err := os.ReadFile(file)
			require.NoError(t, err)
			for line := range strings.Lines(plain(string(page), screen.DefaultColumns)) {
				assert.LessOrEqual(t, screen.Width(line), screen.DefaultColumns, "%s: %s", file, line)
			}
		}
	}
}
