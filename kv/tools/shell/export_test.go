// Tests of the commands that stream pairs or use files.

package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/kv/txn"
)

// withPairs returns a cluster with n pairs.
func withPairs(n int) *memoryCluster {
	m := newMemoryCluster()
	for i := range n {
		m.pairs[fmt.Sprintf("k%05d", i)] = "v"
	}
	return m
}

// runArgs runs a command line whose output goes to a program.
func runArgs(t *testing.T, m *memoryCluster, input string, args ...string) (string, error) {
	var out, errs bytes.Buffer
	s := m.shell(&out, &errs, textOutput)
	s.opts.In = strings.NewReader(input)
	err := s.RunArgs(t.Context(), args)
	return out.String(), err
}

func TestScanStopsOnlyOnATerminal(t *testing.T) {
	m := withPairs(250)
	out, err := runArgs(t, m, "", "scan")
	require.NoError(t, err)
	assert.Equal(t, 250, strings.Count(out, "\n"))

	for line, want := range map[string]string{
		"scan":           "(100 pairs; this command shows more)\nscan k00099\\x00\n",
		"scan --limit 0": "(250 pairs)\n",
		"scan k00150":    "(100 pairs)\n",
	} {
		var out bytes.Buffer
		s := m.shell(&out, &out, textOutput)
		s.opts.Terminal = true
		require.NoError(t, s.RunLine(t.Context(), line))
		assert.True(t, strings.HasSuffix(out.String(), want), "%s: %s", line, &out)
	}
}

func TestMoreIsTrueOnlyIfThereIsMore(t *testing.T) {
	for limit, more := range map[int]bool{0: false, 1: true, 2: false, 3: false} {
		var out bytes.Buffer
		s := withPairs(2).shell(&out, &out, jsonOutput)
		require.NoError(t, s.RunLine(t.Context(), fmt.Sprint("scan --limit ", limit)))
		assert.Contains(t, out.String(), fmt.Sprintf(`],"more":%t}`, more), "limit %d", limit)
	}
}

// pacedKV yields one pair after each of its pauses.
type pacedKV struct {
	KV
	pauses []time.Duration
}

func (p pacedKV) All(ctx context.Context, _ client.ScanOptions) iter.Seq2[client.Pair, error] {
	return func(yield func(client.Pair, error) bool) {
		for _, pause := range p.pauses {
			select {
			case <-ctx.Done():
				yield(client.Pair{}, ctx.Err())
				return
			case <-time.After(pause):
			}
			if !yield(client.Pair{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), flushBytes)}, nil) {
				return
			}
		}
	}
}

// slowWriter takes an hour per write, like a pager that waits for its user.
type slowWriter struct{}

func (slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Hour)
	return len(p), nil
}

func TestTimeoutAppliesToEachWaitOfAScan(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		scan := func(pauses ...time.Duration) error {
			kv := func(string) KV { return pacedKV{pauses: pauses} }
			return New(Options{KV: kv, Out: slowWriter{}, Timeout: time.Minute}).RunLine(t.Context(), "scan")
		}
		assert.NoError(t, scan(59*time.Second, 59*time.Second, 59*time.Second))
		assert.ErrorIs(t, scan(time.Second, 61*time.Second), context.DeadlineExceeded)
	})
}

func TestExportAndImportKeepTheTimeToLive(t *testing.T) {
	from, to := newMemoryCluster(), newMemoryCluster()
	runLines(t, from, "put a 1 --ttl 60", `put \xff ""`)
	lines, err := runArgs(t, from, "", "export")
	require.NoError(t, err)
	assert.Equal(t, `{"key":"a","value":"1","ttl":60}`+"\n"+`{"key_base64":"/w==","value":""}`+"\n", lines)
	_, err = runArgs(t, to, lines, "import", "-")
	require.NoError(t, err)
	assert.Equal(t, from.pairs, to.pairs)
	assert.Equal(t, from.ttls, to.ttls)
}

func TestImportAcceptsFilesAsEditorsSaveThem(t *testing.T) {
	const a, b = `{"key":"a","value":"\ud83d\ude00\ufffd\\ud800"}`, `{ "value": "2", "key": "b", "ttl": null }`
	for _, file := range []string{
		a + "\n" + b, "\ufeff" + a + "\r\n" + b + "\r\n", a + "\r" + b + "\r", "\n" + a + " \n \n\n\ufeff" + b + "\n\n",
	} {
		m := newMemoryCluster()
		_, err := runArgs(t, m, file, "import", "-")
		require.NoError(t, err, "%q", file)
		assert.Equal(t, map[string]string{"a": "😀\ufffd" + `\ud800`, "b": "2"}, m.pairs, "%q", file)
	}
}

func TestImportAcceptsATimeToLiveAsOtherToolsWriteIt(t *testing.T) {
	for _, ttl := range []string{`60`, `60.0`, `"60"`} {
		m := newMemoryCluster()
		_, err := runArgs(t, m, `{"key":"a","value":"","ttl":`+ttl+`}`, "import", "-")
		require.NoError(t, err)
		assert.Equal(t, time.Minute, m.ttls["a"], ttl)
	}
}

func TestImportReadsASurrogatePairAsOneCharacter(t *testing.T) {
	p, err := parsePair([]byte(`{"key":"\uD83D\ude00","value":"\\ud83d\ufffd"}`))
	require.NoError(t, err)
	assert.Equal(t, client.Pair{Key: []byte("😀"), Value: []byte(`\ud83d` + "\ufffd")}, p)
}

func TestImportStopsAtABadLineAndSaysWhatItWrote(t *testing.T) {
	longKey := strings.Repeat("k", txn.MaxKeySize+1)
	for line, want := range map[string]string{
		`{"key":"b"}`:                                   `exactly one of "value"`,
		`{"key":"b","value":null}`:                      `exactly one of "value"`,
		`{"key":"b","key_base64":"Yg==","value":""}`:    `exactly one of "key"`,
		`{"key":"b","value":2}`:                         "must be a string",
		`{"key":"b","value":"2","value":"3"}`:           "appears twice",
		`{"key":"b","value":"2","tll":5}`:               `unknown field "tll": use "key", "value" and "ttl"`,
		`{"Key":"b","LockIndex":0,"Value":"Mg=="}`:      `"value_base64" for base64`,
		`{"key":"b","value":"2","ttl":-1}`:              "number of seconds",
		`{"key":"b","value":"\udcff"}`:                  "half of a character",
		`{"key":"b","value":"\\\ud83d\u0041"}`:          `\ud83d is half`,
		`{"key":"b","value_base64":"*"}`:                "illegal base64",
		`{"key":"","value":"2"}`:                        "the key is empty",
		`{"key":"b","value":"2"}{"key":"c","value":""}`: "text follows",
		`{"key":"b","val`:                               "the file was cut off",
		"{\"key\":\"caf\xe9\",\"value\":\"\"}":          "isn't UTF-8",
		"b,2":                                           "isn't a JSON object",
		`{"value":"","key":"` + longKey + `"}`:          "the maximum is 8192",
	} {
		m := newMemoryCluster()
		_, err := runArgs(t, m, `{"key":"a","value":"1"}`+"\r\n\r\n"+line+"\n"+`{"key":"z","value":""}`, "import", "-")
		assert.ErrorContains(t, err, want)
		assert.ErrorContains(t, err, "input line 3: ")
		assert.ErrorContains(t, err, "written: the 1 pair before that line")
		assert.Equal(t, map[string]string{"a": "1"}, m.pairs, want)
	}
}

// The test follows the advice in each refusal, until the file is accepted.
func TestRefusalOfAnImportLeadsToTheRightPairs(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		prerequisite.Missing(t, "needs jq: install the jq package")
	}
	const consulA, consulB = `{"key":"a","flags":0,"value":"UG9ydG8="}`, `{"key":"b","flags":0,"value":""}`
	const etcdA, etcdB = `{"key":"YQ==","mod_revision":2,"value":"UG9ydG8="}`, `{"key":"Yg==","mod_revision":3}`
	const a, b = `{"key":"a","value":"Porto"}`, `{"key":"b","value":""}`
	for _, file := range []string{
		"[\n\t" + consulA + ",\n\t" + consulB + "\n]\n", consulA + "\n" + consulB,
		`{"header":{"revision":3},"kvs":[` + etcdA + "," + etcdB + `],"count":2}`, etcdA + "\n" + etcdB,
		"[" + a + "," + b + "]", `{"pairs":[` + a + "," + b + `],"more":false}`,
		strings.NewReplacer("{", "{\r\n  ", ",", ",\r\n  ").Replace(a + "\r\n" + b),
	} {
		m := newMemoryCluster()
		_, err := runArgs(t, m, file, "import", "-")
		for repairs := 0; err != nil && repairs < 2; repairs++ {
			advice := regexp.MustCompile(`jq -c '(.*)'`).FindStringSubmatch(err.Error())
			require.NotNil(t, advice, err)
			jq := exec.CommandContext(t.Context(), "jq", "-c", advice[1])
			jq.Stdin = strings.NewReader(file)
			converted, jqErr := jq.Output()
			require.NoError(t, jqErr)
			file = string(converted)
			_, err = runArgs(t, m, file, "import", "-")
		}
		require.NoError(t, err)
		assert.Equal(t, map[string]string{"a": "Porto", "b": ""}, m.pairs, file)
	}
}

func TestEmptyExportNamesTheOtherAPI(t *testing.T) {
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	run := func(script string) string {
		out.Reset()
		require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(script)))
		return out.String()
	}
	run("put raw 1\nbegin\nput txn 1\ncommit")
	assert.Contains(t, run("export --prefix txn"), "there are transactional pairs")
	assert.Contains(t, run("begin\nexport --prefix raw\ncommit"), "there are raw pairs")
	assert.Empty(t, run("export --prefix neither"))
}

// byteCounter counts the bytes in a client's responses.
type byteCounter struct{ atomic.Int64 }

func (*byteCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*byteCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*byteCounter) HandleConn(context.Context, stats.ConnStats)                       {}
func (c *byteCounter) HandleRPC(_ context.Context, event stats.RPCStats) {
	if response, ok := event.(*stats.InPayload); ok {
		c.Add(int64(response.Length))
	}
}

func TestScanWithALimitFetchesOnlyOneMorePair(t *testing.T) {
	const valueBytes = 10_000
	var received byteCounter
	s := shellOn(t, startNode(t), new(bytes.Buffer), grpc.WithStatsHandler(&received))
	var puts string
	for i := range 20 {
		puts += fmt.Sprintln("put", i, strings.Repeat("v", valueBytes))
	}
	require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(puts+"begin\n"+puts+"commit")))
	for _, script := range []string{"scan --limit 1", "rscan --limit 1", "begin\nscan --limit 1\nrollback"} {
		received.Store(0)
		require.NoError(t, s.RunPipe(t.Context(), strings.NewReader(script)))
		assert.EqualValues(t, 2, received.Load()/valueBytes, script)
	}
}

func TestFailedWriteOfAnImportNamesItsLines(t *testing.T) {
	m := newMemoryCluster()
	m.failed = errors.New("no leader")
	_, err := runArgs(t, m, "\n"+strings.Repeat(`{"key":"a","value":"1"}`+"\n", 3), "import", "-")
	assert.ErrorContains(t, err, "written: 0 pairs before line 2, and perhaps some from that line to line 4")
}

func TestFailedImportRollsItsTransactionBack(t *testing.T) {
	t.Chdir(t.TempDir())
	file := `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2","ttl":5}`
	require.NoError(t, os.WriteFile("pairs", []byte(file), 0o600))
	var out bytes.Buffer
	s := newTransactionShells(t, &out, "one")["one"]
	require.NoError(t, s.RunLine(t.Context(), "begin"))
	assert.ErrorContains(t, s.RunLine(t.Context(), "import pairs"), "input line 2")
	assert.ErrorIs(t, s.RunLine(t.Context(), "put c 3"), errAfterFailure)
	assert.ErrorContains(t, s.RunLine(t.Context(), "commit"), "can't commit")
}

func TestInputInUTF16IsNamed(t *testing.T) {
	for _, input := range []string{"\xff\xfep\x00", "\xfe\xff\x00p", "p\x00u\x00t\x00", "\x00{\x00}"} {
		var out bytes.Buffer
		s := newMemoryCluster().shell(&out, &out, textOutput)
		assert.ErrorContains(t, s.RunPipe(t.Context(), strings.NewReader(input)), "UTF-16")
		_, err := runArgs(t, newMemoryCluster(), input, "import", "-")
		assert.ErrorContains(t, err, "UTF-16")
	}
}

func TestFailedExportKeepsTheEarlierFile(t *testing.T) {
	t.Chdir(t.TempDir())
	m := withPairs(1)
	require.Equal(t, "exported 1 raw pair\n", runLines(t, m, "export --file pairs"))
	require.NoError(t, os.Symlink("pairs", "latest"))
	require.NoError(t, os.Symlink("missing", "dangling"))
	m.failed = errors.New("no leader")
	for _, path := range []string{"pairs", "latest", "dangling"} {
		assert.Contains(t, runLines(t, m, "export --file "+path), "the export is incomplete")
	}
	files, _ := filepath.Glob("*")
	assert.Equal(t, []string{"dangling", "latest", "pairs"}, files)
	text, err := os.ReadFile("pairs")
	require.NoError(t, err)
	assert.Contains(t, string(text), "k00000")
}

func TestSessionWithoutFilesTouchesNone(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("in", []byte(`{"key":"a","value":"1"}`), 0o600))
	var out bytes.Buffer
	s := withPairs(1).shell(&out, &out, textOutput)
	s.opts.Files = false
	for _, line := range []string{
		"put a --file in", "put a --file -", "import in", "import -", "get k00000 --file out", "export --file out",
	} {
		assert.ErrorContains(t, s.RunLine(t.Context(), line), "no access to files", line)
	}
	assert.NoFileExists(t, "out")
}

func TestEndlessFileIsRefusedAsAValue(t *testing.T) {
	assert.Contains(t, runLines(t, newMemoryCluster(), "put a --file /dev/zero"), "larger than 6 MiB")
}

func TestWaitForStandardInputCanBeInterrupted(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, args := range [][]string{{"put", "a", "--file", "-"}, {"import", "-"}} {
		s := newMemoryCluster().shell(new(bytes.Buffer), new(bytes.Buffer), textOutput)
		s.opts.In = silent
		assert.ErrorIs(t, s.RunArgs(ctx, args), context.Canceled)
	}
}
