// Faults that a user injects with kill, pause and partition, as part of the health report.

package shell

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tinykv/kv/client"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// ExplainFaults returns the health report for a cluster whose processes the shell controls. Store
// faults come first, each with the command that undoes it.
//
// The scheduler takes seconds to notice a fault and can only guess its cause. The fault therefore
// replaces any of the scheduler's problems that merely repeat it or are based on the last report
// from a leader that is gone.
func ExplainFaults(health scheduler.Health, stores []Process) scheduler.Health {
	var explained scheduler.Health
	var commands []string
	faulty := map[uint64]bool{} // by store id
	for _, s := range stores {
		for _, f := range faultsOf(s) {
			command := fmt.Sprint(remedyPrefix, f.undo, " ", s.Store)
			commands = append(commands, command)
			faulty[s.Store] = true
			explained = append(explained, cluster.Problem{
				Kind: f.kind, Critical: true, Store: s.Store, What: f.what, Remedy: "to undo that, run " + command,
			})
		}
	}

	led := ledRegions(stores)
	for _, p := range health {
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

// networkDetail matches the end of an error from the point where it quotes gRPC.
var networkDetail = regexp.MustCompile(`(?s) \(?(last error: .*)?(rpc|connection) error.*`)

// withRepair takes a command's error. If the command's outcome never arrived and the user has
// injected faults, it returns an error that names the commands that undo them instead of quoting
// gRPC.
func (s *Shell) withRepair(ctx context.Context, err error) error {
	unanswered := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrUndetermined) ||
		networkDetail.MatchString(err.Error())
	if s.opts.Processes == nil || !unanswered || errors.Is(err, errPartial) || errors.Is(err, context.Canceled) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), healthTimeout)
	defer cancel()
	var commands []string
	for _, store := range s.opts.Processes.List(ctx) {
		for _, f := range faultsOf(store) {
			commands = append(commands, s.hint(f.undo, [][]byte{[]byte(decimal(store.Store))}))
		}
	}
	if len(commands) == 0 {
		return err
	}
	text := networkDetail.ReplaceAllString(err.Error(), "")
	if strings.HasSuffix(text, ",") || strings.HasSuffix(text, ":") {
		text += " no response"
	}
	return rewordedError{text + "; not all stores are working: run " + strings.Join(commands, ", and "), err}
}

// rewordedError is an error with another text.
type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.cause }

var (
	// symptomsOfAStore are the problems the scheduler sees in a faulty store.
	symptomsOfAStore = []cluster.Kind{cluster.Disconnected, cluster.Down, cluster.DownPeer, cluster.PendingPeer}
	// outages are the problems that a combination of faults can cause. A standalone store's
	// scheduler shares that store's faults.
	outages = []cluster.Kind{cluster.NoMajority, cluster.NoLeader, cluster.NoScheduler}
)

// fault is something that has happened to a store and that a command can undo.
type fault struct {
	kind cluster.Kind // how the scheduler will classify it
	what string
	undo string // the command name
}

// faultsOf returns a store's faults in the order they should be undone.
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
