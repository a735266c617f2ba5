// Commands for keys and values. They operate on Shell.kv, which is the open transaction if there is
// one and the raw API otherwise.

package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"tinykv/kv/client"
	"tinykv/kv/region"
)

// maxTTL is the longest time to live a store accepts, in seconds.
const maxTTL = math.MaxUint32

// defaultLimit is how many pairs a scan shows: one or two screens.
const defaultLimit = 100

var (
	ttlFlag  = flag{name: "ttl", value: "SECONDS", short: "time to live; also 90s, 5m, 2h"}
	scanFlag = []flag{
		{name: "limit", value: "N", short: "show at most N pairs (100)"},
		{name: "keys", short: "show keys only"},
		{name: "prefix", value: "P", short: "scan the keys with this prefix"},
	}
)

func dataCommands() []command {
	const ascending, descending = false, true // the reverse argument to runScan
	return []command{
		{
			name:    "put",
			aliases: []string{"set"},
			args:    "KEY VALUE",
			min:     2,
			max:     2,
			flags:   []flag{ttlFlag},
			short:   "set a key to a value",
			long:    "The value may be empty (\"\"). \\xNN is the byte NN.",
			example: []string{`put a 1`, `put "hello world" \x00\xff`, `put session 42 --ttl 60`},
			run:     runPut,
		},
		{
			name:    "get",
			args:    "KEY",
			min:     1,
			max:     1,
			short:   "get the value of a key",
			example: []string{"get a"},
			run:     runGet,
		},
		{
			name:    "scan",
			args:    "[START [END]]",
			max:     2,
			flags:   scanFlag,
			short:   "list pairs in ascending order: START <= key < END",
			long:    "By default, the scan starts at the first key and ends at the last.",
			example: []string{"scan", "scan a c", "scan --prefix user: --keys --limit 10"},
			run:     runScan(ascending),
		},
		{
			name:    "rscan",
			args:    "[START [END]]",
			max:     2,
			flags:   scanFlag,
			short:   "list pairs in descending order: START > key >= END",
			long:    "START is exclusive; \"\" is beyond the last key.",
			example: []string{"rscan", "rscan c a", `rscan "" a --limit 1`},
			run:     runScan(descending),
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
			name:    "delete-range",
			raw:     true,
			args:    "START END",
			min:     2,
			max:     2,
			short:   "delete all keys: START <= key < END",
			long:    `"" means no bound: delete-range "" "" deletes everything.`,
			example: []string{"delete-range a c"},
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
	ttl, err := in.ttl()
	if err != nil {
		return nil, err
	}
	return okResult{true}, s.kv().PutTTL(ctx, in.args[0], in.args[1], ttl)
}

func runGet(ctx context.Context, s *Shell, in input) (result, error) {
	got, found, err := s.kv().Get(ctx, in.args[0])
	return newValue(got, found), err
}

func runDelete(ctx context.Context, s *Shell, in input) (result, error) {
	return okResult{true}, s.kv().Delete(ctx, in.args[0])
}

func runDeleteRange(ctx context.Context, s *Shell, in input) (result, error) {
	return okResult{true}, s.kv().DeleteRange(ctx, region.Range{Start: in.args[0], End: in.args[1]})
}

func runBatchGet(ctx context.Context, s *Shell, in input) (result, error) {
	found, err := s.kv().BatchGet(ctx, in.args)
	if err != nil {
		return nil, err
	}
	res := values{}
	for i, key := range in.args {
		keyOnly := found[i] == nil // the key has no value
		res.Values = append(res.Values, newPair(client.Pair{Key: key, Value: found[i]}, keyOnly))
	}
	return res, nil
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

// runScan returns the run function for the scan command, or for rscan if reverse is true.
func runScan(reverse bool) func(context.Context, *Shell, input) (result, error) {
	return func(ctx context.Context, s *Shell, in input) (result, error) {
		opts := client.ScanOptions{Start: in.arg(0), End: in.arg(1), KeyOnly: in.has("keys"), Reverse: reverse}
		if in.has("prefix") {
			if len(in.args) > 0 {
				return nil, errors.New("use --prefix or bounds, not both")
			}
			opts.Start, opts.End = prefixRange([]byte(in.flags["prefix"]), reverse)
		}
		limit, err := in.limit()
		if err != nil {
			return nil, err
		}
		found, err := s.kv().Scan(ctx, opts, limit)
		if err != nil {
			return nil, err
		}
		res := pairs{Pairs: []pair{}, More: limit > 0 && len(found) == limit}
		for _, p := range found {
			res.Pairs = append(res.Pairs, newPair(p, opts.KeyOnly))
		}
		if res.More {
			res.hint = "use --limit N, or " + nextPage(opts, found[len(found)-1].Key)
		}
		return res, nil
	}
}

// nextPage returns the command that continues a scan. last is the last key shown.
func nextPage(opts client.ScanOptions, last []byte) string {
	name := "scan"
	start := last
	if opts.Reverse {
		name = "rscan" // its START is exclusive, so that key isn't shown again
	} else {
		start = append(bytes.Clone(last), 0) // the smallest key after that one
	}
	line := name + " " + Quote(start)
	if len(opts.End) > 0 {
		line += " " + Quote(opts.End)
	}
	return line
}

// prefixRange returns the bounds for scanning all keys with a prefix.
func prefixRange(prefix []byte, reverse bool) (start, end []byte) {
	// upper is the first key after all keys with the prefix. To compute it, drop the trailing 0xff
	// bytes and increment the last byte. If no bytes remain, there is no upper bound.
	upper := bytes.Clone(prefix)
	for len(upper) > 0 && upper[len(upper)-1] == 0xff {
		upper = upper[:len(upper)-1]
	}
	if len(upper) > 0 {
		upper[len(upper)-1]++
	}
	if reverse {
		return upper, prefix
	}
	return prefix, upper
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
	return swapResult{Swapped: swapped.Succeeded, Previous: newValue(swapped.Previous, swapped.Existed)}, nil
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
		return "(not found)"
	case r.Seconds == 0:
		return "never expires"
	}
	return plural(int(r.Seconds), "second")
}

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
	return fmt.Sprintf("%s  (%s, %s)", r.Checksum, plural(int(r.Pairs), "pair"), plural(int(r.Bytes), "byte"))
}

var columnFamilies = []string{"default", "lock", "write"}

func runCF(_ context.Context, s *Shell, in input) (result, error) {
	if len(in.args) > 0 {
		name := string(in.args[0])
		if !slices.Contains(columnFamilies, name) {
			return nil, fmt.Errorf("unknown column family %s: use %s",
				truncate(in.args[0]), strings.Join(columnFamilies, ", "))
		}
		if s.oneCall && name != "default" {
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
		return 0, fmt.Errorf("invalid --ttl %s: use at least one second, such as 60, 90s, 5m or 2h", text)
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

// limit returns the value of --limit, or defaultLimit.
func (in input) limit() (int, error) {
	text, ok := in.flags["limit"]
	if !ok {
		return defaultLimit, nil
	}
	limit, err := strconv.ParseInt(text, 10, 32)
	if err != nil || limit < 0 {
		return 0, fmt.Errorf("invalid --limit %s: use a number of pairs", text)
	}
	return int(limit), nil
}
