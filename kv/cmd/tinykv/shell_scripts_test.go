// Tests of what scripts rely on in "tinykv shell": exact bytes, exit statuses, hints and recipes.

//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/tools/shell"
)

// scripter runs commands in an empty directory, with tinykv in the PATH and a standalone store in
// TINYKV_SCHEDULER.
type scripter struct {
	t         *testing.T
	dir       string
	scheduler string
	raw       client.Raw
}

func newScripter(t *testing.T) scripter {
	t.Parallel() // it mostly waits
	s := scripter{t: t, dir: t.TempDir()}
	_, s.scheduler = serveStandalone(t, program, filepath.Join(t.TempDir(), "data"), "pebble")
	s.raw = connect(t, s.scheduler)
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(s.dir, "tinykv")))
	return s
}

// outcome is what a command printed, and its exit status.
type outcome struct {
	out, err string
	status   int
}

func (s scripter) run(input, name string, args ...string) outcome {
	s.t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(step(s.t), name, args...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), asProgram+"=1", schedulerVariable+"="+s.scheduler,
		"PATH="+s.dir+":"+os.Getenv("PATH"))
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		require.ErrorAs(s.t, err, new(*exec.ExitError))
	}
	return outcome{out.String(), errs.String(), cmd.ProcessState.ExitCode()}
}

func (s scripter) sh(script string) outcome { return s.run("", "sh", "-ec", script) }

// shell runs "tinykv shell" with the given standard input and arguments.
func (s scripter) shell(input string, args ...string) outcome {
	return s.run(input, filepath.Join(s.dir, "tinykv"), append([]string{"shell"}, args...)...)
}

// recipes returns each "sh" block in the shell's page, and the "text" block with its output.
func recipes(t *testing.T) (scripts, outputs []string) {
	needs(t, "jq")
	page, err := os.ReadFile("../../../doc/operations/shell.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```\n\n```text\n(.*?)```")
	for _, match := range blocks.FindAllStringSubmatch(string(page), -1) {
		scripts, outputs = append(scripts, match[1]), append(outputs, match[2])
	}
	require.NotEmpty(t, scripts)
	require.Len(t, scripts, strings.Count(string(page), "```sh\n"))
	return scripts, outputs
}

func needs(t *testing.T, program string) {
	if _, err := exec.LookPath(program); err != nil {
		prerequisite.Missing(t, "needs %s: install the %[1]s package", program)
	}
}

func TestRecipesOfTheShellsPage(t *testing.T) {
	scripts, outputs := recipes(t)
	for _, systemShell := range []string{"bash", "dash", "zsh"} {
		t.Run(systemShell, func(t *testing.T) {
			needs(t, systemShell)
			s := newScripter(t)
			for i, script := range scripts {
				assert.Equal(t, outcome{out: outputs[i]}, s.run("", systemShell, "-ec", script), script)
			}
		})
	}
}

func TestRenameRecipeStopsAtAKeyThatIsNotUTF8(t *testing.T) {
	scripts, _ := recipes(t)
	rename := scripts[slices.IndexFunc(scripts, func(s string) bool { return strings.Contains(s, "delete-range") })]
	s := newScripter(t)
	require.NoError(t, s.raw.Put(step(t), []byte("user:\x00\x80"), []byte("kept")))
	assert.NotZero(t, s.run("", "sh", "-c", rename).status)
	assert.Equal(t, "kept", s.takeStored()["user:\x00\x80"])
}

func TestNegativeAnswerHasAStatusOfItsOwn(t *testing.T) {
	s := newScripter(t)
	require.NoError(t, s.raw.Put(step(t), []byte("lock"), []byte("mine")))
	for line, want := range map[string]outcome{
		"get none":                {err: "(not found)\n", status: negativeStatus},
		"get none --file -":       {err: "(not found)\n", status: negativeStatus},
		"ttl none":                {err: "(not found)\n", status: negativeStatus},
		"--json get none":         {out: `{"found":false}` + "\n", status: negativeStatus},
		"batch-get lock none":     {out: "lock  mine\nnone  (not found)\n", status: negativeStatus},
		"cas lock --absent yours": {out: "not swapped, value: mine\n", status: negativeStatus},
		"cas lock mine mine":      {out: "swapped, previous value: mine\n"},
	} {
		assert.Equal(t, want, s.shell("", strings.Fields(line)...), line)
	}
	assert.Equal(t, 1, s.shell("", "get").status)
}

func TestOtherNamesForStandardOutputGetOnlyTheData(t *testing.T) {
	s := newScripter(t)
	require.NoError(t, s.raw.Put(step(t), []byte("a"), []byte("1")))
	got := s.sh(`tinykv shell export --file /dev/stdout > out
		tinykv shell export --file /dev/fd/1 >> out
		tinykv shell get a --file /dev/stdout | cat out -`)
	assert.Equal(t, outcome{out: strings.Repeat(`{"key":"a","value":"1"}`+"\n", 2) + "1"}, got)
}

// The export can't finish, because the only store is paused.
func TestSignalRemovesAnUnfinishedExport(t *testing.T) {
	t.Parallel() // it mostly waits
	ready, err := run(t, program, "scheduler", "--data-dir", t.TempDir(), "--addr", anyPort).AwaitReady(step(t))
	require.NoError(t, err)
	store := run(t, program, "serve", "--data-dir", t.TempDir(), "--scheduler", ready["scheduler"],
		"--addr", anyPort, "--status-addr", anyPort)
	_, err = store.AwaitReady(step(t))
	require.NoError(t, err)
	require.NoError(t, store.Pause())
	for _, ending := range append(endingSignals(), os.Interrupt) {
		dir := t.TempDir()
		hasFile := func() bool {
			entries, err := os.ReadDir(dir)
			return err == nil && len(entries) > 0
		}
		export := run(t, program, "shell", "--scheduler", ready["scheduler"], "--timeout", "1h",
			"export", "--file", filepath.Join(dir, "pairs"))
		require.Eventually(t, hasFile, stepTimeout, 10*time.Millisecond)
		export.Signal(ending)
		assert.Equal(t, 1, awaitExit(t, export), ending)
		assert.False(t, hasFile(), ending)
	}
}

func TestScriptDoesNotReadItsOwnLinesAsAValue(t *testing.T) {
	got := newScripter(t).shell("put a --file /dev/stdin\n")
	assert.Contains(t, got.err, "standard input holds the commands")
}

func TestTimeoutOfZeroIsRefused(t *testing.T) {
	assertRefused(t, "use a positive duration", "shell", "--timeout", "0", "help")
}

// The hints are pasted into sh without TINYKV_SCHEDULER, so each must name the cluster itself.
func TestHintsOfAScanWorkInTheSystemShell(t *testing.T) {
	s := newScripter(t)
	keys := []string{"--a b", "--it's $HOME", `--z\x41`, "--z\xff\n", "-a", "-b"}
	var want []string
	for _, key := range append([]string{"z"}, keys...) {
		require.NoError(t, s.raw.Put(step(t), []byte(key), nil))
	}
	for _, key := range keys {
		want = append(want, shell.Quote([]byte(key))+"\n")
	}
	next := fmt.Sprintf("tinykv shell --scheduler %s scan --prefix=- --keys --limit 1", s.scheduler)
	s.scheduler = ""
	var got []string
	for next != "" && len(got) <= len(want) {
		page := s.sh(next)
		require.Zero(t, page.status, page.err)
		got = append(got, page.out)
		_, next, _ = strings.Cut(page.err, "\n")
	}
	assert.Equal(t, want, got)
}

func TestStandaloneStoreOfPlayIgnoresTheSchedulerVariable(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play", "--stores", "1")
	c.Env = append(c.Env, schedulerVariable+"=127.0.0.1:1")
	c.Stdin = strings.NewReader("put a 1\n")
	require.NoError(t, c.Run(), c.err.String())
}

func TestEachSchedulerFlagFollowsTheVariable(t *testing.T) {
	t.Setenv(schedulerVariable, "a:1, b:2\r\n")
	commands := 0
	for _, cmd := range newRootCommand().Commands() {
		if cmd.Flags().Lookup(schedulerFlag) == nil || cmd.Name() == "serve" { // which has a test of its own
			continue
		}
		commands++
		require.NoError(t, checkCommandLine(cmd, nil))
		assert.Equal(t, "[a:1,b:2]", cmd.Flag(schedulerFlag).Value.String(), cmd.Name())
		require.NoError(t, cmd.Flags().Set(schedulerFlag, "c:3")) // as a configuration file does
		require.NoError(t, checkCommandLine(cmd, nil))
		assert.Equal(t, "[c:3]", cmd.Flag(schedulerFlag).Value.String(), cmd.Name())
	}
	assert.GreaterOrEqual(t, commands, 4)
}

func TestErrorNamesTheSchedulerVariable(t *testing.T) {
	s := newScripter(t)
	s.scheduler = "127.0.0.1:1"
	assert.Contains(t, s.shell("", "--timeout", "100ms", "get", "a").err, schedulerVariable)
}

func TestWaitForTheReaderOfAPipeEnds(t *testing.T) {
	got := newScripter(t).sh("tinykv shell put a 1; mkfifo unread; tinykv shell --timeout 2s get a --file unread")
	assert.Equal(t, 1, got.status, got.err)
}

func TestListInAFlagMayHaveAnySeparator(t *testing.T) {
	for _, args := range [][]string{
		{"--with=a,b"}, {"--with= a , b "}, {"--with=a b"}, {"--with=a\r\nb\r\n"}, {"--with=a;b"}, {"--with=a，b"},
		{"--with=a", "--with=b"},
	} {
		play, _, err := newRootCommand().Find([]string{"play"})
		require.NoError(t, err)
		require.NoError(t, play.ParseFlags(args))
		assert.Equal(t, "[a,b]", play.Flag("with").Value.String(), "%q", args)
	}
}
