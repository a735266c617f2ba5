// The switches, and the options that they change.

package tuning

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/raft"
)

// Options are the settings of a store that switches change.
type Options struct {
	Raft             raft.Config
	HibernateTicks   int  // 0: regions never hibernate
	FrameBytes       int  // 0: the default; 1: each message gets its own frame
	FullBatchBytes   int  // 0: the default; 1: each entry gets its own write to the engine
	OneEventPerTurn  bool // the loop takes a turn after each request and each message
	LogInEngine      bool // a second engine holds the raft log
	ValuesInTables   bool // the engine keeps large values beside their keys
	NoBriefLockWaits bool // a request that meets a lock returns immediately
	AsyncApply       bool
	AsyncLogWrites   bool
}

// Switches has optimizations by their names. Each function turns its optimization on or off.
type Switches map[string]func(o *Options, on bool)

// Defaults are on, unless --without names them.
var Defaults = Switches{
	"batching":             func(o *Options, on bool) { o.OneEventPerTurn = !on },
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
}

// Extras are off, unless --with names them.
var Extras = Switches{
	"async-apply":      func(o *Options, on bool) { o.AsyncApply = on },
	"async-log-writes": func(o *Options, on bool) { o.AsyncLogWrites = on },
}

// HibernateTicks is how many ticks without a request pass before a region hibernates: about three
// election timeouts. These places assume its value: the sessions of labs/handouts/5e.md, the text
// of doc/optimizations/hibernation.md, hibernateTime in kv/tests/bench, idleTime in
// labs/study/real, and inScene in the tests of kv/node.
const HibernateTicks = 30

// valueIf returns the value if the condition holds, and otherwise 0.
func valueIf(condition bool, value int) int {
	if condition {
		return value
	}
	return 0
}

// Names returns the sorted names.
func (s Switches) Names() []string { return slices.Sorted(maps.Keys(s)) }

// String returns the names as a list for people.
func (s Switches) String() string { return strings.Join(s.Names(), ", ") }

// Default returns the options of a store without --with and --without.
func Default() (o Options) {
	for _, name := range Extras.Names() {
		Extras[name](&o, false)
	}
	for _, name := range Defaults.Names() {
		Defaults[name](&o, true)
	}
	return o
}

// New returns the options for the flags --with and --without, or an error about an unknown name.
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
