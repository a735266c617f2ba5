// Commands for keys and values. They operate on Shell.kv, which is the open transaction if there is
// one and the raw API otherwise.

package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// maxTTL is the longest time to live a store accepts, in seconds.
const maxTTL = math.MaxUint32

// maxBatchGetBytes limits the values that one batch-get prints.
const maxBatchGetBytes = 64 << 20

// otherAPITimeout bounds the look at the other API after a get or an export finds nothing.
const otherAPITimeout = time.Second

var (
	ttlFlag    = flag{name: "ttl", value: "SECONDS", short: "time to live; also 90s, 5m, 2h"}
	prefixFlag = flag{name: "prefix", value: "P", short: "only the keys with this prefix"}
	scanFlag   = []flag{
		{name: "limit", value: "N", short: "show at most N pairs; 0 means all (on a terminal: 100)"},
		{name: "keys", short: "show keys only"},
		prefixFlag,
	}
)

func fileFlag(short string) flag { return flag{name: "file", value: "PATH", short: short} }

func dataCommands() []command {
	const ascending, descending = false, true // the reverse argument to runScan
	return []command{
		{
			name:      "put",
			aliases:   []string{"set"},
			args:      "KEY VALUE",
			min:       1,
			max:       2,
			flags:     []flag{ttlFlag, fileFlag("instead of VALUE: a file's bytes; - is standard input")},
			unlimited: true,
			short:     "set a key to a value",
			long:      `The value may be empty (""). 'Single quotes' keep backslashes. Elsewhere, \xNN is the byte NN.`,
			example:   []string{`put a 1`, `put "hello world" \x00\xff`, `put doc '{"a": 1}'`, `put id 42 --ttl 60`},
			run:       runPut,
		},
		{
			name:    "get",
			args:    "KEY",
			min:     1,
			max:     1,
			flags:   []flag{fileFlag("write the exact bytes to a file; - is standard output")},
			short:   "get the value of a key",
			example: []string{"get a"},
			run:     runGet,
		},
		{
			name:      "scan",
			args:      "[START [END]]",
			max:       2,
			flags:     scanFlag,
			unlimited: true,
			short:     "list pairs in ascending order: START <= key < END",
			long:      "By default, the scan starts at the first key and ends at the last.",
			example:   []string{"scan", "scan a c", "scan --prefix user: --keys --limit 10"},
			run:       runScan(ascending),
		},
		{
			name:      "rscan",
			args:      "[START [END]]",
			max:       2,
			flags:     scanFlag,
			unlimited: true,
			short:     "list pairs in descending order: START > key >= END",
			long:      "START is exclusive; \"\" is beyond the last key.",
			example:   []string{"rscan", "rscan c a", `rscan "" a --limit 1`},
			run:       runScan(descending),
		},
		{
			name:    "delete",
			aliases: []string{"del"},
			args:    "KEY",
			min:     1,
			max:     1,
			short:   "delete a key",
			example: []string{"delete a"},
			run:     runDelete,
		},
		{
			name: "delete-range",
			raw:  true,
			args: "START END",
			max:  2,
			flags: []flag{{
				name: "prefix", value: "P", short: "instead of START and END: the keys with this prefix", guarded: true,
			}},
			short:   "delete all keys: START <= key < END",
			long:    `"" means no bound: delete-range "" "" deletes everything.`,
			example: []string{"delete-range a c", "delete-range --prefix user:"},
			run:     runDeleteRange,
		},
		{
			name:    "cas",
			raw:     true,
			args:    "KEY (EXPECTED | --absent) VALUE",
			min:     2,
			max:     3,
			flags:   []flag{{name: "absent", short: "expect the key to have no value", shown: true}, ttlFlag},
			short:   "set VALUE if the key has the value EXPECTED",
			long:    "Compare-and-swap is atomic: no other write comes between the comparison and the write.",
			example: []string{"cas a 1 2", "cas lock --absent mine"},
			run:     runCAS,
		},
		{
			name:    "ttl",
			raw:     true,
			args:    "KEY",
			min:     1,
			max:     1,
			short:   "show the time to live of a key",
			example: []string{"ttl session"},
			run:     runTTL,
		},
		{
			name:    "batch-get",
			raw:     true,
			args:    "KEY...",
			min:     1,
			max:     -1,
			short:   "get the values of several keys",
			example: []string{"batch-get a b c"},
			run:     runBatchGet,
		},
		{
			name:    "batch-put",
			raw:     true,
			args:    "KEY VALUE...",
			min:     2,
			max:     -1,
			flags:   []flag{ttlFlag},
			short:   "set several keys",
			example: []string{"batch-put a 1 b 2"},
			run:     runBatchPut,
		},
		{
			name:    "batch-delete",
			raw:     true,
			args:    "KEY...",
			min:     1,
			max:     -1,
			short:   "delete several keys",
			example: []string{"batch-delete a b"},
			run:     runBatchDelete,
		},
		{
			name:    "checksum",
			raw:     true,
			args:    "[START [END]]",
			max:     2,
			short:   "compute a checksum of the pairs",
			example: []string{"checksum", "checksum a c"},
			run:     runChecksum,
		},
		{
			name:      "export",
			flags:     []flag{prefixFlag, fileFlag("write to a file instead of standard output")},
			unlimited: true,
			short:     "print all pairs as JSON Lines",
			long: "Each line has a key, its value, and any remaining time to live. In a transaction, export reads " +
				"the transactional pairs from one snapshot.",
			example: []string{"export --prefix user:"},
			run:     runExport,
		},
		{
			name:      "import",
			args:      "FILE",
			min:       1,
			max:       1,
			unlimited: true,
			short:     "write the pairs in an export",
			long: "The FILE - is standard input. In a transaction, import writes transactional pairs. Importing a " +
				"file again is safe.",
			run: runImport,
		},
		{
			name:    "cf",
			raw:     true,
			args:    "[NAME]",
			max:     1,
			short:   "show or change the column family",
			long:    "The column families are " + strings.Join(columnFamilies, ", ") + ".",
			choices: columnFamilies,
			example: []string{"cf", "cf lock"},
			run:     runCF,
		},
	}
}

func runPut(ctx context.Context, s *Shell, in input) (result, error) {
	if in.has("file") == (len(in.args) == 2) {
		return nil, errors.New("put takes a key and one value; usage: put KEY VALUE, or put KEY --file PATH")
	}
	ttl, err := in.ttl()
	if err != nil {
		return nil, err
	}
	value := in.arg(1)
	if in.has("file") {
		if value, err = s.readValue(ctx, in.flags["file"]); err != nil {
			return nil, err
		}
	}
	ctx, cancel := s.withTimeout(ctx) // a pipe may take any time to produce the value
	defer cancel()
	return okResult{true}, s.kv().PutTTL(ctx, in.args[0], value, ttl)
}

// readValue returns the content of a file, unless it is too large for a value.
func (s *Shell) readValue(ctx context.Context, path string) ([]byte, error) {
	file, err := s.open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	value, err := io.ReadAll(io.LimitReader(file, txn.MaxValueSize+1))
	if len(value) > txn.MaxValueSize {
		return nil, fmt.Errorf("the file is larger than %d MiB, the maximum for a value", txn.MaxValueSize>>20)
	}
	return value, err
}

func runGet(ctx context.Context, s *Shell, in input) (result, error) {
	got, found, err := s.kv().Get(ctx, in.args[0])
	switch {
	case err != nil:
		return nil, err
	case !found && s.opts.Terminal:
		s.noteOtherAPI(ctx, in.args[0])
	}
	if !found || !in.has("file") {
		room := s.room()
		return newValue(room.take(got), found), nil
	}
	err = s.create(ctx, in.flags["file"], func(w io.Writer) error {
		_, err := w.Write(got)
		return err
	})
	if s.isOutput(in.flags["file"]) {
		return nil, err
	}
	return okResult{true}, err
}

// noteOtherAPI prints a notice if a key that a get didn't find has a value in the other API. It
// resolves no locks, and it ignores errors because the get itself has succeeded.
func (s *Shell) noteOtherAPI(ctx context.Context, key []byte) {
	ctx, cancel := context.WithTimeout(ctx, otherAPITimeout)
	defer cancel()
	if s.txn != nil {
		if _, found, _ := s.opts.KV("").TTL(ctx, key); found {
			fmt.Fprintf(s.opts.Err, "%s exists as a raw key: get it outside a transaction\n", truncate(key))
		}
		return
	}
	records, _ := s.opts.Transactions.Records(ctx, key)
	isWrite := func(v mvcc.Version) bool { return v.Kind == mvcc.KindPut || v.Kind == mvcc.KindDelete }
	if i := slices.IndexFunc(records.Versions, isWrite); i >= 0 && records.Versions[i].Kind == mvcc.KindPut {
		fmt.Fprintf(s.opts.Err, "%s exists as a transactional key: at the prompt, type begin first\n", truncate(key))
	}
}

func runDelete(ctx context.Context, s *Shell, in input) (result, error) {
	return okResult{true}, s.kv().Delete(ctx, in.args[0])
}

func runDeleteRange(ctx context.Context, s *Shell, in input) (result, error) {
	keys, err := in.bounds(false)
	switch {
	case err != nil:
		return nil, err
	case !in.has("prefix") && len(in.args) < 2:
		return nil, errors.New("a bound is missing; usage: delete-range START END, or delete-range --prefix P")
	case in.has("prefix") && len(keys.Start) == 0: // probably an unset variable in a script
		return nil, errors.New(`the prefix is empty: to delete everything, use delete-range "" ""`)
	}
	return okResult{true}, s.kv().DeleteRange(ctx, region.Range{Start: keys.Start, End: keys.End})
}

// runBatchGet shows the values from one BatchGet, so that a few keys in one region are read at one
// instant. If the output is limited, it first reads fewer keys to find out how many fill the room.
func runBatchGet(ctx context.Context, s *Shell, in input) (result, error) {
	count := len(in.args)
	if s.room() != unlimitedRoom {
		count = 1
	}
	for ; ; count *= 2 {
		pairs, err := s.getPairs(ctx, in.args[:min(count, len(in.args))])
		if err != nil {
			return nil, err
		}
		room := s.room()
		res, size := values{}, 0
		for _, p := range pairs {
			if room <= 0 {
				break
			}
			p = pair{Key: room.take(p.Key), Value: room.take(p.Value)}
			res.Values = append(res.Values, p)
			size += len(p.Value)
		}
		if size > maxBatchGetBytes {
			return nil, fmt.Errorf("the values exceed %d MiB: ask for fewer keys, or use export", maxBatchGetBytes>>20)
		}
		if room <= 0 || count >= len(in.args) {
			return res, nil
		}
	}
}

// getPairs returns a pair for each key, in the same order.
func (s *Shell) getPairs(ctx context.Context, keys [][]byte) (pairs []pair, _ error) {
	// The client would copy a value for each time that its key is listed.
	distinct := slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
	found, err := s.kv().BatchGet(ctx, distinct)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		i, _ := slices.BinarySearchFunc(distinct, key, bytes.Compare)
		pairs = append(pairs, pair{Key: key, Value: found[i]})
	}
	return pairs, nil
}

func runBatchPut(ctx context.Context, s *Shell, in input) (result, error) {
	if len(in.args)%2 != 0 {
		return nil, fmt.Errorf("batch-put needs a value for each key: %s has none",
			truncate(in.args[len(in.args)-1]))
	}
	ttl, err := in.ttl()
	if err != nil {
		return nil, err
	}
	var pairs []client.Pair
	for i := 0; i < len(in.args); i += 2 {
		pairs = append(pairs, client.Pair{Key: in.args[i], Value: in.args[i+1], TTL: ttl})
	}
	return okResult{true}, s.kv().BatchPut(ctx, pairs)
}

func runBatchDelete(ctx context.Context, s *Shell, in input) (result, error) {
	return okResult{true}, s.kv().BatchDelete(ctx, in.args)
}

func runCAS(ctx context.Context, s *Shell, in input) (result, error) {
	ttl, err := in.ttl()
	if err != nil {
		return nil, err
	}
	// The arguments are KEY EXPECTED VALUE, or KEY VALUE with --absent.
	swap := client.Swap{Key: in.args[0], Value: in.args[len(in.args)-1], ExpectAbsent: in.has("absent"), TTL: ttl}
	switch {
	case swap.ExpectAbsent && len(in.args) == 3:
		return nil, errors.New("--absent can't be combined with EXPECTED; usage: cas KEY --absent VALUE")
	case !swap.ExpectAbsent && len(in.args) == 2:
		return nil, errors.New("EXPECTED is missing; usage: cas KEY EXPECTED VALUE, or cas KEY --absent VALUE")
	}
	if !swap.ExpectAbsent {
		swap.Expected = in.args[1]
	}
	swapped, err := s.kv().CompareAndSwap(ctx, swap)
	if err != nil {
		return nil, err
	}
	room := s.room()
	previous := newValue(room.take(swapped.Previous), swapped.Existed)
	return swapResult{Swapped: swapped.Succeeded, Previous: previous}, nil
}

type swapResult struct {
	Swapped  bool  `json:"swapped"`
	Previous value `json:"previous"`
}

func (r swapResult) text() string {
	if r.Swapped {
		return "swapped, previous value: " + r.Previous.text()
	}
	return "not swapped, value: " + r.Previous.text()
}

func (r swapResult) isNegative() bool { return !r.Swapped }

func runTTL(ctx context.Context, s *Shell, in input) (result, error) {
	ttl, found, err := s.kv().TTL(ctx, in.args[0])
	return ttlResult{Found: found, Seconds: int64(ttl / time.Second)}, err
}

type ttlResult struct {
	Found   bool  `json:"found"`
	Seconds int64 `json:"seconds"` // 0 means it never expires
}

func (r ttlResult) text() string {
	switch {
	case !r.Found:
		return notFound
	case r.Seconds == 0:
		return "never expires"
	}
	return wording.Plural(int(r.Seconds), "second")
}

func (r ttlResult) isNegative() bool { return !r.Found }

func runChecksum(ctx context.Context, s *Shell, in input) (result, error) {
	sum, err := s.kv().Checksum(ctx, region.Range{Start: in.arg(0), End: in.arg(1)})
	return checksumResult{fmt.Sprintf("%016x", sum.XOR), sum.Pairs, sum.Bytes}, err
}

type checksumResult struct {
	Checksum string `json:"checksum"`
	Pairs    uint64 `json:"pairs"`
	Bytes    uint64 `json:"bytes"`
}

func (r checksumResult) text() string {
	return fmt.Sprintf("%s  (%s, %s)", r.Checksum,
		wording.Plural(int(r.Pairs), "pair"), wording.Plural(int(r.Bytes), "byte"))
}

var columnFamilies = []string{"default", "lock", "write"}

func runCF(_ context.Context, s *Shell, in input) (result, error) {
	if len(in.args) > 0 {
		name := strings.ToLower(string(in.args[0]))
		if !slices.Contains(columnFamilies, name) {
			return nil, fmt.Errorf("unknown column family %s: use %s",
				truncate(in.args[0]), strings.Join(columnFamilies, ", "))
		}
		if s.onCommandLine && name != "default" {
			return nil, errors.New("the next command would use the default column family again: " +
				"type cf at the prompt in a terminal, or put it in a piped script")
		}
		s.cf = name
	}
	if s.cf == "" {
		return textResult{"default"}, nil
	}
	return textResult{s.cf}, nil
}

// ttl returns the value of --ttl: seconds, or a number with a unit.
func (in input) ttl() (time.Duration, error) {
	text, ok := in.flags["ttl"]
	if !ok {
		return 0, nil
	}
	ttl, err := parseTTL(text)
	switch {
	case err != nil || ttl < time.Second:
		return 0, fmt.Errorf("invalid --ttl %s: use at least one second, such as 60, 90s, 5m or 2h",
			truncate([]byte(text)))
	case ttl > maxTTL*time.Second:
		return 0, fmt.Errorf(
			"--ttl %s is too long: the maximum is %d seconds (136 years); without --ttl the pair never expires",
			text, maxTTL)
	}
	return ttl, nil
}

// parseTTL parses a number of seconds or a duration with a unit.
func parseTTL(text string) (time.Duration, error) {
	seconds, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return time.ParseDuration(text)
	}
	// A number far above maxTTL would overflow a Duration. maxTTL+1 fits, and the caller still
	// rejects it as too long.
	return time.Duration(min(seconds, maxTTL+1)) * time.Second, nil
}
