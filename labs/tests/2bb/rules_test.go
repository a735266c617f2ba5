// Package stage2bb_test grades exercise 2bb: proposing a client's write, and applying committed
// entries.
//
// This file contains the handout's rules and shared helpers. Package storetest drives the stores.
package stage2bb_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The rules from handout 2bb.
var (
	admitted = explain.Rule{ID: "INV-2bb.1",
		Says: "a request with the wrong region, peer or epoch gets the error that identifies the mistake, and " +
			"nothing is proposed"}
	leads = explain.Rule{ID: "INV-2bb.2",
		Says: "only the leader proposes, and only in the required term. Any other peer reports who the leader is"}
	fits = explain.Rule{ID: "INV-2bb.3",
		Says: "a batch is accepted as a whole or not at all: no keys outside the region, only client column " +
			"families, no sizes over the limits"}
	bounded = explain.Rule{ID: "INV-2bb.4",
		Says: "a write that can't be accepted now is refused as busy and has no effect"}
	acknowledged = explain.Rule{ID: "INV-2bb.5",
		Says: "a write is acknowledged when its own entry (same index and term) is applied here, and not before. " +
			"Only an empty write needs no entry"}
	lost = explain.Rule{ID: "INV-2bb.6",
		Says: "a proposal replaced by an entry from a later term is reported as stale and never takes effect"}
	waits = explain.Rule{ID: "INV-2bb.7",
		Says: "a caller waits until the outcome of its entry is known, even after leadership is lost, " +
			"and gets one answer"}
	cancelled = explain.Rule{ID: "INV-2bb.8",
		Says: "a cancelled write gets its outcome while the peer is the leader in the proposal's term. Otherwise it " +
			"gets Undetermined"}
	once = explain.Rule{ID: "INV-2bb.9",
		Says: "an entry's changes and the applied index are written in one batch. Each entry is applied exactly " +
			"once, no matter what survives a crash"}
	again = explain.Rule{ID: "INV-2bb.10",
		Says: "version, keys and column families are checked again at apply time. A write that doesn't fit changes " +
			"nothing on any replica"}
	corrupt = explain.Rule{ID: "INV-2bb.11",
		Says: "an entry that can't be applied stops the store. No entry is skipped"}
	covered = explain.Rule{ID: "INV-2bb.12",
		Says: "after a snapshot, any proposals it may include are undetermined. Proposals with a higher index but an " +
			"earlier term are stale"}
	together = explain.Rule{ID: "INV-2bb.13",
		Says: "a cluster of these stores preserves acknowledged writes and behaves like a single store"}
)

// lastIndex returns the index of the last entry in a store's log.
func lastIndex(s *storetest.Store) uint64 { return s.LogState().Last.Index }

// mustFail fails the test unless the request failed with an error of type E. It returns that error.
func mustFail[E error](c *storetest.Cluster, r *storetest.Request, why string) E {
	c.T.Helper()
	e, ok := storetest.ErrorAs[E](r)
	if !ok {
		c.Fail(fmt.Sprintf("%s fails with %T: %s", r.Name, e, why), "%s", r)
	}
	return e
}

// batch returns a batch containing ops.
func batch(ops ...engine.Op) *engine.Batch {
	b := new(engine.Batch)
	for _, op := range ops {
		b.Take(op)
	}
	return b
}

func putOp(cf engine.CF, key, value string) engine.Op {
	return engine.Op{Kind: engine.OpPut, CF: cf, Key: []byte(key), Value: []byte(value)}
}

func deleteOp(key string) engine.Op {
	return engine.Op{Kind: engine.OpDelete, CF: engine.Default, Key: []byte(key)}
}

// deleteRangeOp deletes the keys in [start, end). An empty end means no upper bound. An engine.Op
// of this kind stores end in its Value field.
func deleteRangeOp(start, end string) engine.Op {
	return engine.Op{Kind: engine.OpDeleteRange, CF: engine.Default, Key: []byte(start), Value: []byte(end)}
}

// checkNoProposal fails the test if the store's log has grown. before is the log's previous last
// index.
func checkNoProposal(c *storetest.Cluster, s *storetest.Store, before uint64) {
	c.T.Helper()
	c.Check(lastIndex(s) == before, fmt.Sprintf("store %d proposes nothing: its log ends at %d", s.ID, before),
		"the log ends at %d", lastIndex(s))
}

// model holds the expected contents of a data engine. It applies entries to a region that never
// changes.
type model struct {
	region region.Region
	pairs  [3]map[string]string // by column family: Default, Lock and Write
}

func newModel(r region.Region) *model {
	m := &model{region: r}
	for i := range m.pairs {
		m.pairs[i] = map[string]string{}
	}
	return m
}

// apply applies an entry. Only writes proposed at the region's Version change the model.
func (m *model) apply(e *raft.Entry) {
	if e.Type != raft.EntryNormal || len(e.Data) == 0 {
		return
	}
	cmd, err := command.Decode(e.Data)
	w, ok := cmd.(command.Write)
	if err != nil || !ok || w.Epoch.Version != m.region.Epoch.Version {
		return
	}
	for op := range w.Batch.Ops() {
		pairs := m.pairs[op.CF]
		switch op.Kind {
		case engine.OpPut:
			pairs[string(op.Key)] = string(op.Value)
		case engine.OpDelete:
			delete(pairs, string(op.Key))
		case engine.OpDeleteRange:
			start, end := string(op.Key), string(op.Value)
			for key := range pairs {
				if key >= start && (end == "" || key < end) {
					delete(pairs, key)
				}
			}
		}
	}
}

// String formats the pairs like storetest.Store.Pairs. Keys and values must be short and printable.
func (m *model) String() string {
	var lines []string
	for i, pairs := range m.pairs {
		var texts []string
		for _, key := range slices.Sorted(maps.Keys(pairs)) {
			texts = append(texts, key+"="+pairs[key])
		}
		if len(texts) > 0 {
			lines = append(lines, fmt.Sprintf("%v: %s", engine.CF(i), strings.Join(texts, " ")))
		}
	}
	return strings.Join(lines, "\n")
}

// checkData fails the test unless the store's data is the result of the entries up to its applied
// position. The log must still contain all of those entries.
func checkData(c *storetest.Cluster, s *storetest.Store) {
	c.T.Helper()
	applied := s.Applied().Index
	m := newModel(c.Regions()[0])
	entries := s.Entries()
	for i := range entries {
		if entries[i].Index <= applied {
			m.apply(&entries[i])
		}
	}
	if got := s.Pairs(); got != m.String() {
		c.Citing(once).Fail(fmt.Sprintf("store %d reflects all entries up to its applied index (%d): %s", s.ID, applied,
			m),
			"%s", got)
	}
}

// checkBatches returns a Cluster.Before hook that checks that each data engine batch contains an
// applied position, so that the data and the position are written atomically.
func checkBatches(c *storetest.Cluster) func(s *storetest.Store, e store.Effect) {
	return func(s *storetest.Store, e store.Effect) {
		w, ok := e.(store.WriteData)
		if !ok {
			return
		}
		positions := 0
		for op := range w.Batch.Ops() {
			// An applied position's key is 'a' followed by the 8-byte region id.
			isPositionKey := len(op.Key) == 1+8 && op.Key[0] == 'a'
			if op.CF == engine.Meta && isPositionKey {
				positions++
			}
		}
		c.Check(positions > 0, "each batch for the data engine contains an applied position",
			"store %d writes a batch of %d operations without one: %s",
			s.ID, w.Batch.Len(), storetest.FormatBatch(w.Batch))
		c.Citing(explain.NoRule).Check(w.Batch.Size() <= engine.MaxBatchSize,
			fmt.Sprintf("a batch is at most %d bytes, the engine's limit", engine.MaxBatchSize),
			"store %d writes a batch of %d bytes", s.ID, w.Batch.Size())
	}
}

// deliverAppend delivers an append to a store as if store 1 had sent it as leader of the given
// term, then calls Run. after and afterTerm are the index and term of the entry preceding the new
// ones.
func deliverAppend(
	c *storetest.Cluster, s *storetest.Store, term, after, afterTerm, commit uint64, entries ...raft.Entry,
) {
	c.T.Helper()
	m := storetest.Message(1, s.ID, raft.Message{
		Type:    raft.MsgApp,
		Term:    term,
		Index:   after,
		LogTerm: afterTerm,
		Commit:  commit,
		Entries: entries,
	})
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
}

// firstEpoch is the epoch of a bootstrapped region.
var firstEpoch = region.Epoch{ConfVer: 1, Version: 1}

// is reports whether an error has type E.
func is[E error](err error) bool {
	var e E
	return errors.As(err, &e)
}
