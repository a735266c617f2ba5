// Optimization switches, and how a workload's switches are passed to real stores.

package study

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"tinykv/kv/client/percolator"
	"tinykv/kv/node/tuning"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// The files that error messages point the author of a new optimization to.
const (
	tuningFile   = "kv/node/tuning/tuning.go"
	switchesFile = "labs/study/switches.go"
)

// A toggle turns an optimization on or off in a workload.
type toggle = func(w *sim.Workload, on bool)

// switches holds the optimizations that --with and --without accept: those in package tuning,
// except RealOnly, plus the following, which tinykv serve doesn't know by these names.
var switches = withStoreSwitches(map[string]toggle{
	// Real clients support these.
	"follower-reads":   func(w *sim.Workload, on bool) { w.FollowerReads = on },
	"read-index":       func(w *sim.Workload, on bool) { w.LogReads = !on },
	"async-commit":     commitSwitch(percolator.AsyncCommit),
	"one-phase-commit": commitSwitch(percolator.OnePhase),

	// Real stores use the --reads flag.
	"leases": func(w *sim.Workload, on bool) { w.Raft.ReadMode = either(on, raft.ReadLease, raft.ReadQuorum) },

	// Only simulated stores can run without these.
	"pre-vote":        func(w *sim.Workload, on bool) { w.Raft.DisablePreVote = !on },
	"check-quorum":    func(w *sim.Workload, on bool) { w.Raft.DisableCheckQuorum = !on },
	"rejection-hints": func(w *sim.Workload, on bool) { w.Raft.LinearBacktrack = !on },
	"local-read":      func(w *sim.Workload, on bool) { w.LoopReads = !on },
})

// withStoreSwitches adds the switches from package tuning to table and returns it.
func withStoreSwitches(table map[string]toggle) map[string]toggle {
	ofStores := maps.Clone(tuning.Defaults)
	maps.Copy(ofStores, tuning.Extras)
	for name, turn := range ofStores {
		if slices.Contains(RealOnly, name) {
			continue
		}
		table[name] = func(w *sim.Workload, on bool) {
			o := storeOptions(w)
			turn(&o, on)
			setStoreOptions(w, o)
		}
	}
	return table
}

// storeOptions returns the options for a workload's stores.
func storeOptions(w *sim.Workload) tuning.Options {
	o := tuning.Default()
	o.Raft = w.Raft
	o.HibernateTicks = w.HibernateTicks
	o.FrameBytes = either(w.OneMessagePerFrame, 1, 0)
	o.FullBatchBytes = w.Limits.FullBatchBytes
	o.MaxTurnEvents = w.MaxTurnEvents
	o.NoBriefLockWaits = !w.BriefLockWaits
	o.AsyncApply = w.AsyncApply
	o.AsyncLogWrites = w.AsyncLogWrites
	return o
}

// setStoreOptions is the inverse of storeOptions.
func setStoreOptions(w *sim.Workload, o tuning.Options) {
	w.Raft = o.Raft
	w.HibernateTicks = o.HibernateTicks
	w.OneMessagePerFrame = o.FrameBytes == 1
	w.Limits.FullBatchBytes = o.FullBatchBytes
	w.MaxTurnEvents = o.MaxTurnEvents
	w.BriefLockWaits = !o.NoBriefLockWaits
	w.AsyncApply = o.AsyncApply
	w.AsyncLogWrites = o.AsyncLogWrites
}

// commitSwitch returns a toggle between a fast commit mode and two-phase commit.
func commitSwitch(fast percolator.Mode) toggle {
	return func(w *sim.Workload, on bool) {
		if on {
			w.Commit = fast
		} else if w.Commit == fast {
			w.Commit = percolator.TwoPhase
		}
	}
}

// turn turns the named optimizations on or off. Each name must have passed checkSwitch.
func turn(w *sim.Workload, on bool, names ...string) {
	for _, name := range names {
		switches[name](w, on)
	}
}

// checkSwitch returns an error unless the switch exists and affects the kind of cluster being run.
func checkSwitch(name string, isReal bool) error {
	if switches[name] == nil {
		return fmt.Errorf("there is no switch %q: add it to Extras in %s", name, tuningFile)
	}
	var on sim.Workload
	turn(&on, true, name)
	off := on
	turn(&off, false, name)
	switch {
	case reflect.DeepEqual(off, on):
		return fmt.Errorf("the switch %s has no effect on a workload, so off and on would be the same cluster: make "+
			"it set a field of Options.Raft from its argument, or copy its field in storeOptions and "+
			"setStoreOptions in %s", name, switchesFile)
	case isReal && sameOnRealStores(&off, &on):
		return fmt.Errorf("real stores have no switch for %s, so off and on would be the same cluster: omit --real, "+
			"or declare the switch in %s", name, tuningFile)
	}
	return nil
}

// sameOnRealStores reports whether two workloads give real stores and clients the same switches.
func sameOnRealStores(a, b *sim.Workload) bool {
	sameClients := a.FollowerReads == b.FollowerReads && a.LogReads == b.LogReads && a.Commit == b.Commit
	return sameClients && slices.Equal(ServeFlags(a), ServeFlags(b))
}

// ServeFlags returns the tinykv serve flags that apply a workload's switches to real stores.
func ServeFlags(w *sim.Workload) (flags []string) {
	options := storeOptions(w)
	// A switch is already in a position if setting it to that position changes nothing.
	add := func(flag string, table tuning.Switches, on bool) {
		for _, name := range table.Names() {
			turned := options
			table[name](&turned, on)
			if reflect.DeepEqual(turned, options) {
				flags = append(flags, flag+name)
			}
		}
	}
	add("--with=", tuning.Extras, true)
	add("--without=", tuning.Defaults, false)
	if w.Raft.ReadMode == raft.ReadQuorum {
		flags = append(flags, "--reads=index")
	}
	// A limit of 1 has already become a switch.
	if w.Raft.MaxInflightMessages > 1 {
		flags = append(flags, fmt.Sprint("--raft-max-inflight-msgs=", w.Raft.MaxInflightMessages))
	}
	if w.MaxTurnEvents > 1 {
		flags = append(flags, fmt.Sprint("--max-turn-events=", w.MaxTurnEvents))
	}
	return flags
}
