// Bootstrap: the initial state of a region on a store.

package store

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Bootstrap writes the initial state for this store's peer of r: an empty log that starts after
// replica.InitialPosition, and r's peers as voters. Every store that has a peer in r must be
// bootstrapped with the same r before Open is called.
//
// Existing state is preserved, so Bootstrap can be called again, even after a crash.
func Bootstrap(log raftlog.Log, data engine.Engine, r region.Region, storeID uint64) error {
	peer, ok := r.PeerOn(storeID)
	if !ok {
		return fmt.Errorf("bootstrap: region %d has no peer on store %d", r.ID, storeID)
	}
	// Create the log first: if Open finds a record without a log, it assumes the log was lost.
	if err := bootstrapLog(log, r.ID); err != nil {
		return fmt.Errorf("bootstrap of region %d: %w", r.ID, err)
	}
	if err := bootstrapData(data, r, peer); err != nil {
		return fmt.Errorf("bootstrap of region %d: %w", r.ID, err)
	}
	return nil
}

// bootstrapLog durably creates an empty log for a region, unless one already exists.
func bootstrapLog(log raftlog.Log, id uint64) error {
	_, exists, err := log.State(id)
	if err != nil {
		return err
	}
	if exists {
		return nil // an earlier Bootstrap created the log
	}
	start := replica.InitialPosition
	var b raftlog.Batch
	b.Create(id, start, raft.HardState{Term: start.Term, Commit: start.Index})
	return log.Write(&b, engine.Synced)
}

// bootstrapData durably writes peer's record and applied position, unless the region already has a
// record.
func bootstrapData(data engine.Engine, r region.Region, peer region.Peer) error {
	s, err := data.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	_, exists, err := replica.ReadRecord(s, r.ID)
	if err != nil {
		return err
	}
	if exists {
		return nil // an earlier Bootstrap wrote the record
	}
	rec := replica.Record{Peer: peer, Region: r}
	for _, p := range r.Peers {
		rec.ConfState.Voters = append(rec.ConfState.Voters, p.ID)
	}
	var b engine.Batch
	replica.PutRecord(&b, &rec)
	replica.PutApplied(&b, r.ID, replica.InitialPosition)
	return data.Write(&b, engine.Synced)
}
