// Reading the log of a running store.

package logview

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/proto/storepb"
	"tinykv/raft"
)

// maxReadBytes is how much of its log a running store reads for one request. It serves nothing else
// meanwhile.
const maxReadBytes = 16 << 20

// notRead stands for the commands past maxReadBytes.
const notRead = "(not read: ask for fewer entries)"

// Store is the part of raftstore.RaftStore that the service needs.
type Store interface {
	InspectLog(ctx context.Context, read func(raftlog.Log)) error
	View(regionID uint64) *replica.View
}

// Register adds storepb.RaftLogServer to a store's server.
func Register(g *grpc.Server, s Store) { storepb.RegisterRaftLogServer(g, service{store: s}) }

type service struct {
	storepb.UnimplementedRaftLogServer
	store Store
}

// ReadLog implements storepb.RaftLogServer.
func (s service) ReadLog(ctx context.Context, req *storepb.ReadLogRequest) (*storepb.ReplicaLog, error) {
	if len(req.Indexes) > MaxEntries {
		return nil, status.Errorf(codes.InvalidArgument, "ask for at most %d entries", MaxEntries)
	}
	var (
		view    *replica.View
		read    excerpt
		readErr error
	)
	err := s.store.InspectLog(ctx, func(log raftlog.Log) {
		if view = s.store.View(req.RegionId); view != nil {
			read, readErr = readExcerpt(log, req.RegionId, req.Indexes, maxReadBytes)
		}
	})
	switch {
	case err != nil:
		return nil, status.Error(codes.Unavailable, err.Error())
	case readErr != nil:
		return nil, status.Error(codes.DataLoss, readErr.Error())
	case view == nil:
		return nil, status.Error(codes.NotFound, "it has no replica of the region")
	}
	log := read.describe() // decoding takes a while, so it is done outside the store's loop
	log.Role = view.State.String()
	log.Committed = max(log.Committed, view.Committed) // either may lag
	log.Applied = view.Applied.Index
	return log, nil
}

// excerpt is the state of a log and some of its entries.
type excerpt struct {
	state   raftlog.State
	entries []raft.Entry
	whole   int // the entries after the first whole ones have no data
}

// readExcerpt reads those of the indexes that a region's log has. Once it has read maxBytes, it
// takes only the terms of the other entries.
func readExcerpt(log raftlog.Log, region uint64, indexes []uint64, maxBytes int) (e excerpt, err error) {
	if e.state, _, err = log.State(region); err != nil {
		return e, err
	}
	for _, index := range indexes {
		if index <= e.state.Truncated.Index || index > e.state.Last.Index {
			continue
		}
		if maxBytes <= 0 {
			term, err := log.Term(region, index)
			if err != nil {
				return e, err
			}
			e.entries = append(e.entries, raft.Entry{Index: index, Term: term})
			continue
		}
		entries, err := log.Entries(region, index, index+1, 0)
		if err != nil {
			return e, err
		}
		e.entries = append(e.entries, entries[0])
		e.whole++
		maxBytes -= len(entries[0].Data)
	}
	return e, nil
}

func (e excerpt) describe() *storepb.ReplicaLog {
	log := &storepb.ReplicaLog{
		Term:      e.state.Hard.Term,
		Compacted: e.state.Truncated.Index,
		Last:      e.state.Last.Index,
		Committed: e.state.Hard.Commit,
	}
	for i, entry := range e.entries {
		described := &storepb.DescribedEntry{Index: entry.Index, Term: entry.Term, Command: notRead}
		if i < e.whole {
			described.Command = describe(entry)
		}
		log.Entries = append(log.Entries, described)
	}
	return log
}
