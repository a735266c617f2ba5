// Text for event logs and failures.

package sim

import (
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"

	"tinykv/internal/simkit"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// describeMessage formats a message in rafttest notation, with stores instead of peers and with
// commands decoded.
func (c *Cluster) describeMessage(m *replica.Message) string {
	r := m.Raft
	r.From, r.To = m.From.StoreID, m.To.StoreID
	if m.Kind == replica.KindSplitNotice {
		return fmt.Sprintf("region %d: %d->%d split %d/%d is committed",
			m.RegionID, r.From, r.To, m.Split.Index, m.Split.Term)
	}
	if m.Kind != replica.KindRaft {
		return fmt.Sprintf("region %d: %d->%d %v", m.RegionID, r.From, r.To, m.Kind)
	}
	r.Entries = make([]raft.Entry, len(m.Raft.Entries))
	for i := range r.Entries {
		r.Entries[i] = c.readable(&m.Raft.Entries[i])
	}
	return fmt.Sprintf("region %d: %s", m.RegionID, rafttest.FormatMessage(&r))
}

// readable returns a copy of an entry with Data replaced by a description of the command.
func (c *Cluster) readable(e *raft.Entry) raft.Entry {
	readable := *e
	if e.Type != raft.EntryNormal || len(e.Data) == 0 {
		return readable
	}
	decoded, err := command.Decode(e.Data)
	switch d := decoded.(type) {
	case command.Write:
		readable.Data = []byte(describeBatch(d.Batch))
	case command.Split:
		readable.Data = []byte("split")
		for _, n := range d.Regions {
			readable.Data = fmt.Appendf(readable.Data, " at %q: region %d", n.Start, n.ID)
		}
	case command.ComputeChecksum:
		readable.Data = []byte("compute the checksum")
	case command.CompactLog:
		readable.Data = fmt.Appendf(nil, "compact to %d", d.Index)
	case command.PrepareMerge:
		readable.Data = fmt.Appendf(nil, "prepare the merge into region %d at epoch %v", d.Target, d.TargetEpoch)
	case command.CommitMerge:
		readable.Data = fmt.Appendf(nil, "merge region %d, prepared at %d", d.Source, d.Index)
	case command.RollbackMerge:
		readable.Data = fmt.Appendf(nil, "roll back the merge prepared at %d", d.Index)
	default: // the data can't be decoded
		readable.Data = fmt.Append(nil, err)
	}
	return readable
}

// describeCall formats an attempt: "call 7, request 40: put key01, the pair = v17".
func (c *Cluster) describeCall(a *attempt) string {
	if a.call == nil {
		return fmt.Sprintf("the operator's request %d", a.id)
	}
	if a.call.command != nil {
		return fmt.Sprintf("request %d: %s", a.id, a.call.command.Text)
	}
	s := fmt.Sprintf("call %d, request %d: %v %s", a.call.id, a.id, a.call.kind, c.keyNames(a.call.keys))
	if a.call.kind == callPut || a.call.kind == callSwap {
		s += " = " + valueName(a.value)
	}
	if !a.call.done {
		return s
	}
	switch {
	case a.call.unknown:
		s += ": unknown"
	case a.call.err != nil:
		s += ": " + a.call.err.Error()
	case a.call.kind == callGet || a.call.kind == callSwap:
		s += fmt.Sprintf(": %v", a.reply.values)
	}
	return s
}

// describeView formats a view: "t7, applied 20, log 6 to 21, leader on store 2". t7 is the term.
func describeView(v *replica.View) string {
	s := fmt.Sprintf("t%d, applied %d, log %d to %d, leader on store %d",
		v.Term, v.Applied.Index, v.Truncated.Index+1, v.Last, v.Leader.StoreID)
	if v.LeaseUntil > 0 {
		s += fmt.Sprintf(", lease to %.2f", ticks(v.LeaseUntil))
	}
	if v.Installing {
		s += ", installing"
	}
	if v.Removed {
		s += ", removed"
	}
	return s
}

// describe returns the state of every store.
func (c *Cluster) describe() string {
	var lines []string
	for _, p := range c.processes {
		line := fmt.Sprintf("store %d: ", p.id)
		switch {
		case p.lost:
			line += "lost permanently"
		case !p.Running():
			line += "down"
		default:
			line += fmt.Sprintf("%d requests wait", len(p.waiting))
			if p.InTurn() {
				line += ", busy"
			}
			if p.paused() {
				line += ", paused"
			}
		}
		lines = append(lines, line)
		for _, r := range p.replicas {
			if p.Running() && r.view.Peer.ID != 0 {
				lines = append(lines, fmt.Sprintf("  region %d: %s", r.id, describeView(&r.view)))
			}
		}
	}
	return strings.Join(lines, "\n")
}

// hashMessage adds a delivered message to the run's hash and the event log.
func (c *Cluster) hashMessage(p *process, m *replica.Message) {
	r := &m.Raft
	c.hash = simkit.Mix(c.hash, uint64(c.now), uint64(m.Kind), uint64(r.Type), m.RegionID, r.From, r.To, r.Term)
	c.hash = simkit.Mix(c.hash, r.LogTerm, r.Index, r.Commit, r.Hint, r.Context, uint64(len(r.Entries)))
	if c.opts.LogEvents {
		c.logf(p, "receives %s", c.describeMessage(m))
	}
}

// annotate adds an event to the history page.
func (c *Cluster) annotate(format string, args ...any) {
	if !c.opts.Record {
		return
	}
	c.history.notes = append(c.history.notes, porcupine.Annotation{
		Tag:         "stores",
		Start:       int64(c.now),
		End:         int64(c.now),
		Description: fmt.Sprintf(format, args...),
	})
}
