// The workloads that Measure refuses. Each setting of a workload either takes effect or is refused.

package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// check returns an error if a measurement would have to ignore a part of the workload.
func (w *Workload) check() error {
	outside := func(id uint64) bool { return id < 1 || id > uint64(w.Stores) }
	slow := slices.AppendSeq(slices.Collect(maps.Keys(w.SlowDisks)), maps.Keys(w.SlowLinks))
	switch {
	case w.HibernateTicks > maxHibernateTicks:
		return fmt.Errorf("idle regions would still be awake: with HibernateTicks above %d, "+
			"raise measureFrom in kv/sim/measure.go", maxHibernateTicks)
	case w.Starts != nil && (w.Rate > 0 || w.Think > 0 || w.Operations > 0):
		return errors.New("the workload has Starts: remove its Rate, Think and Operations")
	case w.WritePercent > 0 && w.Operation != OpGet:
		return errors.New("only OpGet has a WritePercent")
	case w.Replicas > 0 && w.Replicas < w.Stores && (w.OneLeader || w.FollowerReads || len(w.Faults) > 0):
		return errors.New("with OneLeader, FollowerReads or Faults, each store needs a replica: remove Replicas")
	case slices.ContainsFunc(slow, outside):
		return fmt.Errorf("a slow store doesn't exist: use stores 1 to %d in SlowDisks and SlowLinks", w.Stores)
	}
	for i, d := range w.Faults {
		if !isMeasurable(&d) {
			return fmt.Errorf("a measurement can't inject fault %d (%s): see Workload.Faults", i+1, verbNames[d.Verb])
		}
		if i > 0 && d.At < w.Faults[i-1].At {
			return fmt.Errorf("fault %d is earlier than fault %d: order the faults by time", i+1, i)
		}
	}
	return w.Pattern.Check()
}

// isMeasurable reports whether the cost model includes a fault.
func isMeasurable(d *Decision) bool {
	switch d.Verb {
	case VerbStart, VerbCrash, VerbStop, VerbTransferLeader, VerbCut, VerbDelay, VerbHeal:
		return true
	case VerbNetwork: // frames travel on a stream, which neither duplicates nor reorders them
		return len(d.Keys) == 3 && d.Keys[1] == 0 && d.Keys[2] == 0
	}
	return false
}

// checkFaultsHappened returns an error if the run has left out one of the workload's faults.
func (m *meter) checkFaultsHappened() error {
	switch {
	case len(m.c.list) > 0:
		return fmt.Errorf("the run ended before the fault at %v: make it longer", m.c.list[0].At)
	case m.c.skipped > 0:
		return errors.New("a fault was impossible: check that its stores and region exist, and which stores are up")
	}
	return nil
}
