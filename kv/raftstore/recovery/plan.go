// The plan: a pure function of the surviving replicas.

package recovery

import (
	"bytes"
	"cmp"
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// versionMargin raises the version of new regions above any version seen only by the failed stores
// and their clients.
const versionMargin = 1 << 16

// Replica is a surviving replica that has data. Replicas on the same store don't overlap.
type Replica struct {
	Peer   region.Peer
	Region region.Region // the region as of the last applied entry
	Conf   raft.ConfState
	Last   raftlog.Position // the last entry in its log
	// Changing indicates that the replica is frozen for a merge, or has an unapplied split, merge
	// or membership change. A retired replica (one that has stopped working: see package replica)
	// also counts as changing, because its region can't continue with it.
	Changing bool
}

// Plan divides all keys among the regions that are kept and the new ones.
type Plan struct {
	Keep    []uint64    // ids of the regions that are kept unchanged, in key order
	Rebuild []NewRegion // in key order
	Version uint64      // the version of all new regions
	Spares  []Spare
}

// Spare is an additional copy of a new region's keys. A new region has only one replica, whose
// store may also fail, so the other stores keep their copies until the region has its replicas
// again. A spare serves no requests and is used only by a later recovery.
//
// A region that is kept may come from an earlier plan, so its older copies are also spares.
type Spare struct {
	NewRegion
	// Version and Last are taken from the old replica, so a later recovery can still tell how
	// recent this copy is relative to the others.
	Version uint64
	Last    raftlog.Position
	Until   uint64 // the version of the region that serves the keys
}

// NewRegion is a single-replica region created by the recovery.
type NewRegion struct {
	ID      uint64 // identifies both the region and its peer; set by the caller of NewPlan
	Range   region.Range
	StoreID uint64
	// From is the id of the old region whose replica on StoreID holds the data. It is 0 if no
	// replica survived, in which case the new region is empty.
	From   uint64
	Behind bool // the scheduler knows of a change to the region that this replica missed
}

// NewPlan returns the plan for the replicas on all surviving stores. There must be at least one
// such store. The last argument lists the regions as the scheduler knows them; they may be outdated
// or missing. The order of the replicas doesn't matter.
func NewPlan(stores []uint64, replicas []Replica, known []region.Region) Plan {
	// Group the replicas by region and pick a version higher than any known one.
	var plan Plan
	byRegion := map[uint64][]*Replica{}
	for i := range replicas {
		r := &replicas[i]
		byRegion[r.Region.ID] = append(byRegion[r.Region.ID], r)
		plan.Version = max(plan.Version, r.Region.Epoch.Version)
	}
	for _, r := range known {
		plan.Version = max(plan.Version, r.Epoch.Version)
	}
	plan.Version += versionMargin

	for i, p := range bestCopies(replicas) {
		best := p.best
		if best == nil {
			// No copy survived. These empty regions are assigned to the stores in turn.
			plan.Rebuild = append(plan.Rebuild, NewRegion{Range: p.keys, StoreID: stores[i%len(stores)]})
			continue
		}

		isWholeRegion := p.keys.Equal(best.Region.Range)
		canGoOn := isWholeRegion && intact(byRegion[best.Region.ID])
		if canGoOn && !superseded(&best.Region, known) {
			plan.Keep = append(plan.Keep, best.Region.ID)
			plan.Spares = append(plan.Spares, spares(p, replicas, best.Region.Epoch.Version)...)
			continue
		}

		plan.Rebuild = append(plan.Rebuild, NewRegion{
			Range:   p.keys,
			StoreID: best.Peer.StoreID,
			From:    best.Region.ID,
			Behind:  isBehind(p, known),
		})
		plan.Spares = append(plan.Spares, spares(p, replicas, plan.Version)...)
	}
	return plan
}

// isBehind reports whether the scheduler knows of a change that a piece's best replica has missed:
// a split or merge of its keys, or a membership change.
func isBehind(p piece, known []region.Region) bool {
	own := &p.best.Region
	return slices.ContainsFunc(known, func(r region.Region) bool {
		newerRange := r.Epoch.Version > own.Epoch.Version
		newerMembers := r.ID == own.ID && r.Epoch.ConfVer > own.Epoch.ConfVer
		return r.Range.Overlaps(p.keys) && (newerRange || newerMembers)
	})
}

// superseded reports whether the scheduler knows of a newer region for any of r's keys. For
// example, a store may have created that region for an earlier plan and then failed. The scheduler
// would never accept r again, so r can't be kept.
func superseded(r *region.Region, known []region.Region) bool {
	return slices.ContainsFunc(known, func(o region.Region) bool {
		return o.Epoch.Version > r.Epoch.Version && o.Range.Overlaps(r.Range)
	})
}

// spares returns all copies of a piece except the best one, ordered by store. It omits the replicas
// of the region that will serve the piece, whose version is until.
func spares(p piece, replicas []Replica, until uint64) (found []Spare) {
	for i := range replicas {
		r := &replicas[i]
		if r == p.best || r.Region.Epoch.Version == until || !r.Region.Range.Overlaps(p.keys) {
			continue
		}
		copied := NewRegion{Range: r.Region.Range.Intersect(p.keys), StoreID: r.Peer.StoreID, From: r.Region.ID}
		found = append(found, Spare{NewRegion: copied, Version: r.Region.Epoch.Version, Last: r.Last, Until: until})
	}
	slices.SortFunc(found, func(a, b Spare) int {
		return cmp.Or(cmp.Compare(a.StoreID, b.StoreID), bytes.Compare(a.Range.Start, b.Range.Start))
	})
	return found
}

// LosesMoreThan reports whether any key suffers a worse loss under p than under other. From best to
// worst, a key can be in a region that is kept, a rebuilt region, a rebuilt region that is Behind,
// or an empty region.
func (p Plan) LosesMoreThan(other Plan) bool {
	return slices.ContainsFunc(p.Rebuild, func(r NewRegion) bool { return !other.losesAsMuchAs(r) })
}

// losesAsMuchAs reports whether every key in r is in one of p's new regions whose loss is at least
// r.loss(). It scans p.Rebuild, which is in key order.
func (p Plan) losesAsMuchAs(r NewRegion) bool {
	next := r.Range.Start // the first key not yet covered
	for _, o := range p.Rebuild {
		if !o.Range.Contains(next) || o.loss() < r.loss() {
			continue
		}
		next = o.Range.End
		if len(next) == 0 || !r.Range.Contains(next) {
			return true
		}
	}
	return false
}

// loss ranks how much a new region loses. A region that is kept loses nothing.
func (r NewRegion) loss() int {
	switch {
	case r.From == 0:
		return 3 // all data is lost
	case r.Behind:
		return 2 // the copy is known to be outdated
	}
	return 1 // the latest writes may be lost
}

// piece is a range of keys that all share the same most advanced replica. best is nil if no replica
// holds the keys.
type piece struct {
	keys region.Range
	best *Replica
}

// bestCopies divides all keys into as few pieces as possible, in key order.
func bestCopies(replicas []Replica) (pieces []piece) {
	// Divide the keys into intervals at every replica boundary. starts holds each interval's first
	// key.
	starts := [][]byte{nil}
	for i := range replicas {
		starts = append(starts, replicas[i].Region.Range.Start, replicas[i].Region.Range.End)
	}
	slices.SortFunc(starts, bytes.Compare)
	starts = slices.CompactFunc(starts, bytes.Equal)

	// Find the most advanced replica for each interval.
	best := make([]*Replica, len(starts))
	for i := range replicas {
		r := &replicas[i]
		at, _ := slices.BinarySearchFunc(starts, r.Region.Range.Start, bytes.Compare)
		for ; at < len(starts) && r.Region.Range.Contains(starts[at]); at++ {
			if best[at] == nil || compare(r, best[at]) > 0 {
				best[at] = r
			}
		}
	}

	// Join neighbours with the same replica. Each piece ends where the next one begins.
	for at, start := range starts {
		if at > 0 && best[at] == best[at-1] {
			continue
		}
		if at > 0 {
			pieces[len(pieces)-1].keys.End = start
		}
		pieces = append(pieces, piece{keys: region.Range{Start: start}, best: best[at]})
	}
	return pieces
}

// compare orders two replicas of a key: the more advanced one is greater (invariant 1).
func compare(a, b *Replica) int {
	return cmp.Or(
		cmp.Compare(a.Region.Epoch.Version, b.Region.Epoch.Version),
		cmp.Compare(a.Last.Term, b.Last.Term),
		cmp.Compare(a.Last.Index, b.Last.Index),
		cmp.Compare(b.Peer.StoreID, a.Peer.StoreID), // the lower store id wins a tie
	)
}

// intact reports whether a region can continue with these surviving replicas. They must all have
// the same version, and none may be changing or in a joint configuration. A majority of the voters
// must have survived with the newest configuration. In that case the failed stores can't have
// committed a later change, because a survivor would have it in its log.
func intact(replicas []*Replica) bool {
	newest := slices.MaxFunc(replicas, func(a, b *Replica) int {
		return cmp.Compare(a.Region.Epoch.ConfVer, b.Region.Epoch.ConfVer)
	})
	votes := 0
	for _, r := range replicas {
		otherRange := r.Region.Epoch.Version != newest.Region.Epoch.Version
		isJoint := len(r.Conf.VotersOutgoing) > 0
		if r.Changing || otherRange || isJoint {
			return false
		}
		if r.Region.Epoch == newest.Region.Epoch && slices.Contains(r.Conf.Voters, r.Peer.ID) {
			votes++
		}
	}
	return votes > len(newest.Conf.Voters)/2
}
