// Tests of transactions in one or two shells, against a real standalone store.

package shell

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/kv/client"
	"tinykv/kv/node"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

var (
	clocks = regexp.MustCompile(`\d\d:\d\d:\d\d\.\d{3}(\+\d+)?`) // such as 15:04:05.123+2
	spaces = regexp.MustCompile(` +`)
)

// withoutTimes replaces each timestamp in a session with "TIME". It also collapses each run of
// spaces into one, because column alignment depends on the width of the timestamps.
func withoutTimes(session string) string {
	return spaces.ReplaceAllString(clocks.ReplaceAllString(session, "TIME"), " ")
}

// newTransactionShells starts one store in this process and returns a shell for each prompt. Each
// shell has its own client, and they all write to out.
func newTransactionShells(t *testing.T, out *bytes.Buffer, prompts ...string) map[string]*Shell {
	t.Helper()
	n := startNode(t)
	shells := map[string]*Shell{}
	for _, prompt := range prompts {
		shells[prompt] = shellOn(t, n, out)
	}
	return shells
}

func startNode(t *testing.T) *node.Node {
	t.Helper()
	const anyPort = "127.0.0.1:0"
	n, err := node.Start(t.Context(), node.Config{
		DataDir:       filepath.Join(t.TempDir(), "data"),
		Addr:          anyPort,
		StatusAddr:    anyPort,
		SchedulerAddr: anyPort,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Close(t.Context()) })
	return n
}

// shellOn returns a shell with its own client.
func shellOn(t *testing.T, n *node.Node, out *bytes.Buffer, dial ...grpc.DialOption) *Shell {
	t.Helper()
	c, err := client.New(client.Options{Scheduler: []string{n.SchedulerAddr()}, Connections: 1, DialOptions: dial})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return New(Options{
		KV:           func(cf string) KV { return c.Raw().CF(cf) },
		Transactions: c,
		Out:          out,
		Err:          out,
		Files:        true,
	})
}

// typeIn runs a line as if typed at a prompt and appends what the terminal shows.
func typeIn(t *testing.T, s *Shell, out *bytes.Buffer, prompt, line string) {
	t.Helper()
	out.WriteString(prompt + "> " + line + "\n")
	if err := s.RunLine(t.Context(), line); err != nil {
		out.WriteString("error: " + err.Error() + "\n")
	}
}

// The guide shows sessions in two shells, with the prompts "one> " and "two> ". The test types the
// commands from those sessions and expects the output shown in the guide.
func TestSessionsOfTheGuide(t *testing.T) {
	page, err := os.ReadFile("../../../doc/architecture/life-of-a-transaction.md")
	require.NoError(t, err)
	var want string
	for _, rest := range strings.Split(string(page), "```console\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		want += block
	}
	require.NotEmpty(t, want)
	var out bytes.Buffer
	shells := newTransactionShells(t, &out, "one", "two")
	for line := range strings.Lines(want) {
		prompt, typed, ok := strings.Cut(strings.TrimSpace(line), "> ")
		if s := shells[prompt]; ok && s != nil {
			typeIn(t, s, &out, prompt, typed)
		}
	}
	assert.Equal(t, withoutTimes(want), withoutTimes(out.String()))
}

func TestCommandsNeedOrRefuseATransaction(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	for line, want := range map[string]string{
		"commit":   "type begin first",
		"rollback": "type begin first",
		"lock a":   "type begin first",
	} {
		assert.ErrorContains(t, s.RunLine(t.Context(), line), want, line)
	}
	require.NoError(t, s.RunLine(t.Context(), "begin"))
	for line, want := range map[string]string{
		"begin":                    "is still open",
		"commit --die-after lunch": "use prewrite or primary",
		"cas a 1 2":                "raw pairs",
		"batch-put a 1":            "raw pairs",
		"put a 1 --ttl 5":          "don't support --ttl",
	} {
		assert.ErrorContains(t, s.RunLine(t.Context(), line), want, line)
	}
	require.NoError(t, s.RunLine(t.Context(), "rollback"))
}

func TestTransactionAndRawPairsAreSeparate(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	for _, line := range []string{
		"put a raw", "begin", "put a 1", "put b 2", "delete b", "scan", "commit", "get a", "mvcc none",
	} {
		typeIn(t, s, &out, "one", line)
	}
	assert.Contains(t, out.String(), "> scan\na  1\n(1 pair)\n")
	assert.Contains(t, out.String(), "> get a\nraw\n")
	assert.Contains(t, out.String(), "> mvcc none\n(no versions)\n")
}

func TestMissOnATerminalNamesTheOtherAPI(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	script := "put raw 1\nbegin\nput txn 1\nput gone 1\ncommit\nbegin\ndelete gone\ncommit\n" +
		"get txn\nget gone\nbegin\nget raw\nget gone\ncommit"
	require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(script)))
	assert.NotContains(t, out.String(), "exists")

	s.opts.Terminal = true
	require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(script)))
	assert.Contains(t, out.String(), "txn exists as a transactional key")
	assert.Contains(t, out.String(), "raw exists as a raw key")
	assert.NotContains(t, out.String(), "gone exists")
}

func TestTimestampsInJSONAreStrings(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	s.opts.JSON = true
	script := `begin; put a "b c"; commit; begin; put a \xff; commit --die-after prewrite; mvcc a`
	require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(strings.ReplaceAll(script, "; ", "\n"))))
	assert.NotRegexp(t, `_ts":\d`, out.String())
	assert.Regexp(t, `"value_base64":"/w==","start_ts":"\d+","primary":"a".*"value":"b c"`, out.String())
}

func TestEndOfASessionReleasesItsLocks(t *testing.T) {
	var out bytes.Buffer
	shells := newTransactionShells(t, &out, "one", "two")
	require.ErrorIs(t, shells["one"].RunPipe(t.Context(), strings.NewReader("begin\nlock a\n")), errUnfinished)
	require.NoError(t, shells["two"].RunLine(t.Context(), "begin"))
	require.NoError(t, shells["two"].RunLine(t.Context(), "lock a"))
	shells["two"].rollback()
}

func TestInputThatEndsInsideATransactionFails(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	pipe := func(script string) error { return s.RunPipe(t.Context(), strings.NewReader(script)) }
	assert.ErrorIs(t, pipe("begin\nput a 1\n"), errUnfinished, "a pipe")
	assert.ErrorIs(t, pipe("begin\nput a 1\nquit\ncommit\n"), errUnfinished, "a pipe that quits")
	assert.ErrorIs(t, s.RunArgs(t.Context(), []string{"begin"}), errUnfinished, "the command line")

	require.NoError(t, pipe("begin\nscan\nrollback\n"))
	assert.Contains(t, out.String(), "(0 pairs)")
}

// putInTransaction writes the key a in a transaction, and returns the error of its commit.
func putInTransaction(t *testing.T, s *Shell) error {
	for _, line := range []string{"begin", "put a 1"} {
		require.NoError(t, s.RunLine(t.Context(), line))
	}
	return s.RunLine(t.Context(), "commit")
}

func TestLinesOfALostTransactionDoNotRun(t *testing.T) {
	for end, want := range map[string]string{"rollback": "OK", "commit": "can't commit"} {
		m := newMemoryCluster()
		var out bytes.Buffer
		s := m.shell(&out, &out, textOutput)
		s.Resume(State{InTransaction: true, CF: "lock"})
		for _, line := range []string{"put a 1", end, "put b 2"} {
			typeIn(t, s, &out, "one", line)
		}
		assert.Regexp(t, end+"\n.*"+want, out.String())
		assert.Equal(t, map[string]string{"b": "2"}, m.pairs)
		assert.Equal(t, []string{"lock"}, m.cfs)
	}
}

// The lines are pasted at a prompt, so nobody has read the error when the delete runs.
func TestLinesAfterAFailedLockDoNotChangeRawPairs(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	tooLong := strings.Repeat("k", txn.MaxKeySize+1)
	for _, end := range []string{"commit", "rollback", "begin; commit"} {
		out.Reset()
		for line := range strings.SplitSeq("put a 1; begin; lock "+tooLong+"; delete a; "+end+"; get a", "; ") {
			typeIn(t, s, &out, "one", line)
		}
		assert.Contains(t, out.String(), "> delete a\nerror: "+errAfterFailure.Error(), end)
		assert.Contains(t, out.String(), "> get a\n1\n", end)
	}
}

func TestLinesAfterAMistypedBeginDoNotChangeRawPairs(t *testing.T) {
	for _, begin := range []string{"begin transaction", "BEGIN;", "begn"} {
		var out bytes.Buffer
		s := newMemoryCluster().shell(&out, &out, textOutput)
		require.Error(t, s.RunTyped(t.Context(), t.Context(), begin))
		assert.ErrorIs(t, s.RunTyped(t.Context(), t.Context(), "delete a"), errAfterFailure, begin)
	}
}

func TestTransactionWithALineAboveTheLimitDoesNotCommit(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	require.NoError(t, s.RunLine(t.Context(), "begin"))
	s.RejectLine(ErrLongLine)
	assert.ErrorContains(t, s.RunLine(t.Context(), "commit"), "has failed")
}

func TestAfterAFailedBeginOnlyCommandsOnKeysAreRefused(t *testing.T) {
	m := newMemoryCluster()
	var out bytes.Buffer
	s := m.shell(&out, &out, textOutput)
	m.failed = errors.New("no scheduler")
	require.Error(t, s.RunLine(t.Context(), "begin"))
	m.failed = nil
	assert.ErrorIs(t, s.RunLine(t.Context(), "put a 1"), errAfterFailure)
	assert.NoError(t, s.RunLine(t.Context(), "stores"), "the user may have to repair the cluster")
}

func TestConflictNamesTheHolderOfTheLock(t *testing.T) {
	var out bytes.Buffer
	shells := newTransactionShells(t, &out, "older", "younger")
	for _, line := range []string{"begin", "lock a"} {
		require.NoError(t, shells["older"].RunLine(t.Context(), line))
	}
	defer shells["older"].rollback()
	err := putInTransaction(t, shells["younger"])
	assert.ErrorContains(t, err, "transaction "+mvcc.DescribeTS(shells["older"].txn.StartTS())+" has locked a")
}

func TestLockOfAKeyThatChangedAfterItWasReadIsAConflict(t *testing.T) {
	var out bytes.Buffer
	shells := newTransactionShells(t, &out, "reader", "writer")
	for _, line := range []string{"begin", "get a"} {
		require.NoError(t, shells["reader"].RunLine(t.Context(), line))
	}
	require.NoError(t, putInTransaction(t, shells["writer"]))
	assert.ErrorContains(t, shells["reader"].RunLine(t.Context(), "lock a"), "a may have changed since it was read")
}

func TestUndeterminedCommitIsNotExplainedAsAFailure(t *testing.T) {
	assert.ErrorIs(t, explain(errors.Join(client.ErrUndetermined, &txn.KeyIsLockedError{})), client.ErrUndetermined)
}

// Each script contains one mistake. Its transaction must not write anything to any key space, and
// the next transaction must commit.
func TestFailureInAPipeSkipsTheRestOfItsTransaction(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	tooLong := strings.Repeat("k", txn.MaxKeySize+1)
	for name, script := range map[string]string{
		"wrong arguments":     "begin; put a 1; put b 1 50; put c 1; commit",
		"an open quote":       `begin; put a 1; put b "1; put c 1; commit`,
		"a failed lock":       "begin; put a 1; lock " + tooLong + "; put c 1; commit",
		"a second begin":      "begin; put a 1; begin; put c 1; commit",
		"a failed begin":      "begin now; put a 1; commit",
		"a misspelt begin":    "begn; put a 1; commit",
		"a begin in capitals": "BEGIN; put a; put c 1; COMMIT",
		"a no-break space":    "\u00a0begin; put a 1; commit",
		"a byte-order mark":   "# a second file follows; \ufeffbegin; put a; put c 1; commit",
		"almost a commit":     "begin; put a 1; comment x; put c 1; commit",
		"a failed commit":     "begin; put a 1; commit --die-after lunch",
		"up to the rollback":  "begin; put a; put c 1; rollback",
	} {
		out.Reset()
		script += "; begin; put next 1; commit; scan; begin; scan; delete next; commit"
		err := s.RunPipe(t.Context(), strings.NewReader(strings.ReplaceAll(script, "; ", "\n")))
		assert.ErrorContains(t, err, "a command failed: 1 of", name)
		assert.Contains(t, out.String(), "the transaction was rolled back", name)
		assert.Contains(t, withoutTimes(out.String()), "(0 pairs)\ntransaction TIME\nnext 1\n(1 pair)\n", name)
	}
}

func TestScriptMayBeginWithAByteOrderMark(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	require.NoError(t, s.RunPipe(t.Context(), strings.NewReader("\ufeffbegin\r\nput a 1\r\ncommit\r\nscan\r\n")))
	assert.Contains(t, out.String(), "(0 pairs)", "the raw pairs")
}

func TestFailedChangeOfColumnFamilyEndsAPipe(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	err := s.RunPipe(t.Context(), strings.NewReader("cf lokc\nput a 1\n"))
	assert.ErrorContains(t, err, "stopped at line 1")
}

func TestQuitEndsAPipeThatSkipsATransaction(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	err := s.RunPipe(t.Context(), strings.NewReader("begin\nput a\nquit\ncommit\nput b 1\n"))
	assert.ErrorContains(t, err, "1 of 3 lines")
}

func TestFailedQuitDoesNotEndTheSkipping(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	err := s.RunPipe(t.Context(), strings.NewReader("begin\nput a\nquit now\nput b 1\ncommit\nscan\n"))
	assert.ErrorContains(t, err, "2 of 6 lines")
	assert.Contains(t, out.String(), "(0 pairs)")
}
