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
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
		`{"key":"b","value":"2","tll":5}`:               `unknown field "tll"`,
		`{"key":"b","value":"2","ttl":-1}`:              "number of seconds",
		`{"key":"b","value":"\udcff"}`:                  "half of a character",
		`{"key":"b","value":"\\\ud83d\u0041"}`:          `\ud83d is half`,
		`{"key":"b","value_base64":"*"}`:                "illegal base64",
		`{"key":"","value":"2"}`:                        "the key is empty",
		`{"key":"b","value":"2"}{"key":"c","value":""}`: "text follows",
		`{"key":"b","val`:                               "unexpected EOF",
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
