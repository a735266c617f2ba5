// Region splits. One log entry divides a region at one or more keys, and every replica applies it
// at the same index:
//
//	before the split           [ region 1                              )
//	after a split at g and p   [ region 1   )[ region 2   )[ region 3  )
//	                                         g             p
//
// No data is copied. Region 1 keeps its Raft group. Each new region gets its own group, with peers
// on the same stores, and its log starts after InitialPosition. Package store writes these logs and
// runs the peers.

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

// ErrBadSplit means that the region can't be split as requested. The error text says why.
var ErrBadSplit = errors.New("bad split")

// Limits on a single split, whose changes must fit in one batch. A key can appear in the batch
// twelve times: it bounds two regions, and a store may have to delete both in each column family.
const (
	maxNewRegions = 2048    // as many keys as TiKV's client sends in one request
	maxSplitBytes = 1 << 20 // total across all keys
)

// InitialPosition is where the log of a bootstrapped or split-off region starts. It is not 0, so
// that a peer without data can't apply the log from the beginning and instead needs a snapshot,
// which describes the region.
var InitialPosition = raftlog.Position{Index: 5, Term: 5}

// NewRegion is a region that a split creates on this store.
type NewRegion struct {
	From     uint64 // the region that was split
	Record   Record // the record of the new region's peer on this store
	Campaign bool   // this store led the region that was split, so the new peer campaigns immediately
}

// Split proposes splitting this peer's region. The caller has checked that the peer is the leader.
// Request id is answered when this peer applies the split. Until then, readers have no lease
// ([Replica.splitPending]).
//
// On error, nothing has been proposed. Errors: ErrBadSplit if the command is too large to encode;
// errors from [Replica.admitSplit] and [Replica.trackProposal].
func (r *Replica) Split(id uint64, newRegions []command.NewRegion) error {
	if err := r.admitSplit(newRegions); err != nil {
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

// admitSplit returns the first reason not to propose a split: an error from CheckLeader, an error
// from [checkSplit], or a BusyError until every region from the last split has committed an entry
// (last_split.go).
func (r *Replica) admitSplit(newRegions []command.NewRegion) error {
	if err := r.CheckLeader(&RequestContext{}); err != nil {
		return err
	}
	if err := checkSplit(&r.region, newRegions); err != nil {
		return err
	}
	return r.checkLastSplit()
}

// splitPending reports whether this peer is the leader and has proposed a split or merge in its
// term that hasn't been applied yet. r.split is the position of the latest such entry. While it is
// pending, readers have no lease.
func (r *Replica) splitPending() bool {
	return r.node.IsLeader() && r.split.Term == r.node.Term() && r.split.Index > r.applied.Index
}

// checkSplit returns ErrBadSplit unless the keys are inside the region and in ascending order, each
// new region has as many peers as the old one, and all ids are new and nonzero. There must be 1 to
// maxNewRegions keys. No key may exceed engine.MaxKeySize, and their total size may not exceed
// maxSplitBytes. The result depends only on the arguments, so it is the same on every replica.
func checkSplit(reg *region.Region, regions []command.NewRegion) error {
	if len(regions) == 0 || len(regions) > maxNewRegions {
		return fmt.Errorf("%w: %d new regions, must be 1 to %d", ErrBadSplit, len(regions), maxNewRegions)
	}

	size := 0
	for i := range regions {
		size += len(regions[i].Start)
	}
	if size > maxSplitBytes {
		return fmt.Errorf("%w: keys total %d bytes, the limit is %d: split at fewer keys at a time",
			ErrBadSplit, size, maxSplitBytes)
	}

	// Each split key must be greater than the key before it.
	previous := reg.Range.Start

	// The ids already in use. 0 is never a valid id.
	regionIDs := map[uint64]bool{0: true, reg.ID: true}
	peerIDs := map[uint64]bool{0: true}
	for _, p := range reg.Peers {
		peerIDs[p.ID] = true
	}
	for i := range regions {
		n := &regions[i]
		switch {
		case !reg.Range.Contains(n.Start):
			return fmt.Errorf("%w: key %q is not in region %v", ErrBadSplit, n.Start, reg.Range)
		case bytes.Compare(n.Start, previous) <= 0:
			return fmt.Errorf("%w: key %q is not after %q", ErrBadSplit, n.Start, previous)
		case len(n.Start) > engine.MaxKeySize:
			return fmt.Errorf("%w: key is %d bytes, the limit is %d", ErrBadSplit, len(n.Start), engine.MaxKeySize)
		case regionIDs[n.ID]:
			return fmt.Errorf("%w: region id %d is 0 or already used", ErrBadSplit, n.ID)
		case len(n.PeerIDs) != len(reg.Peers):
			return fmt.Errorf("%w: %d peers for region %d, but region %d has %d",
				ErrBadSplit, len(n.PeerIDs), n.ID, reg.ID, len(reg.Peers))
		}
		previous = n.Start
		regionIDs[n.ID] = true
		for _, id := range n.PeerIDs {
			if peerIDs[id] {
				return fmt.Errorf("%w: peer id %d of region %d is 0 or already used", ErrBadSplit, id, n.ID)
			}
			peerIDs[id] = true
		}
	}
	return nil
}

// SplitRegion returns the regions that result from a split, in key order. The split must pass
// [checkSplit]. The arguments are not modified.
//
// The first region is oldRegion, with only its end and epoch changed. All regions have the same
// epoch, with Version increased by len(newRegions). A new region's peers take their ids from its
// PeerIDs and their stores from oldRegion.Peers, both in the same order.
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

// applySplit applies the split c and returns the answer for the proposer. A split that no longer
// matches the region changes nothing and gets an EpochNotMatchError containing a.region. An
// impossible split also changes nothing and gets the error from [checkSplit].
//
// Afterwards, a.region is what remains of the old region, and a.w.Created holds this store's peer
// for each new region. Each new peer has the same role as the old peer on its store, in a valid
// [raft.ConfState], and has applied [InitialPosition]. A joint configuration stays joint and keeps
// its AutoLeave.
//
// applySplit writes a record for each region, including the old one, with only Peer, Region and
// ConfState set. A restart finds either the whole split or none of it, however large its records
// are.
//
// A new region gets no peer on this store if [appliedState.isMember] is false or Config.Superseded
// returns true. In that case the store gives up the region's keys ([Replica.deleteRange]) and
// leaves any record of it untouched.
//
// No pending read is answered from the old range: each gets an EpochNotMatchError containing the
// new a.region, to which the store adds other regions. The other stores apply the split without
// waiting for a tick ([raft.RawNode.BroadcastCommit]).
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
		// The deletion can't harm other peers: this store accepts no snapshot overlapping a.region.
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
	// A new region can't elect a leader until a quorum of its peers exists.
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

// HardState returns this peer's term and vote, which may not be durable yet.
func (r *Replica) HardState() raft.HardState { return r.node.HardState() }

// Replaying reports whether this peer has yet to apply entries that were already committed when it
// was opened. It can apply them without help from another peer.
func (r *Replica) Replaying() bool { return r.applied.Index < r.replayTo }

// Campaign starts an election immediately if this peer is allowed to vote.
func (r *Replica) Campaign() { _ = r.node.Campaign() }
