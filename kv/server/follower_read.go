// Follower reads (replica_read). For a raw read, the storage's snapshot is enough.
//
// A transactional read needs one more step. The leader gives a fast commit (an async or one-phase
// commit) a timestamp above all the reads it knows about (package fastcommit), but it doesn't know
// about reads on followers. So the follower first sends the leader a scan with limit 0 at the
// read's timestamp. Like any read, the scan makes the leader record that timestamp and wait for
// fast commits in progress. After that, every fast commit either has already been written or will
// get a higher timestamp.
//
// TiKV avoids this round trip: its read index request carries the timestamp.

package server

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// announceTimeout is the timeout for the request to the leader.
const announceTimeout = 5 * time.Second

// leaderOnly returns the context without replica_read.
func leaderOnly(rc *kvrpcpb.Context) *kvrpcpb.Context {
	if rc.GetReplicaRead() {
		rc = proto.CloneOf(rc)
		rc.ReplicaRead = false
	}
	return rc
}

// snapshotOfAnyReplica returns the snapshot for a read at ts. A follower serves the read if the
// client allows it and the leader has accepted the timestamp. Otherwise the client gets
// NotLeaderError and asks the leader directly.
func (s *Server) snapshotOfAnyReplica(ctx context.Context, rc *kvrpcpb.Context, ts uint64) (engine.Snapshot, error) {
	snap, err := s.storage.Snapshot(ctx, leaderOnly(rc))
	notLeader, isFollower := errors.AsType[*region.NotLeaderError](err)
	if !isFollower || !rc.GetReplicaRead() {
		return snap, err
	}
	if announced := s.announceRead(ctx, rc, notLeader.Leader, ts); announced {
		return s.storage.Snapshot(ctx, rc)
	}
	return snap, err
}

// announceRead sends the leader a scan with limit 0 at ts and reports whether it succeeded.
func (s *Server) announceRead(ctx context.Context, rc *kvrpcpb.Context, leader region.Peer, ts uint64) bool {
	if s.connect == nil || leader == (region.Peer{}) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	store, err := s.connect(ctx, leader.StoreID)
	if err != nil {
		return false
	}
	toLeader := &kvrpcpb.Context{
		ClusterId:   rc.GetClusterId(),
		RegionId:    rc.GetRegionId(),
		RegionEpoch: rc.GetRegionEpoch(),
		Peer:        regionpb.FromPeer(leader),
	}
	resp, err := store.KvScan(ctx, &kvrpcpb.ScanRequest{Context: toLeader, Version: ts})
	return err == nil && resp.GetRegionError() == nil && resp.GetError() == nil
}
