// The story of a case, and how failures are reported. The story has one line per step and is
// printed on failure.

package storemodel

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// sayf adds a step to the story.
func (w *world) sayf(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
	w.c.Logf("%s", w.story[len(w.story)-1])
}

// add appends text to the last step.
func (w *world) add(text string) {
	if text != "" {
		w.story[len(w.story)-1] += text
		w.c.Logf("    %s", strings.TrimLeft(text, ",; "))
	}
}

// count returns a string such as "1 tick" or "2 ticks".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// describeConfig lists the enabled options, each preceded by a semicolon.
func describeConfig(cfg *store.Config) (text string) {
	if cfg.Raft.ReadMode == raft.ReadLease {
		text += "; leases"
	}
	if cfg.Limits.CompactEntries > 0 {
		text += "; short logs"
	}
	if cfg.AsyncApply {
		text += "; AsyncApply"
	}
	if cfg.AsyncLogWrites {
		text += "; AsyncLogWrites"
	}
	return text
}

// has reports whether the stage under test has the rule with this id, such as "2bc.11".
func (w *world) has(id string) bool { return explain.Find(w.script.Rules, id).ID != "" }

// failf fails the case. want says what should hold, and format and args say what holds instead.
// rules lists the ids of the rules, from all stages, that are broken if the check fails, such as
// "2ba.2 2cc.7". It may be empty.
func (n *node) failf(rules, want, format string, args ...any) {
	name := fmt.Sprint("store ", n.ID)
	n.report(name, rules, name+": "+want, fmt.Sprintf(format, args...))
}

// fail is like failf, but prints the store's state as what holds instead. If want names any
// regions, only their state is printed. Here want is a format string and args are its arguments.
func (n *node) fail(rules, want string, args ...any) {
	want = fmt.Sprintf(want, args...)
	n.failf(rules, want, "%s", strings.ReplaceAll(n.Store.Describe(want), "; ", "\n    "))
}

// check calls fail if ok is false.
func (n *node) check(ok bool, rules, want string, args ...any) {
	if !ok {
		n.fail(rules, want, args...)
	}
}

// checkJobs checks that the store may start a job while others of its kind are running.
func (n *node) checkJobs(others, limit int, rules, want string) {
	if others >= limit {
		n.failf(rules, want, "it starts one while %d are running", others)
	}
}

// named appends an invariant's name to want. The names are listed in the documentation for package
// kv/sim.
func named(invariant, want string) string { return want + " (invariant " + invariant + ")" }

// failInvariant is like fail, for a check that the simulator also performs.
func (n *node) failInvariant(invariant, rules, want string, args ...any) {
	n.fail(rules, "%s", named(invariant, fmt.Sprintf(want, args...)))
}

// checkInvariant calls failInvariant if ok is false.
func (n *node) checkInvariant(invariant string, ok bool, rules, want string, args ...any) {
	if !ok {
		n.failInvariant(invariant, rules, want, args...)
	}
}

// require fails the case if the model has found a violation.
func (n *node) require(v *regionmodel.Violation, rules string) {
	if v != nil {
		n.failf(rules, named(v.Invariant, v.Want), "%s", v.Got)
	}
}

// report fails the case. It prints the story and the most recent effects whose text contains the
// first argument, such as "store 2". An effect is an action taken by a store, such as a disk write.
func (w *world) report(about, rules, want, got string) {
	steps := slices.Clone(w.story)
	if w.Cluster != nil { // nil while the cluster is being created
		withHeartbeats := strings.Contains(strings.ToLower(want+got), "heartbeat")
		for _, effect := range w.lastEffects(about, withHeartbeats) {
			steps = append(steps, "    "+effect)
		}
	}
	explain.Find(w.script.Rules, rules).Failed(w.c, strings.Join(steps, "\n"), want, got)
}

// lastEffects returns the most recently recorded effects whose text contains the first argument. It
// omits heartbeats unless withHeartbeats is true.
func (w *world) lastEffects(about string, withHeartbeats bool) (effects []string) {
	const shown = 10
	for _, step := range w.Recorded() {
		if strings.Contains(step, about) && (withHeartbeats || !strings.Contains(step, ": Heartbeat")) {
			effects = append(effects, step)
		}
	}
	effects = slices.Compact(effects)
	return effects[max(0, len(effects)-shown):]
}

// reporter implements storetest.Rule. It reports the failures that package storetest detects on its
// own. They aren't tied to a particular store or rule, so it passes two empty strings to report.
type reporter struct{ *world }

func (r reporter) Failed(_ testing.TB, _, want, got string, _ ...string) { r.report("", "", want, got) }

func (r reporter) Interrupted(_ testing.TB, what, _, want, got string) {
	r.report("", "", want, what+": "+got)
}
