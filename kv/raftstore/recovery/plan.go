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

// versionMargin lifts the version of new regions above any version that only the failed stores and
// their clients have seen.
const versionMargin = 1 << 16

// Replica is a surviving replica that has data. The replicas of one store don't overlap.
type Replica struct {
	Peer   region.Peer
	Region region.Region // as applied
	Conf   raft.ConfState
	Last   raftlog.Position // the last entry of its log
	// Changing says that the replica is frozen for a merge, or has a split, a merge or a membership
	// change that is not applied. A replica that has retired counts as changing, too: its region
	// can't go on with it.
	Changing bool
}

// Plan divides all keys among the regions that stay and the new ones.
type Plan struct {
	Keep    []uint64    // ids of the regions that stay as they are, in the order of their keys
	Rebuild []NewRegion // in the order of their keys
	Version uint64      // the version of all new regions
	Spares  []Spare
}

// Spare is another copy of the keys of a new region. A new region has one replica, whose store may
// fail, too. So the other stores keep their copies until the region has its replicas again. A spare
// serves nothing, and only a later recovery uses it.
type Spare struct {
	NewRegion
	// Version and Last are taken from the old replica, so that the copy keeps its rank.
	Version uint64
	Last    raftlog.Position
}

// NewRegion is a region that the recovery creates, with one replica.
type NewRegion struct {
	ID      uint64 // identifies both the region and its peer; the caller of NewPlan sets it
	Range   region.Range
	StoreID uint64
	// The region whose replica on that store has the data; 0 if no replica has survived, and the
	// region is empty.
	From   uint64
	Behind bool // the scheduler knows that the region has changed since that replica last heard of it
}

// NewPlan returns the plan for the replicas of all surviving stores, of which there is at least
// one. known are the regions as the scheduler knows them; they may be outdated or missing. The
// order of the replicas doesn't matter.
func NewPlan(stores []uint64, replicas []Replica, known []region.Region) Plan {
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
		switch {
		case best == nil:
			plan.Rebuild = append(plan.Rebuild, NewRegion{Range: p.keys, StoreID: stores[i%len(stores)]})
		case p.keys.Equal(best.Region.Range) && intact(byRegion[best.Region.ID]) && !superseded(&best.Region, known):
			plan.Keep = append(plan.Keep, best.Region.ID)
		default:
			plan.Rebuild = append(plan.Rebuild, NewRegion{
				Range:   p.keys,
				StoreID: best.Peer.StoreID,
				From:    best.Region.ID,
				Behind:  isBehind(p, known),
			})
			plan.Spares = append(plan.Spares, spares(p, replicas)...)
		}
	}
	return plan
}

// isBehind reports whether the scheduler knows of a change that the best replica of a piece lacks:
// a split or a merge of its keys, or a change of its members.
func isBehind(p piece, known []region.Region) bool {
	own := &p.best.Region
	return slices.ContainsFunc(known, func(r region.Region) bool {
		newerRange := r.Epoch.Version > own.Epoch.Version
		newerMembers := r.ID == own.ID && r.Epoch.ConfVer > own.Epoch.ConfVer
		return r.Range.Overlaps(p.keys) && (newerRange || newerMembers)
	})
}

// superseded reports whether the scheduler knows a newer region for some keys of r. A store that
// has failed since may have created it for an earlier plan. The scheduler would never accept r
// again.
func superseded(r *region.Region, known []region.Region) bool {
	return slices.ContainsFunc(known, func(o region.Region) bool {
		return o.Epoch.Version > r.Epoch.Version && o.Range.Overlaps(r.Range)
	})
}

// spares returns the copies of a piece other than the best one, in the order of their stores.
func spares(p piece, replicas []Replica) (found []Spare) {
	for i := range replicas {
		r := &replicas[i]
		if r == p.best || !r.Region.Range.Overlaps(p.keys) {
			continue
		}
		copied := NewRegion{Range: r.Region.Range.Intersect(p.keys), StoreID: r.Peer.StoreID, From: r.Region.ID}
		found = append(found, Spare{NewRegion: copied, Version: r.Region.Epoch.Version, Last: r.Last})
	}
	slices.SortFunc(found, func(a, b Spare) int {
		return cmp.Or(cmp.Compare(a.StoreID, b.StoreID), bytes.Compare(a.Range.Start, b.Range.Start))
	})
	return found
}

// LosesMoreThan reports whether the plan loses more of some key than another plan does.
func (p Plan) LosesMoreThan(other Plan) bool {
	return slices.ContainsFunc(p.Rebuild, func(r NewRegion) bool { return !other.losesAsMuchAs(r) })
}

// losesAsMuchAs reports whether the plan loses at least as much as r does, of every key of r.
func (p Plan) losesAsMuchAs(r NewRegion) bool {
	next := r.Range.Start // the first key that is not covered yet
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

// loss ranks how much a new region loses. A region that stays loses nothing.
func (r NewRegion) loss() int {
	switch {
	case r.From == 0:
		return 3
	case r.Behind:
		return 2
	}
	return 1
}

// piece is a range of keys with their most advanced replica, or nil.
type piece struct {
	keys region.Range
	best *Replica
}

// bestCopies divides all keys into as few pieces as possible, in the order of the keys.
func bestCopies(replicas []Replica) (pieces []piece) {
	starts := [][]byte{nil}
	for i := range replicas {
		starts = append(starts, replicas[i].Region.Range.Start, replicas[i].Region.Range.End)
	}
	slices.SortFunc(starts, bytes.Compare)
	starts = slices.CompactFunc(starts, bytes.Equal)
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
	for at, start := range starts {
		if at > 0 && best[at] == best[at-1] {
			continue
		}
		if at > 0 {
			pieces[len(pieces)-1].keys.End = start
		}
		pieces = append(pieces, piece{region.Range{Start: start}, best[at]})
	}
	return pieces
}

// compare orders two replicas of a key: the more advanced one is greater (invariant 1).
func compare(a, b *Replica) int {
	return cmp.Or(
		cmp.Compare(a.Region.Epoch.Version, b.Region.Epoch.Version),
		cmp.Compare(a.Last.Term, b.Last.Term),
		cmp.Compare(a.Last.Index, b.Last.Index),
		cmp.Compare(b.Peer.StoreID, a.Peer.StoreID),
	)
}

// intact reports whether a region can go on with these replicas: they have one range, none is
// changing, and a majority has the newest configuration. Then the failed stores can't have
// committed a later change, because a survivor would have it in its log.
func intact(replicas []*Replica) bool {
	newest := slices.MaxFunc(replicas, func(a, b *Replica) int {
		return cmp.Compare(a.Region.Epoch.ConfVer, b.Region.Epoch.ConfVer)
	})
	votes := 0
	for _, r := range replicas {
		if r.Changing || r.Region.Epoch.Version != newest.Region.Epoch.Version || len(r.Conf.VotersOutgoing) > 0 {
			return false
		}
		if r.Region.Epoch == newest.Region.Epoch && slices.Contains(r.Conf.Voters, r.Peer.ID) {
			votes++
		}
	}
	return votes > len(newest.Conf.Voters)/2
}
