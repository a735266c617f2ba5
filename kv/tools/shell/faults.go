// The faults that a user makes with kill, pause and partition, as a part of the health report.

package shell

import (
	"fmt"
	"slices"
	"strings"

	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// ExplainFaults returns the health report of a cluster whose processes the shell controls. Each
// fault of a store comes first, with the command that undoes it.
//
// The scheduler notices a fault only after seconds, and can only guess its cause. So the fault
// replaces the scheduler's problems that merely repeat it, and the ones that rest on the last
// report of a leader that is gone.
func ExplainFaults(health scheduler.Health, stores []Process) scheduler.Health {
	var explained scheduler.Health
	var commands []string
	faulty := map[uint64]bool{} // by store id
	for _, s := range stores {
		for _, f := range faultsOf(s) {
			command := fmt.Sprint(f.undo, " ", s.Store)
			commands = append(commands, command)
			faulty[s.Store] = true
			explained = append(explained, cluster.Problem{
				Kind: f.kind, Critical: true, Store: s.Store, What: f.what, Remedy: "to undo that, run " + command,
			})
		}
	}

	led := ledRegions(stores)
	for _, p := range health {
		p.Remedy = strings.ReplaceAll(p.Remedy, "tinykv shell ", "") // the reader is in the shell
		switch {
		case len(commands) == 0:
		case slices.Contains(symptomsOfAStore, p.Kind) && faulty[p.Store]:
			continue
		case slices.Contains(outages, p.Kind):
			p.Remedy = "run " + strings.Join(commands, ", and ")
		case len(p.Regions) > 0:
			p.Regions = slices.DeleteFunc(slices.Clone(p.Regions), func(id uint64) bool { return !led[id] })
			if len(p.Regions) == 0 {
				continue
			}
		}
		explained = append(explained, p)
	}
	return explained
}

var (
	// symptomsOfAStore are the problems that the scheduler sees in a store with a fault.
	symptomsOfAStore = []cluster.Kind{cluster.Disconnected, cluster.Down, cluster.DownPeer, cluster.PendingPeer}
	// outages are the problems that several faults can cause together. The scheduler of a
	// standalone store shares the faults of that store.
	outages = []cluster.Kind{cluster.NoMajority, cluster.NoLeader, cluster.NoScheduler}
)

// fault is something that has happened to a store, and that a command undoes.
type fault struct {
	kind cluster.Kind // the problem as which the scheduler will see it
	what string
	undo string // the name of the command
}

// faultsOf returns the faults of a store, in the order in which to undo them.
func faultsOf(s Process) (faults []fault) {
	switch {
	case s.PID == 0:
		faults = append(faults, fault{cluster.Disconnected, "its process isn't running", "restart"})
	case s.State == "paused":
		faults = append(faults, fault{cluster.Disconnected, "its process is paused", "resume"})
	}
	if s.Cut {
		faults = append(faults, fault{cluster.DownPeer, "it is cut off from the other stores", "heal"})
	}
	return faults
}

// ledRegions returns the ids of the regions that some store claims to lead.
func ledRegions(stores []Process) map[uint64]bool {
	led := map[uint64]bool{}
	for _, s := range stores {
		for _, r := range s.Regions {
			if r.Leader == s.Store {
				led[r.ID] = true
			}
		}
	}
	return led
}
