// Commands and their output, with an in-memory cluster.

package shell

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/screen"
	"tinykv/kv/client"
	"tinykv/kv/region"
	scheduler "tinykv/scheduler/client"
)

// memoryCluster fakes everything the shell talks to: KV, Transactions, Cluster, Regions and
// FailPoints. It keeps pairs in a map and describes a fixed cluster with one store and two regions.
// More of its methods are in regions_test.go.
type memoryCluster struct {
	health scheduler.Health
	pairs  map[string]string
	ttls   map[string]time.Duration
	failed error    // if set, most methods return this error
	cfs    []string // the column family in each call to Options.KV
	api    scheduler.API

	commands  []string // the region commands received
	splitKeys [][]byte // the keys from the last split
}

func newMemoryCluster() *memoryCluster {
	return &memoryCluster{pairs: map[string]string{}, ttls: map[string]time.Duration{}, api: scheduler.RawAPI}
}

func (m *memoryCluster) API(context.Context) (scheduler.API, error) { return m.api, nil }

// Values for the asJSON argument to memoryCluster.shell.
const textOutput, jsonOutput = false, true

// shell returns a shell on m that writes results to out and errors to errs.
func (m *memoryCluster) shell(out, errs *bytes.Buffer, asJSON bool) *Shell {
	kv := func(cf string) KV {
		m.cfs = append(m.cfs, cf)
		return m
	}
	return New(Options{
		KV:           kv,
		Transactions: m,
		Cluster:      m,
		Regions:      m,
		FailPoints:   m,
		Out:          out,
		Err:          errs,
		JSON:         asJSON,
		Files:        true,
	})
}

func (m *memoryCluster) Begin(context.Context) (*client.Txn, error) {
	return nil, cmp.Or(m.failed, errors.New("the fake has no transactions"))
}

func (m *memoryCluster) Records(context.Context, []byte) (client.KeyRecords, error) {
	return client.KeyRecords{}, m.failed
}

func (m *memoryCluster) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	value, ok := m.pairs[string(key)]
	return []byte(value), ok, m.failed
}

func (m *memoryCluster) BatchGet(_ context.Context, keys [][]byte) (values [][]byte, err error) {
	for _, k := range keys {
		var value []byte
		if v, ok := m.pairs[string(k)]; ok {
			value = []byte(v)
		}
		values = append(values, value)
	}
	return values, m.failed
}

func (m *memoryCluster) PutTTL(_ context.Context, key, value []byte, ttl time.Duration) error {
	m.pairs[string(key)] = string(value)
	m.ttls[string(key)] = ttl
	return m.failed
}

func (m *memoryCluster) BatchPut(ctx context.Context, pairs []client.Pair) error {
	for _, p := range pairs {
		_ = m.PutTTL(ctx, p.Key, p.Value, p.TTL)
	}
	return m.failed
}

func (m *memoryCluster) Delete(_ context.Context, key []byte) error {
	delete(m.pairs, string(key))
	return m.failed
}

func (m *memoryCluster) BatchDelete(ctx context.Context, keys [][]byte) error {
	for _, k := range keys {
		_ = m.Delete(ctx, k)
	}
	return m.failed
}

func (m *memoryCluster) keys(r region.Range) (keys []string) {
	for k := range m.pairs {
		if r.Contains([]byte(k)) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

func (m *memoryCluster) DeleteRange(_ context.Context, r region.Range) error {
	for _, k := range m.keys(r) {
		delete(m.pairs, k)
	}
	return m.failed
}

func (m *memoryCluster) All(_ context.Context, o client.ScanOptions) iter.Seq2[client.Pair, error] {
	keys := m.keys(region.Range{Start: o.Start, End: o.End})
	if o.Reverse {
		keys = m.keys(region.Range{Start: o.End, End: o.Start})
		slices.Reverse(keys)
	}
	return func(yield func(client.Pair, error) bool) {
		if m.failed != nil {
			yield(client.Pair{}, m.failed)
			return
		}
		for _, k := range keys {
			p := client.Pair{Key: []byte(k)}
			if !o.KeyOnly {
				p.Value = []byte(m.pairs[k])
			}
			if o.TTLs {
				p.TTL = m.ttls[k]
			}
			if !yield(p, nil) {
				return
			}
		}
	}
}

func (m *memoryCluster) TTL(_ context.Context, key []byte) (time.Duration, bool, error) {
	_, ok := m.pairs[string(key)]
	return m.ttls[string(key)], ok, m.failed
}

func (m *memoryCluster) CompareAndSwap(_ context.Context, s client.Swap) (client.Swapped, error) {
	old, ok := m.pairs[string(s.Key)]
	res := client.Swapped{Existed: ok, Previous: []byte(old)}
	if s.ExpectAbsent {
		res.Succeeded = !ok
	} else {
		res.Succeeded = ok && old == string(s.Expected)
	}
	if res.Succeeded {
		m.pairs[string(s.Key)] = string(s.Value)
	}
	return res, m.failed
}

func (m *memoryCluster) Checksum(_ context.Context, r region.Range) (client.Checksum, error) {
	return client.Checksum{XOR: 0xabc, Pairs: uint64(len(m.keys(r))), Bytes: 9}, m.failed
}

func (m *memoryCluster) Members(context.Context) (scheduler.Members, error) {
	one := scheduler.Member{ID: 0xa1, Name: "pd1", URLs: []string{"http://pd:1"}}
	return scheduler.Members{ClusterID: 42, Members: []scheduler.Member{one}, Leader: one}, m.failed
}

func (m *memoryCluster) Store(context.Context, uint64) (scheduler.StoreInfo, error) {
	return scheduler.StoreInfo{
		Store: scheduler.Store{
			ID:      1,
			Address: "kv:1",
			Version: "0.1",
			Labels:  []scheduler.Label{{Key: "zone", Value: "eu"}},
		},
		Stats: scheduler.StoreStats{RegionCount: 2, UsedSize: 1536, Available: 3 << 30},
	}, m.failed
}

func (m *memoryCluster) Stores(context.Context) ([]scheduler.StoreInfo, error) {
	return []scheduler.StoreInfo{{Store: scheduler.Store{ID: 1, Address: "kv:1"}}}, m.failed
}

// DrainStore fails for store 9, which represents an unknown store.
func (m *memoryCluster) DrainStore(_ context.Context, id uint64) error {
	if id == 9 {
		return errors.New("store not found")
	}
	return m.failed
}

// RemoveStore fails for store 1, which holds the replicas.
func (m *memoryCluster) RemoveStore(_ context.Context, id uint64) error {
	if id == 1 {
		return errors.New("region 2 has a replica on it")
	}
	return m.failed
}

// regions returns regions 2 and 4, which meet at the key "m\x00". Only region 2 has a known leader.
func (m *memoryCluster) regions() []scheduler.RegionInfo {
	left := region.Region{
		ID:    2,
		Range: region.Range{End: []byte("m\x00")},
		Epoch: region.Epoch{ConfVer: 1, Version: 2},
		Peers: []region.Peer{{ID: 3, StoreID: 1}},
	}
	right := left
	right.ID = 4
	right.Range = region.Range{Start: []byte("m\x00")}
	return []scheduler.RegionInfo{{Region: left, Leader: left.Peers[0]}, {Region: right}}
}

func (m *memoryCluster) Region(_ context.Context, key []byte) (scheduler.RegionInfo, bool, error) {
	for _, info := range m.regions() {
		if info.Region.Range.Contains(key) {
			return info, true, m.failed
		}
	}
	return scheduler.RegionInfo{}, false, m.failed
}

func (m *memoryCluster) ScanRegions(context.Context, region.Range, int) ([]scheduler.RegionInfo, error) {
	return m.regions(), m.failed
}

func (m *memoryCluster) Timestamp(context.Context) (scheduler.Timestamp, error) {
	return scheduler.Timestamp{Physical: 1_700_000_000_000, Logical: 5}, m.failed
}

// runLines runs lines and returns the output.
func runLines(t *testing.T, m *memoryCluster, lines ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	s := m.shell(&out, &errs, textOutput)
	for _, line := range lines {
		if err := s.RunLine(t.Context(), line); err != nil {
			fmt.Fprintln(&out, "error:", err)
		}
	}
	return out.String()
}

// checkSession runs the lines that begin with "> " and compares the output with the lines below
// them.
func checkSession(t *testing.T, dialogue string) {
	t.Helper()
	m := newMemoryCluster()
	var out, errs bytes.Buffer
	s := m.shell(&out, &errs, textOutput)
	var got []string
	for line := range strings.Lines(strings.TrimSpace(dialogue)) {
		typed, ok := strings.CutPrefix(strings.TrimSpace(line), "> ")
		if !ok {
			continue
		}
		out.Reset()
		if err := s.RunLine(t.Context(), typed); err != nil {
			fmt.Fprintln(&out, "error:", err)
		}
		got = append(got, "> "+typed, strings.TrimRight(out.String(), "\n"))
	}

	// Compare the two dialogues line by line, ignoring indentation.
	var want []string
	for line := range strings.Lines(strings.TrimSpace(dialogue)) {
		want = append(want, strings.TrimSpace(line))
	}
	var have []string
	for line := range strings.Lines(strings.Join(got, "\n")) {
		have = append(have, strings.TrimSpace(line))
	}
	assert.Equal(t, want, have, "got\n%s\nwant\n%s", strings.Join(have, "\n"), strings.Join(want, "\n"))
}

func TestDataCommands(t *testing.T) {
	checkSession(t, `
		> put a 1
		OK
		> get a
		1
		> get nothing
		(not found)
		> put "hello world" \x00\xff
		OK
		> put empty ""
		OK
		> scan
		a              1
		empty          ""
		"hello world"  \x00\xff
		(3 pairs)
		> rscan --keys --limit 2
		"hello world"
		empty
		(2 pairs; this command shows more)
		rscan empty --keys --limit 2
		> scan --limit 1
		a  1
		(1 pair; this command shows more)
		scan a\x00 --limit 1
		> scan b f
		empty  ""
		(1 pair)
		> scan --prefix he --keys
		"hello world"
		(1 pair)
		> batch-put x 1 y 2
		OK
		> batch-get y nothing x
		y        2
		nothing  (not found)
		x        1
		> batch-delete x y
		OK
		> cas a 1 2
		swapped, previous value: 1
		> cas a 1 3
		not swapped, value: 2
		> cas new --absent mine
		swapped, previous value: (not found)
		> put mortal 1 --ttl 90
		OK
		> ttl mortal
		90 seconds
		> ttl a
		never expires
		> ttl nothing
		(not found)
		> delete a
		OK
		> delete-range "" ""
		OK
		> scan
		(0 pairs)
		> checksum
		0000000000000abc  (0 pairs, 9 bytes)
		> cf
		default
		> cf lock
		lock
	`)
}

func TestClusterCommands(t *testing.T) {
	checkSession(t, `
		> members
		NAME  ID  URLS         LEADER
		pd1   a1  http://pd:1  yes
		(cluster 42)
		> stores
		STORE  ADDRESS  STATE  REGIONS  USED     FREE     LAST HEARTBEAT  VERSION  LABELS
		1      kv:1     up     2        1.5 KiB  3.0 GiB  never           0.1      zone=eu
		> drain 3
		OK
		> drain 9
		error: store not found
		> remove-store 1
		error: region 2 has a replica on it
		> remove-store 3
		OK
	`)
	// The number encodes the timestamp that memoryCluster.Timestamp returns.
	got := runLines(t, newMemoryCluster(), "tso", "tso 445644800000000005")
	assert.Equal(t, 2, strings.Count(got, "445644800000000005"))
	assert.Contains(t, got, "logical 5")
	got = runLines(t, newMemoryCluster(), "status")
	assert.Contains(t, got, "42")
	assert.Contains(t, got, "leader pd1")
}

func TestInvalidCommandsShowUsageAndChangeNothing(t *testing.T) {
	for line, want := range map[string]string{
		"put a":                              "usage: put KEY VALUE",
		"put a 1 2":                          "usage: put KEY VALUE",
		`put a {"b": 1}`:                     "put it in single quotes",
		"get":                                "usage: get KEY",
		"put a 1 --ttl":                      "--ttl needs a value",
		"put a 1 --ttl 0":                    "at least one second",
		"put a 1 --ttl -5":                   "invalid --ttl",
		"put a 1 --ttl 5x":                   "invalid --ttl",
		"put a 1 --tll 5":                    "no flag --tll",
		"put --a 1":                          "put -- before it",
		"scan --limit -1":                    "invalid --limit",
		"scan --limit x":                     "invalid --limit",
		"scan a --prefix b":                  "--prefix or bounds",
		"scan --keys=1":                      "takes no value",
		"batch-put a 1 b":                    "a value for each key: b",
		"cas a 1":                            "cas KEY EXPECTED VALUE",
		"cas a 1 2 --absent":                 "cas KEY --absent VALUE",
		"cf nonsense":                        "use default, lock, write",
		"tso nonsense":                       "not a timestamp",
		"remove-store x":                     "not a store id",
		"help nonsense":                      "unknown command",
		"frobnicate":                         "type help for a list",
		`put "a`:                             "unclosed quote",
		"delete-range a":                     "usage: delete-range START END",
		"put a 1 --file b":                   "one value",
		"put a --file ~/b":                   "not as your home directory",
		"put a --file -":                     "standard input holds the commands",
		"import no-such-file":                "error: open no-such-file: no such file",
		"scan --prefix --keys":               "--prefix needs a value",
		"delete-range --prefix ''":           "the prefix is empty",
		"delete-range --prefix a --prefix b": "given twice",
	} {
		m := newMemoryCluster()
		got := runLines(t, m, line)
		assert.True(t, strings.HasPrefix(got, "error: "), line)
		assert.Contains(t, got, want, line)
		assert.Equal(t, 1, strings.Count(got, "\n"), line)
		assert.Empty(t, m.pairs, line)
	}
}

func TestCommandsReturnClientErrors(t *testing.T) {
	m := newMemoryCluster()
	m.failed = errors.New("store 1 is unreachable")
	args := map[string]string{ // valid arguments for each command that needs them
		"put":          "a 1",
		"get":          "a",
		"delete":       "a",
		"delete-range": "a b",
		"cas":          "a 1 2",
		"ttl":          "a",
		"batch-get":    "a",
		"batch-put":    "a 1",
		"batch-delete": "a",
		"region":       "a",
		"mvcc":         "a",
		"remove-store": "2",
		"drain":        "2",
		"undrain":      "2",
		"split":        "a",
		"transfer":     "1 2",
		"add-peer":     "1 2",
		"remove-peer":  "1 2",
		"move":         "1 2 3",
		"merge":        "1 2",
		"check":        "1",
		"log":          "1",
		"failpoint":    "1",
		"import":       "pairs",
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("pairs", []byte(`{"key":"a","value":"1"}`), 0o600))
	for _, c := range newTable(nil) {
		if slices.Contains([]string{"cf", "help", "quit", "commit", "rollback", "lock"}, c.name) {
			continue // these don't call the client, at least not outside a transaction
		}
		want := "^error: store 1 is unreachable\n$"
		if c.name == "export" || c.name == "import" {
			want = "^error: .*store 1 is unreachable" // these also say how far they got
		}
		assert.Regexp(t, want, runLines(t, m, c.name+" "+args[c.name]), c.name)
	}
}

func TestHelpCoversEveryCommandAndExamplesRun(t *testing.T) {
	all := runLines(t, newMemoryCluster(), "help all")
	for _, c := range newTable(nil) {
		if !strings.Contains(all, "\n"+c.name+" ") && !strings.HasPrefix(all, c.name+" ") {
			t.Errorf("help does not list %s", c.name)
		}
		one := runLines(t, newMemoryCluster(), "help "+c.name)
		assert.True(t, strings.HasPrefix(one, c.usage()+"\n"), "help %s", c.name)
		assert.Contains(t, one, c.short, "help %s", c.name)
		for _, example := range c.example {
			assert.False(t, strings.HasPrefix(runLines(t, newMemoryCluster(), example), "error:"),
				"the example %q", example)
		}
	}
}

func TestJSONOutput(t *testing.T) {
	m := newMemoryCluster()
	var out, errs bytes.Buffer
	s := m.shell(&out, &errs, jsonOutput)
	typed := []string{`put \xff "a b"`, `get \xff`, "get no", "scan", "regions", "ttl no", `cas \xff 1 2`, "help"}
	for _, line := range typed {
		require.NoError(t, s.RunLine(t.Context(), line))
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	want := []string{
		`{"ok":true}`, `{"found":true,"value":"a b"}`, `{"found":false}`,
		`{"pairs":[{"key_base64":"/w==","value":"a b"}],"more":false}`,
	}
	require.Len(t, lines, len(typed), out.String())
	assert.Equal(t, want, lines[:len(want)], out.String())
	for _, line := range lines {
		assert.True(t, json.Valid([]byte(line)), "no JSON: %s", line)
	}
}

func TestPipeContinuesAfterAFailedLine(t *testing.T) {
	m := newMemoryCluster()
	var out, errs bytes.Buffer
	err := m.shell(&out, &errs, textOutput).RunPipe(t.Context(),
		strings.NewReader("put a 1\n\n# comment\ngte a\r\nget a\r\nput b"))
	assert.ErrorIs(t, err, ErrFailed)
	assert.Equal(t, "OK\n1\n", out.String())
	reported := errs.String()
	assert.Contains(t, reported, "line 4: unknown command gte: did you mean get?")
	assert.Contains(t, reported, "line 6: put takes")

	// The lines after quit don't run.
	out.Reset()
	err = m.shell(&out, &errs, textOutput).RunPipe(t.Context(),
		strings.NewReader("get a\nquit\nput a 2\n"))
	require.NoError(t, err)
	assert.Equal(t, "1", m.pairs["a"])
}

func TestArgumentsAreTakenAsTheyAre(t *testing.T) {
	m := newMemoryCluster()
	for _, args := range [][]string{
		{"put", "a b", `it's "x"`}, {"put", `\x00`, `C:\temp\new`}, {"put", "--", "--k", "--"}, {"quit"}, {},
	} {
		_, err := runArgs(t, m, "", args...)
		assert.NoError(t, err, "%q", args)
	}
	assert.Equal(t, map[string]string{"a b": `it's "x"`, `\x00`: `C:\temp\new`, "--k": "--"}, m.pairs)
}

func TestEscapesOnTheCommandLineAreOnlyBytes(t *testing.T) {
	s := newMemoryCluster().shell(new(bytes.Buffer), new(bytes.Buffer), textOutput)
	s.opts.Escapes = true
	assert.ErrorContains(t, s.RunArgs(t.Context(), []string{"put", "a", `C:\temp`}), `\x5c for a backslash`)
}

func TestCommandsAndFlagsInAnyLetterCase(t *testing.T) {
	got := runLines(t, newMemoryCluster(), "SET Key Value --TTL 5", "Get Key", "CF Lock")
	assert.Equal(t, "OK\nValue\nlock\n", got)
}

func TestDeleteRangeWithAPrefix(t *testing.T) {
	m := newMemoryCluster()
	runLines(t, m, `batch-put a 1 a\xff 1 a\xff\xff 1 b 1`, `delete-range --prefix a\xff`)
	assert.Equal(t, map[string]string{"a": "1", "b": "1"}, m.pairs)
}

func TestRemedyWorksWhereItIsPrinted(t *testing.T) {
	m := newMemoryCluster()
	m.health = scheduler.Health{{Store: 1, Remedy: "run tinykv shell drain 1"}}
	assert.Contains(t, runLines(t, m, "status"), "run drain 1")

	var out bytes.Buffer
	s := m.shell(&out, &out, textOutput)
	s.opts.Invocation = []string{"my bin/tinykv", "shell", "--scheduler", "pd:1"}
	require.NoError(t, s.RunArgs(t.Context(), []string{"stores"}))
	assert.Contains(t, out.String(), "run 'my bin/tinykv' shell --scheduler pd:1 drain 1")
}

func TestValueOfAFlagMayHaveQuotesAndEscapes(t *testing.T) {
	m := newMemoryCluster()
	m.pairs = map[string]string{"a b": "1", "z": "2", "--prefix=a b": "3"}
	const want = "\"a b\"  1\n(1 pair)\n"
	assert.Equal(t, want, runLines(t, m, `scan --prefix="a b"`))
	assert.Equal(t, want, runLines(t, m, `scan --prefix=a\x20`))
	assert.Equal(t, "3\n", runLines(t, m, `get "--prefix=a b"`), "a quoted key")

	var out bytes.Buffer
	s := m.shell(&out, &out, textOutput)
	s.opts.Escapes, s.opts.Terminal = true, true
	require.NoError(t, s.RunArgs(t.Context(), []string{"scan", `--prefix=a\x20`}))
	assert.Equal(t, want, out.String(), "on the command line")
}

func TestColumnFamilyIsKeptForTheSession(t *testing.T) {
	m := newMemoryCluster()
	runLines(t, m, "get a", "cf write", "get a", "cf default", "get a")
	assert.Equal(t, []string{"", "write", "default"}, m.cfs)
}

// The command line starts a new session for each command.
func TestColumnFamilyThatWouldBeForgottenIsRejected(t *testing.T) {
	var out bytes.Buffer
	newShell := func() *Shell { return newMemoryCluster().shell(&out, &out, textOutput) }
	const want = "would use the default column family again"
	assert.ErrorContains(t, newShell().RunArgs(t.Context(), []string{"cf", "lock"}), want)
	assert.Empty(t, out.String(), "nothing is confirmed")
}

func TestCommandTimeout(t *testing.T) {
	var out bytes.Buffer
	hangs := &hanging{}
	s := New(Options{KV: func(string) KV { return hangs }, Out: &out, Timeout: 10 * time.Millisecond})
	assert.ErrorIs(t, s.RunLine(t.Context(), "get a"), context.DeadlineExceeded)
}

func TestInterruptedChangeToAStoreMayTakeEffect(t *testing.T) {
	const warning = "may still take effect"
	m := newMemoryCluster()
	m.failed = errors.New("no response")
	s := m.shell(new(bytes.Buffer), new(bytes.Buffer), textOutput)
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, line := range []string{"drain 2", "undrain 2", "remove-store 2"} {
		assert.ErrorContains(t, s.RunLine(interrupted, line), warning, line)
		assert.EqualError(t, s.RunLine(t.Context(), line), "no response", line)
	}
}

// hanging is a KV whose Get blocks until its context is done.
type hanging struct{ KV }

func (*hanging) Get(ctx context.Context, _ []byte) ([]byte, bool, error) {
	<-ctx.Done()
	return nil, false, ctx.Err()
}

func TestHelpFitsEightyColumns(t *testing.T) {
	all := newTable(&fakeProcesses{}).help()
	for line := range strings.Lines(all) {
		assert.LessOrEqual(t, len(line), 80, "%d columns", len(line)-1)
	}
	for _, want := range []string{
		"put KEY VALUE [--...]",
		"(also: set)",
		"cas KEY (EXPECTED | --absent) VALUE [--ttl]\n",
	} {
		assert.Contains(t, all, want)
	}
	usage, _, _ := strings.Cut(runLines(t, newMemoryCluster(), "help cas"), "\n")
	want := "cas KEY (EXPECTED | --absent) VALUE [--ttl SECONDS]"
	assert.Equal(t, want, usage)
}

func TestHelpNamesEachCommandOnOneScreen(t *testing.T) {
	commands := newTable(&fakeProcesses{})
	overview := commands.overview()
	assert.Less(t, strings.Count(overview, "\n"), screen.DefaultRows-2)
	assert.Contains(t, overview, "Transactions:\n  begin commit")
	for _, c := range commands {
		assert.Contains(t, strings.Fields(overview), c.name)
	}
}

func TestChineseIsShownAndAligned(t *testing.T) {
	got := runLines(t, newMemoryCluster(), "put 张三 北京", "put abcde 1", "scan")
	assert.Contains(t, got, "abcde  1\n张三   北京\n")
}

func TestLongKeyDoesNotWidenOtherRows(t *testing.T) {
	m := newMemoryCluster()
	long := strings.Repeat("k", 8192)
	m.pairs["a"] = "1"
	m.pairs["bb"] = "2"
	m.pairs[long] = "3"
	assert.Equal(t, "a   1\nbb  2\n"+long+"  3\n(3 pairs)\n", runLines(t, m, "scan"))
}

func TestErrorsTruncateLongArguments(t *testing.T) {
	long := strings.Repeat("k", 8192)
	for _, line := range []string{long, "batch-put a 1 " + long, "cf " + long, "tso " + long, "help " + long} {
		got := runLines(t, newMemoryCluster(), line)
		assert.LessOrEqual(t, len(got), 300, line)
		assert.Contains(t, got, `kkk"... (8192 bytes)`, line)
	}
}

// The maximum is 2^32-1 seconds. The rejected values are one second more, the largest uint64, and
// the first whole number of hours above the maximum.
func TestTTLAboveMaximumIsRejected(t *testing.T) {
	m := newMemoryCluster()
	assert.Equal(t, "OK\n", runLines(t, m, "put a 1 --ttl 4294967295"))
	assert.Equal(t, 4294967295*time.Second, m.ttls["a"])
	for _, ttl := range []string{"4294967296", "18446744073709551615", "1193047h"} {
		assert.Contains(t, runLines(t, m, "put a 1 --ttl "+ttl), "the maximum is 4294967295 seconds", "--ttl %s", ttl)
	}
}

// The session ends while its first command is running. The shell must not report that command as
// failed, whether in a pipe or at a prompt.
func TestCancelledSessionIsNotACommandFailure(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	var out, errs bytes.Buffer
	endAndHang := func(string) KV {
		end()
		return &hanging{}
	}
	s := New(Options{KV: endAndHang, Out: &out, Err: &errs})
	assert.ErrorIs(t, s.RunPipe(ctx, strings.NewReader("get a\nget b\n")), context.Canceled)
	assert.True(t, s.runTyped(ctx, "get a"), "the shell must end with its session")
	assert.Empty(t, errs.String())
}
