// Region splits. One log entry divides a region at one or more keys, and every replica applies it
// at the same index:
//
//	before the split           [ region 1                              )
//	after a split at g and p   [ region 1   )[ region 2   )[ region 3  )
//	                                         g             p
//
// No data is copied. Region 1 keeps its Raft group. Each new region gets a group of its own, with a
// peer on the same stores, and its log starts after InitialPosition. Package store writes these
// logs and runs the peers.

package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// ErrBadSplit : the region can't be split like this. The text says why.
var ErrBadSplit = errors.New("bad split")

// maxNewRegions bounds the regions that one split creates. Their records must fit into one batch.
const maxNewRegions = 256

// InitialPosition is where the log of a bootstrapped or split-off region starts. It is not 0, so
// that a peer without data can't apply the log from its beginning: it needs a snapshot, which tells
// it the region.
var InitialPosition = raftlog.Position{Index: 5, Term: 5}

// NewRegion is a region that a split creates on this store.
type NewRegion struct {
	From     uint64 // the region that was split
	Record   Record // the record of the new region's peer on this store
	Campaign bool   // this store led the region that was split, so the new peer campaigns at once
}

// Split proposes to split this peer's region. The argument id identifies the client's request. If
// Split returns an error, nothing was proposed, and the client gets that error.
//
// You may assume that this peer is the leader.
//
// Take these steps in order:
//  1. Check newRegions with checkSplit. If the split is impossible, return ErrBadSplit.
//  2. Encode a command.Split with newRegions and the present epoch of this peer's region. If it is
//     too large to encode, return ErrBadSplit too.
//  3. Propose the encoded command to raft (RawNode.Propose).
//  4. Pass id and the result of Propose, even if it is an error, to [Replica.trackProposal]. If
//     trackProposal returns an error, return it. Otherwise the request now waits, and gets its
//     answer when this peer applies the split.
//  5. Set r.split to the position (index and term) of the new entry, and return nil.
//
// Until this peer has applied the split, clients can't read with the lease. The helper splitPending
// checks r.split for that. A lease would be unsafe, because other stores can apply the split
// earlier, and accept writes for the new regions.
func (r *Replica) Split(id uint64, newRegions []command.NewRegion) error {
	if err := checkSplit(&r.region, newRegions); err != nil {
		return err
	}
	data, err := command.Encode(command.Split{Epoch: r.region.Epoch, Regions: newRegions})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadSplit, err)
	}
	if err := r.trackProposal(id, r.node.Propose(data)); err != nil {
		return err
	}
	r.split = raftlog.Position{Index: r.node.LastIndex(), Term: r.node.Term()}
	return nil
}

// splitPending reports whether this peer leads and has proposed a split or merge in its term that
// is not applied yet. r.split is the position of the newest such entry. Readers have no lease
// meanwhile.
func (r *Replica) splitPending() bool {
	return r.node.IsLeader() && r.split.Term == r.node.Term() && r.split.Index > r.applied.Index
}

// checkSplit returns ErrBadSplit unless the keys are inside the region and ascending, each new
// region has as many peers as the old one, and all ids are new. The result depends only on the
// arguments, so it is the same on every replica.
func checkSplit(reg *region.Region, regions []command.NewRegion) error {
	if len(regions) == 0 || len(regions) > maxNewRegions {
		return fmt.Errorf("%w: %d new regions, 1 to %d are possible", ErrBadSplit, len(regions), maxNewRegions)
	}

	// Each split key must be greater than the key before it.
	previous := reg.Range.Start

	// The ids that are in use. 0 is never a valid id.
	regionIDs := map[uint64]bool{0: true, reg.ID: true}
	peerIDs := map[uint64]bool{0: true}
	for _, p := range reg.Peers {
		peerIDs[p.ID] = true
	}
	for i := range regions {
		n := &regions[i]
		switch {
		case !reg.Range.Contains(n.Start):
			return fmt.Errorf("%w: key %q is not in the region %v", ErrBadSplit, n.Start, reg.Range)
		case bytes.Compare(n.Start, previous) <= 0:
			return fmt.Errorf("%w: key %q is not after %q", ErrBadSplit, n.Start, previous)
		case len(n.Start) > engine.MaxKeySize:
			return fmt.Errorf("%w: a key of %d bytes, the limit is %d", ErrBadSplit, len(n.Start), engine.MaxKeySize)
		case regionIDs[n.ID]:
			return fmt.Errorf("%w: region id %d is 0 or used already", ErrBadSplit, n.ID)
		case len(n.PeerIDs) != len(reg.Peers):
			return fmt.Errorf("%w: %d peers for region %d, but region %d has %d",
				ErrBadSplit, len(n.PeerIDs), n.ID, reg.ID, len(reg.Peers))
		}
		previous = n.Start
		regionIDs[n.ID] = true
		for _, id := range n.PeerIDs {
			if peerIDs[id] {
				return fmt.Errorf("%w: peer id %d of region %d is 0 or used already", ErrBadSplit, id, n.ID)
			}
			peerIDs[id] = true
		}
	}
	return nil
}

// SplitRegion splits oldRegion, and returns all resulting regions in the order of their keys. Each
// element of newRegions describes one new region: its ID, its first key Start, and the ids of its
// peers.
//
// You may assume that the split passes checkSplit. Change none of the arguments. In particular,
// don't modify the slice oldRegion.Peers, which other copies of the region share.
//
// All resulting regions have the same epoch. Its higher Version tells clients and the scheduler
// that these regions are newer than oldRegion:
//
//	ConfVer = oldRegion.Epoch.ConfVer
//	Version = oldRegion.Epoch.Version + len(newRegions)
//
// The first region of the result is a copy of oldRegion that has this epoch and ends at
// newRegions[0].Start. Nothing else differs from oldRegion.
//
// One new region follows for each element newRegions[i]:
//   - It ends where the next region starts. The last region ends where oldRegion ends. So each key
//     of oldRegion is in exactly one region.
//   - It has one peer for each peer of oldRegion. Peers[n] has the id newRegions[i].PeerIDs[n], and
//     is on the same store as oldRegion.Peers[n].
//
// Example: [a, z) with Version 4 is split at g and p. The result is [a, g), [g, p) and [p, z), all
// with Version 6.
func SplitRegion(oldRegion region.Region, newRegions []command.NewRegion) []region.Region {
	all := make([]region.Region, 0, 1+len(newRegions))
	remaining := oldRegion
	remaining.Epoch.Version += uint64(len(newRegions))
	all = append(all, remaining)
	for i := range newRegions {
		created := region.Region{ID: newRegions[i].ID, Epoch: remaining.Epoch}
		created.Range = region.Range{Start: newRegions[i].Start, End: oldRegion.Range.End}
		for n, p := range oldRegion.Peers {
			created.Peers = append(created.Peers, region.Peer{ID: newRegions[i].PeerIDs[n], StoreID: p.StoreID})
		}
		all[i].Range.End = created.Range.Start // all[i] is the region before created
		all = append(all, created)
	}
	return all
}

// applySplit applies the split c. The old region, a.region, becomes smaller, and one or more new
// regions get the rest of its keys. No data moves. Every replica applies the split at the same
// index. The returned error is the answer for the proposer. The work has four parts, in this order.
//
// Part 1: check the split. If one of these cases fits, change nothing, and return the error of the
// first one:
//  1. c.Epoch differs from a.region.Epoch. The error is an EpochNotMatchError whose list of regions
//     has one element, a.region.
//  2. The split is impossible: checkSplit returns an error.
//
// Part 2: compute the smaller region and the new regions (SplitRegion). Begin to collect the
// split's writes and deletions in an engine.Batch of your own. The first write is the record of
// a.peer with the smaller region (PutRecord).
//
// Part 3: go through the new regions. For each one, the first case that fits applies:
//  1. a.peer was removed: it is not among a.region.Peers. So the new region has no peer on this
//     store. Collect the deletion of the data in the new region's range ([Replica.deleteRange]).
//     Don't write or delete that region's record.
//  2. Config.Superseded reports true for the new region and its peer on this store. This store
//     applies the split late, so the split must not create that peer again. Collect the deletion of
//     the data in the new region's range, and don't write or delete that region's record. The
//     deletion harms no other peer, because this store accepts no snapshot that overlaps a.region.
//  3. Otherwise prepare the new region's peer on this store. This is the usual case.
//
// In case 3, prepare the new peer with these steps:
//  1. Make the new peer's ConfState from a.conf: in each list, replace the id of each old peer by
//     the id of the new region's peer on the same store. So voters stay voters, learners stay
//     learners, and a joint configuration stays joint. Example: the old peers 11, 12 and 13 are on
//     the same stores as the peers 21, 22 and 23. The voters 11 and 12 become the voters 21 and 22,
//     and the learner 13 becomes the learner 23.
//  2. Collect two writes: the new peer's record with that ConfState (PutRecord), and
//     InitialPosition as its applied position (PutApplied).
//  3. Add an element with that record to a.w.Created, so that the store creates the peer's log and
//     runs the peer. Set the element's field Campaign if a.peer is the leader of the old region.
//
// Part 4: finish the split, with these steps:
//  1. Ask batchFor for a batch with enough room for all collected writes and deletions, and put
//     them into it. So a restart finds the whole split or nothing of it.
//  2. Set a.region to the smaller region, so that the next entry applies to the smaller region.
//  3. Fail the pending reads (a.replica.reads), because their keys are perhaps in a new region now.
//     Their error is an EpochNotMatchError with only the smaller region. Given code in the store
//     adds the neighbouring regions to each EpochNotMatchError.
//  4. Tell the followers at once that the split is committed (BroadcastCommit). A new region can
//     elect a leader only when a quorum of its peers exists.
func (a *applier) applySplit(c *command.Split) error {
	if c.Epoch != a.region.Epoch {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	if err := checkSplit(&a.region, c.Regions); err != nil {
		return err
	}
	all := SplitRegion(a.region, c.Regions)
	var records engine.Batch
	PutRecord(&records, &Record{Peer: a.peer, Region: all[0], ConfState: a.conf})
	own := slices.Index(a.region.Peers, a.peer)
	// In each new region, this store's peer is Peers[own], as in the old region. own is -1 if
	// a.peer was removed.
	for _, created := range all[1:] {
		if own < 0 || a.replica.cfg.Superseded(created.ID, created.Peers[own].ID) {
			a.replica.deleteRange(a.w, &records, created.Range)
			continue
		}
		peer := created.Peers[own]
		rec := Record{Peer: peer, Region: created, ConfState: renameMembers(a.conf, a.region.Peers, created.Peers)}
		PutRecord(&records, &rec)
		PutApplied(&records, created.ID, InitialPosition)
		a.w.Created = append(a.w.Created, NewRegion{From: a.id, Record: rec, Campaign: a.replica.node.IsLeader()})
	}
	a.batchFor(records.Size()).Append(&records)
	a.region = all[0]
	a.replica.reads.failAll(&region.EpochNotMatchError{Current: []region.Region{a.region}}, a.w)
	a.replica.node.BroadcastCommit()
	return nil
}

// renameMembers returns conf with the id of each peer from[i] replaced by the id of to[i].
func renameMembers(conf raft.ConfState, from, to []region.Peer) raft.ConfState {
	rename := func(ids []uint64) (renamed []uint64) {
		for i, p := range from {
			if slices.Contains(ids, p.ID) {
				renamed = append(renamed, to[i].ID)
			}
		}
		slices.Sort(renamed)
		return renamed
	}
	return raft.ConfState{
		Voters:         rename(conf.Voters),
		VotersOutgoing: rename(conf.VotersOutgoing),
		Learners:       rename(conf.Learners),
		LearnersNext:   rename(conf.LearnersNext),
		AutoLeave:      conf.AutoLeave,
	}
}

// HardState returns the term and vote of this peer, which may not be durable yet.
func (r *Replica) HardState() raft.HardState { return r.node.HardState() }

// Replaying reports whether this peer still has to apply entries that were already committed when
// the peer was opened. It can apply them without the help of another peer.
func (r *Replica) Replaying() bool { return r.applied.Index < r.replayTo }

// Campaign starts an election at once, if this peer may vote.
func (r *Replica) Campaign() { _ = r.node.Campaign() }
