// The numbers that a user can set or sweep.

package request

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Setting overrides parts of an experiment's workload. Fields left at zero have no effect.
type Setting struct {
	Network    time.Duration // a round trip
	Disk       time.Duration // a sync
	Clients    int
	ValueBytes int
	Writes     int // the percentage of puts among gets
	Stores     int // each has a replica of every region, except in scale-out

	Rate   int // requests that arrive per second
	Window int // appends in flight to a follower, if pipelining is on
	Batch  int // requests and messages per turn, if batching is on

	LossPerMille  int
	Lossy         bool          // the loss is set, even if to 0
	SlowFollower  time.Duration // added to each round trip to a slow follower
	SlowFollowers int           // how many there are; 0 means one

	With, Without []string // optimization names
}

// MaxNetwork is the longest round trip. A longer one would need a longer election timeout.
const MaxNetwork = 200 * time.Millisecond

// Other limits on a request.
const (
	maxDisk       = 20 * time.Millisecond
	maxClients    = 1024
	minValueBytes = 8
	maxValueBytes = 64 << 10
	minStores     = 3
	maxStores     = 256
	maxRuns       = 99
	maxRate       = 200_000
	maxWindow     = 4096
	maxBatch      = 4096
	maxFollowers  = 6
)

// minTimer is the shortest delay injected into real processes.
const minTimer = 5 * time.Millisecond

// Parameter is a numeric field of Setting, with its flag.
type Parameter struct {
	Name, Usage string

	parse func(text string) (int, error)
	store func(s *Setting, n int)
	isSet func(s *Setting) bool
}

// Parameters lists what a sweep can vary.
var Parameters = []Parameter{
	{
		Name:  "network",
		Usage: "the round-trip `time`: 200us in a rack, 1ms between zones, 10ms or more between cities",
		parse: func(text string) (int, error) { return parseDelay(text, time.Microsecond, MaxNetwork) },
		store: func(s *Setting, n int) { s.Network = time.Duration(n) },
		isSet: func(s *Setting) bool { return s.Network != 0 },
	},
	{
		Name:  "disk",
		Usage: "the `time` per sync: 100us on a local SSD, 1ms in the cloud, 10ms on a hard disk",
		parse: func(text string) (int, error) { return parseDelay(text, time.Microsecond, maxDisk) },
		store: func(s *Setting, n int) { s.Disk = time.Duration(n) },
		isSet: func(s *Setting) bool { return s.Disk != 0 },
	},
	{
		Name:  "clients",
		Usage: "the `number` of clients, each of which waits for its response (a closed loop)",
		parse: func(text string) (int, error) { return parseCount(text, maxClients) },
		store: func(s *Setting, n int) { s.Clients = n },
		isSet: func(s *Setting) bool { return s.Clients != 0 },
	},
	{
		Name:  "rate",
		Usage: "the `number` of requests that arrive per second, whether or not others are waiting (an open loop)",
		parse: func(text string) (int, error) { return parseCount(text, maxRate) },
		store: func(s *Setting, n int) { s.Rate = n },
		isSet: func(s *Setting) bool { return s.Rate != 0 },
	},
	{
		Name:  "value",
		Usage: "the `size` of a value, such as 256 or 4KiB",
		parse: parseSize,
		store: func(s *Setting, n int) { s.ValueBytes = n },
		isSet: func(s *Setting) bool { return s.ValueBytes != 0 },
	},
	{
		Name:  "writes",
		Usage: "the `share` of puts in an experiment with gets, such as 10%",
		parse: parsePercent,
		store: func(s *Setting, n int) { s.Writes = n },
		isSet: func(s *Setting) bool { return s.Writes != 0 },
	},
	{
		Name:  "stores",
		Usage: "the `number` of stores: up to 7, each with a replica of every region, or 256 for scale-out",
		parse: parseStores,
		store: func(s *Setting, n int) { s.Stores = n },
		isSet: func(s *Setting) bool { return s.Stores != 0 },
	},
	{
		Name:  "window",
		Usage: "with pipelining: the `number` of appends in flight to a follower (default 256)",
		parse: func(text string) (int, error) { return parseCount(text, maxWindow) },
		store: func(s *Setting, n int) { s.Window = n },
		isSet: func(s *Setting) bool { return s.Window != 0 },
	},
	{
		Name:  "batch",
		Usage: "with batching: the largest `number` of requests and messages in a batch (default unlimited)",
		parse: func(text string) (int, error) { return parseCount(text, maxBatch) },
		store: func(s *Setting, n int) { s.Batch = n },
		isSet: func(s *Setting) bool { return s.Batch != 0 },
	},
	{
		Name:  "loss",
		Usage: "the `share` of messages between stores that are lost, such as 1%",
		parse: parsePerMille,
		store: func(s *Setting, n int) { s.LossPerMille, s.Lossy = n, true },
		isSet: func(s *Setting) bool { return s.Lossy },
	},
	{
		Name:  "slow-follower",
		Usage: "the additional `time` for a round trip to one follower, such as 50ms",
		parse: func(text string) (int, error) { return parseDelay(text, 0, MaxNetwork) },
		store: func(s *Setting, n int) { s.SlowFollower = time.Duration(n) },
		isSet: func(s *Setting) bool { return s.SlowFollower != 0 },
	},
	{
		Name:  "slow-followers",
		Usage: "with --slow-follower: the `number` of followers that are slow (default 1)",
		parse: func(text string) (int, error) { return parseCount(text, maxFollowers) },
		store: func(s *Setting, n int) { s.SlowFollowers = n },
		isSet: func(s *Setting) bool { return s.SlowFollowers != 0 },
	},
}

// Set parses a value for the parameter into s. The error says which values are valid.
func (p Parameter) Set(s *Setting, text string) error {
	if p.isSet(s) {
		return fmt.Errorf("give --%s only once; to compare values, use --sweep %[1]s=A,B", p.Name)
	}
	n, err := p.parse(text)
	if err == nil {
		p.store(s, n)
	}
	return err
}

func parseDelay(text string, least, most time.Duration) (int, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errors.New("use a duration with a unit, such as 2ms or 200us")
	}
	if d < least || d > most {
		return 0, fmt.Errorf("use a duration from %v to %v; longer delays would need a longer election timeout",
			least, most)
	}
	return int(d), nil
}

func parseCount(text string, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("use a number from 1 to %d", most)
	}
	return n, nil
}

func parsePercent(text string) (int, error) {
	digits, hasSign := strings.CutSuffix(text, "%")
	n, err := parseCount(digits, 99)
	if err != nil || !hasSign {
		return 0, errors.New("use a percentage from 1% to 99%")
	}
	return n, nil
}

func parsePerMille(text string) (int, error) {
	digits, hasSign := strings.CutSuffix(text, "%")
	percent, err := strconv.ParseFloat(digits, 64)
	n := math.Round(10 * percent)
	if isWhole := math.Abs(10*percent-n) < 1e-9; err != nil || !hasSign || !isWhole || n < 0 || n > 1000 {
		return 0, errors.New("use a percentage from 0% to 100%, in steps of 0.1%")
	}
	return int(n), nil
}

func parseStores(text string) (int, error) {
	n, err := parseCount(text, maxStores)
	if err != nil || n < minStores {
		return 0, fmt.Errorf("use a number from %d to %d", minStores, maxStores)
	}
	return n, nil
}

func parseSize(text string) (int, error) {
	digits, inKiB := strings.CutSuffix(text, "KiB")
	n, err := parseCount(digits, maxValueBytes)
	if inKiB {
		n <<= 10
	}
	if err != nil || n < minValueBytes || n > maxValueBytes {
		return 0, fmt.Errorf("use a size from %d to %dKiB", minValueBytes, maxValueBytes>>10)
	}
	return n, nil
}

func parameter(name string) (Parameter, bool) {
	for _, p := range Parameters {
		if p.Name == name {
			return p, true
		}
	}
	return Parameter{}, false
}
