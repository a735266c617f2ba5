// The course as a user sees it: in a workspace, on a pseudo-terminal with 80 columns and 24 rows.

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/given"
	"tinykv/labs/internal/markdown"
	"tinykv/labs/internal/translation"
)

// window runs commands in a workspace, each on a new terminal.
type window struct{ *student }

func TestTerminal(t *testing.T) {
	w := window{studentWithFiles(t)}
	require.Contains(t, w.run(t, "make labs && echo built"), "built")

	t.Run("handouts fit, with their diagrams unchanged", w.testHandouts)
	t.Run("chapters fit, with their diagrams unchanged", w.testChapters)
	t.Run("pages of provided code fit, with their diagrams unchanged", w.testGivenCode)
	t.Run("less shows text and colours with any settings", w.testLess)
	t.Run("a failure is on the screen when the prompt returns", w.testFailure)
	t.Run("the first commands are on the screen after make", func(t *testing.T) {
		assert.Contains(t, lastScreen(w.run(t, "make")), "Start here")
	})
}

// lessPrompt is part of the last line that less displays.
const lessPrompt = "q to quit"

// run returns what a shell command line prints on a terminal. The command starts with no locale or
// pager settings. If less waits for a key, run quits it.
func (w window) run(t *testing.T, line string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute) // the first build may be slow
	defer cancel()
	const unset = "unset LANG LC_ALL LC_MESSAGES LC_CTYPE PAGER LESS LESSCHARSET NO_COLOR MAKEFLAGS MAKELEVEL STAGE; "
	cmd := exec.CommandContext(ctx, "sh", "-c", unset+line)
	cmd.Dir = w.dir
	cmd.Env = append(os.Environ(), "TERM=xterm", "LESSHISTFILE=-")
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Cols: screen.DefaultColumns, Rows: screen.DefaultRows})
	if err != nil {
		prerequisite.Missing(t, "needs a terminal: %v", err)
	}
	defer terminal.Close()

	var shown strings.Builder
	input := bufio.NewReader(terminal)
	for {
		c, err := input.ReadByte()
		if err != nil { // the last process closed the terminal
			break
		}
		shown.WriteByte(c)
		if strings.HasSuffix(shown.String(), lessPrompt) {
			_, err := io.WriteString(terminal, "q")
			require.NoError(t, err)
		}
	}
	_ = cmd.Wait() // callers check the output
	require.NoError(t, ctx.Err(), shown.String())
	return strings.ReplaceAll(shown.String(), "\r\n", "\n")
}

var (
	// erased matches a status line, up to the sequence that erases it.
	erased = regexp.MustCompile(`(?m)^.*\r\x1b\[2K`)
	// commandToCopy matches a line that contains only a command.
	commandToCopy = regexp.MustCompile(`^ *(make|go) [^ ]+( [^ ]*[=/-][^ ]*)+$`)
	// fenced matches a code block and captures its language and text.
	fenced = regexp.MustCompile("(?ms)^```([^\n]*)\n(.*?)^```$")
	// commentDiagram matches an indented line in a Go comment and captures its text.
	commentDiagram = regexp.MustCompile(`(?m)^\t*//\t(.*)$`)
	// invariantText matches the lines of a numbered invariant, which is indented but is prose.
	invariantText = regexp.MustCompile(`(?m)^\t*//\t[A-Z]\d+\. .*(\n\t*//\t  .*)*`)
)

// visible returns the text that output leaves on a terminal.
func visible(output string) string { return screen.Plain(erased.ReplaceAllString(output, "")) }

// lastScreen returns the rows of output that remain on the screen above the prompt.
func lastScreen(output string) string {
	var rows []string
	for line := range strings.Lines(visible(output)) {
		rows = append(rows, line)
		for range (screen.Width(line) - 1) / screen.DefaultColumns {
			rows = append(rows, "") // the terminal wrapped the line
		}
	}
	return strings.Join(rows[max(len(rows)-(screen.DefaultRows-1), 0):], "")
}

func assertFits(t *testing.T, what, shown string) {
	t.Helper()
	for line := range strings.SplitSeq(shown, "\n") {
		if !commandToCopy.MatchString(line) {
			assert.LessOrEqual(t, screen.Width(line), screen.DefaultColumns, "%s is too wide:\n%s", what, line)
		}
	}
}

// read returns what make read shows. It tells make that the tools are already built.
func (w window) read(t *testing.T, settings, arguments string) string {
	t.Helper()
	return visible(w.run(t, settings+" PAGER=cat make --old-file=labs read "+arguments))
}

func (w window) testHandouts(t *testing.T) {
	for _, s := range course.Stages() {
		for locale, file := range map[string]string{"C": s.Handout, "zh_CN.UTF-8": translation.Path(s.Handout, "zh")} {
			if _, err := os.Stat(filepath.Join("../../..", file)); err != nil {
				file = s.Handout // a new stage may lack a translation
			}
			w.assertShows(t, file, w.read(t, "LANG="+locale, "ANSWERS=1 STAGE="+s.ID))
			assertFits(t, file, w.read(t, "LANG="+locale, "STAGE="+s.ID))
		}
	}
}

func (w window) testChapters(t *testing.T) {
	for _, c := range course.Chapters() {
		for locale, file := range map[string]string{"C": c.Page, "zh_CN.UTF-8": translation.Path(c.Page, "zh")} {
			shown := w.read(t, "LANG="+locale, "STAGE="+c.ID)
			w.assertShows(t, file, shown)
			assert.NotContains(t, shown, ".svg", "%s doesn't tell its scenes", file)
			if file != c.Page && scenePicture.Match(w.reference[file]) {
				assert.Regexp(t, `骤。\s+1\. .*\p{Han}`, shown, "%s tells its scenes in English", file)
			}
		}
	}
}

// assertShows checks what make read showed for a file.
func (w window) assertShows(t *testing.T, file, shown string) {
	t.Helper()
	page := string(w.reference[file])
	assertFits(t, file, shown)
	assert.Contains(t, shown, regexp.MustCompile(`(?m)^## .*\n`).FindString(page), "the language of %s", file)
	assert.NotRegexp(t, `\.md#|\*\*|</`, shown, "%s shows markup", file)
	for _, block := range fenced.FindAllStringSubmatch(page, -1) {
		if block[1] == "" {
			indented := regexp.MustCompile(`(?m)^.`).ReplaceAllString(block[2], "  $0")
			assert.True(t, strings.Contains(shown, indented), "%s has lost this diagram:\n%s", file, block[2])
		}
	}
}

// Each run of make read analyses the whole course, so this test formats the pages itself. For one
// page, it checks that make read shows the same text.
func (w window) testGivenCode(t *testing.T) {
	code, err := given.Load(w.reference, course.Stages())
	require.NoError(t, err)
	for _, s := range course.Stages() {
		page, err := code.Page(s)
		require.NoError(t, err)
		options := markdown.Options{Columns: screen.DefaultColumns, Colour: true, Dir: handoutDir}
		shown := visible(markdown.Format(page.Markdown(nil), options))
		if s.ID == "2ba" {
			require.Equal(t, shown, w.read(t, "", "STAGE=2ba.code"))
		}
		require.Contains(t, shown, s.ID+". The provided code")
		assertFits(t, s.GivenCode(), shown)
		text := invariantText.ReplaceAllString(page.Markdown(nil), "")
		for _, line := range commentDiagram.FindAllStringSubmatch(text, -1) {
			assert.True(t, strings.Contains(shown, "//  "+line[1]+"\n"), "%s has lost %q", s.GivenCode(), line[1])
		}
	}
}

func (w window) testLess(t *testing.T) {
	if _, err := exec.LookPath("less"); err != nil {
		prerequisite.Missing(t, "needs less: install the package less")
	}
	for settings, title := range map[string]string{
		"LANG=zh_CN.UTF-8":        "存储引擎", // whether or not this locale is installed
		"LANG=zh_XX.UTF-8":        "存储引擎", // no machine has this locale
		"":                        "The engine",
		"LANG=C.UTF-8 PAGER=less": "The engine",
		"LESS='-i -Psq to quit'":  "The engine",
	} {
		shown := w.run(t, settings+" make read STAGE=1a")
		assert.Contains(t, shown, lessPrompt, settings)
		assert.Contains(t, shown, title, settings)
		assert.Contains(t, shown, "Snapshot() ─► Get", settings)
		assert.NotContains(t, shown, "ESC", settings) // this is how less shows a colour without -R
	}
}

func (w window) testFailure(t *testing.T) {
	l := *w.student
	l.t = t
	l.write("2ab", l.mistake("2ab", "previous_term_is_not_checked")...)
	for command, want := range map[string]string{
		"make project2ab": `(?s)INV-2ab.*expected:.*got:.*again:.*of 100 points`,
		"make project2ab RUN=TestReplicationUnderFaults": `(?s)fails: log-matching.*got:.*replay:.*points`,
	} {
		output := w.run(t, command)
		assertFits(t, command, visible(output))
		assert.Regexp(t, want, lastScreen(output), command)
		assert.NotRegexp(t, "a grader (won't|restores)", visible(output), "the student has changed only exercises")
	}
}
