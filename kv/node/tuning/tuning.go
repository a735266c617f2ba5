// The switches and the options they change.

package tuning

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/raft"
)

// Options are the store settings that the switches control.
type Options struct {
	Raft              raft.Config
	HibernateTicks    int  // 0 means regions never hibernate
	FrameBytes        int  // 0 means the default; 1 gives each message its own frame
	FullBatchBytes    int  // 0 means the default; 1 gives each entry its own engine write
	MaxTurnEvents     int  // 0 means no limit; with 1, the loop takes a turn after each request and each message
	LogInEngine       bool // a second engine holds the raft log
	ValuesInTables    bool // the engine stores large values next to their keys
	NoBriefLockWaits  bool // a request that encounters a lock returns immediately
	NoRequestBatching bool // each get takes its own snapshot, and each put has its own log entry
	AsyncApply        bool
	AsyncLogWrites    bool
}

// Switches maps names to optimizations. Each function turns its optimization on or off.
type Switches map[string]func(o *Options, on bool)

// Defaults are on unless listed in --without.
var Defaults = Switches{
	"batching":             func(o *Options, on bool) { o.MaxTurnEvents = valueIf(!on, 1) },
	"coalesced-appends":    func(o *Options, on bool) { o.Raft.EagerAppend = !on },
	"pipelining":           func(o *Options, on bool) { o.Raft.MaxInflightMessages = valueIf(!on, 1) },
	"parallel-append":      func(o *Options, on bool) { o.Raft.SequentialAppend = !on },
	"lazy-commit":          func(o *Options, on bool) { o.Raft.EagerCommit = !on },
	"batched-apply":        func(o *Options, on bool) { o.FullBatchBytes = valueIf(!on, 1) },
	"segmented-log":        func(o *Options, on bool) { o.LogInEngine = !on },
	"key-value-separation": func(o *Options, on bool) { o.ValuesInTables = !on },
	"hibernation":          func(o *Options, on bool) { o.HibernateTicks = valueIf(on, HibernateTicks) },
	"coalesced-heartbeats": func(o *Options, on bool) { o.FrameBytes = valueIf(!on, 1) },
	"brief-lock-waits":     func(o *Options, on bool) { o.NoBriefLockWaits = !on },
	"request-batching":     func(o *Options, on bool) { o.NoRequestBatching = !on },
}

// Extras are off unless listed in --with.
var Extras = Switches{
	"async-apply":      func(o *Options, on bool) { o.AsyncApply = on },
	"async-log-writes": func(o *Options, on bool) { o.AsyncLogWrites = on },
}

// HibernateTicks is the number of ticks without a request before a region hibernates: about three
// election timeouts. The following depend on its value: the sessions in labs/handouts/5e.md, the
// text of doc/optimizations/hibernation.md, hibernateTime in kv/tests/bench, idleTime in
// labs/study/real, and inScene in the kv/node tests.
const HibernateTicks = 30

// valueIf returns value if condition is true, and 0 otherwise.
func valueIf(condition bool, value int) int {
	if condition {
		return value
	}
	return 0
}

// Names returns the names in sorted order.
func (s Switches) Names() []string { return slices.Sorted(maps.Keys(s)) }

// String returns the names as a human-readable list.
func (s Switches) String() string { return strings.Join(s.Names(), ", ") }

// Default returns the options for a store started with neither --with nor --without.
func Default() (o Options) {
	for _, name := range Extras.Names() {
		Extras[name](&o, false)
	}
	for _, name := range Defaults.Names() {
		Defaults[name](&o, true)
	}
	return o
}

// New returns the options for the --with and --without flags, or an error if a name is unknown.
func New(with, without []string) (Options, error) {
	o := Default()
	for _, name := range with {
		turn, known := Extras[name]
		if !known {
			return o, fmt.Errorf("--with %s: choose from %s", name, Extras)
		}
		turn(&o, true)
	}
	for _, name := range without {
		turn, known := Defaults[name]
		if !known {
			return o, fmt.Errorf("--without %s: choose from %s", name, Defaults)
		}
		turn(&o, false)
	}
	return o, nil
}
