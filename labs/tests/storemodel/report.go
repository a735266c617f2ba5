// The story of a case, and how a failure is reported. The story has one line for each step, and a
// failure prints it.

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

// add appends a text to the last step.
func (w *world) add(text string) {
	if text != "" {
		w.story[len(w.story)-1] += text
		w.c.Logf("    %s", strings.TrimLeft(text, ",; "))
	}
}

// count returns "1 tick" or "2 ticks".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// describeConfig lists the options that are on, each after a semicolon.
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
func (w *world) has(id string) bool {
	return slices.ContainsFunc(w.script.Rules, func(r explain.Rule) bool { return r.ID[len("INV-"):] == id })
}

// failf ends the case. The argument want says what should hold, and format and args say what holds
// instead. The argument rules has the ids of the rules that demand the check, from all stages, such
// as "2ba.4 2cb.10".
func (n *node) failf(rules, want, format string, args ...any) {
	name := fmt.Sprint("store ", n.ID)
	n.report(name, rules, name+": "+want, fmt.Sprintf(format, args...))
}

// fail is like failf, but prints the state of the store as what holds instead: only that of
// the regions which want names, if it names any. Here want is a format, and args are its arguments.
func (n *node) fail(rules, want string, args ...any) {
	want = fmt.Sprintf(want, args...)
	n.failf(rules, want, "%s", strings.ReplaceAll(n.Store.Describe(want), "; ", "\n    "))
}

// check calls fail unless ok.
func (n *node) check(ok bool, rules, want string, args ...any) {
	if !ok {
		n.fail(rules, want, args...)
	}
}

// named adds the name of an invariant to what must hold. The documentation of package kv/sim lists
// the names.
func named(invariant, want string) string { return want + " (invariant " + invariant + ")" }

// failInvariant is fail for a check that the simulator makes, too.
func (n *node) failInvariant(invariant, rules, want string, args ...any) {
	n.fail(rules, "%s", named(invariant, fmt.Sprintf(want, args...)))
}

// checkInvariant calls failInvariant unless ok.
func (n *node) checkInvariant(invariant string, ok bool, rules, want string, args ...any) {
	if !ok {
		n.failInvariant(invariant, rules, want, args...)
	}
}

// require ends the case if the model has found a violation.
func (n *node) require(v *regionmodel.Violation, rules string) {
	if v != nil {
		n.failf(rules, named(v.Invariant, v.Want), "%s", v.Got)
	}
}

// report ends the case. The failure shows the story, and the last effects whose text contains the
// first argument, such as "store 2". An effect is an action of a store, such as a write to disk.
func (w *world) report(about, rules, want, got string) {
	steps := slices.Clone(w.story)
	if w.Cluster != nil { // it is nil while the cluster is being created
		withHeartbeats := strings.Contains(strings.ToLower(want+got), "heartbeat")
		for _, effect := range w.lastEffects(about, withHeartbeats) {
			steps = append(steps, "    "+effect)
		}
	}
	explain.Cite(w.c, w.script.Rules, rules, strings.Join(steps, "\n"), want, got)
}

// lastEffects returns the last recorded effects whose text contains the first argument. It leaves
// out heartbeats unless withHeartbeats is true.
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

// reporter implements storetest.Rule. It reports the failures that package storetest finds by
// itself. They concern no particular store and cite no rule, so it passes two empty strings to
// report.
type reporter struct{ *world }

func (r reporter) Failed(_ testing.TB, _, want, got string, _ ...string) { r.report("", "", want, got) }

func (r reporter) Interrupted(_ testing.TB, what, _, want, got string) {
	r.report("", "", want, what+": "+got)
}
