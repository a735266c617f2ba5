// The store's part of a region split: the peers of the new regions.
//
//	the split is applied ──► WriteLog: the logs of the new regions, synced
//	                     ──► WriteData: the records of all regions, not synced
//	                     ──► Done: the new peers run, and campaign on the store that led the old region
//
// A store may lag behind, and get messages for a new region before it has applied the split. It
// refuses them (SplitPending), so the new region's leader sends no snapshot. It keeps the vote
// requests and handles them after the split, so the new region elects its leader without waiting
// for an election timeout.
//
// A crash may lose the record of a new region, but not its log, which may have votes and entries by
// then. The log of the old region still has the split, because it is compacted only below what is
// durable. So the new region is in the state waiting until the old one has applied the split again,
// and then continues with its own log. Meanwhile nothing may replace that part of the old region's
// log. So this store accepts no snapshot and destroys no peer.

package store

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// split proposes to split a region. It returns ErrBadSplit if this store knows a region with the id
// of a new one.
func (s *Store) split(p *peer, e *SplitRegion) error {
	if err := p.CheckLeader(&e.RequestContext); err != nil {
		return err
	}
	for i := range e.Regions {
		id := e.Regions[i].ID
		if sl := s.slot(id); sl.state != absent || sl.removed != 0 {
			return fmt.Errorf("%w: region %d already exists", ErrBadSplit, id)
		}
	}
	return p.Split(e.ID, e.Regions)
}

// hasCommitted implements replica.Config.HasCommitted.
func (s *Store) hasCommitted(regionID uint64) (committed, known bool) {
	sl := s.slot(regionID)
	if sl.peer != nil {
		return sl.peer.HardState().Commit > replica.InitialPosition.Index, true
	}
	if sl.pending() {
		return false, true
	}
	// Only a committed entry or a recovery leads to a tombstone.
	last, err := s.lastRegion(regionID)
	if err != nil {
		s.fail(err)
	}
	ended := sl.occupied() || last.ID == regionID
	return ended, ended
}

// pending reports whether the region has a peer on this store that does not run yet.
func (sl *slot) pending() bool { return sl.state == creating || sl.state == waiting }

// addCreated adds the logs of the regions that this turn's splits create (Work.Created) to the
// turn's write (createLog), and publishes the regions (Work.Views). They are in the state creating
// afterwards. Errors: ErrCorrupt if one of them exists; errors from createLog.
func (s *Store) addCreated(w *replica.Work) error {
	s.turn.created = w.Created
	for i := range w.Created {
		c := &w.Created[i]
		sl := s.slot(c.Record.Region.ID)
		if !slices.Contains(transitions[sl.state], creating) {
			return fmt.Errorf("%w: a split creates region %d, which already exists", ErrCorrupt, sl.regionID)
		}
		term, err := s.createLog(sl.regionID, w)
		if err != nil {
			return err
		}
		s.setState(sl, creating)
		s.rangeChanged(c.Record.Region.Range)
		if parent := s.peer(c.From); parent != nil {
			s.rangeChanged(parent.Region().Range)
		}
		w.Views = append(w.Views, firstView(&c.Record, term))
	}
	return nil
}

// firstView returns the view of a peer that a split has created. term is the peer's term, or 0.
func firstView(rec *replica.Record, term uint64) replica.View {
	start := replica.InitialPosition
	view := replica.View{
		Region:    rec.Region,
		Peer:      rec.Peer,
		Term:      max(start.Term, term),
		Applied:   start,
		Truncated: start,
		Last:      start.Index,
		Learners:  rec.ConfState.Learners,
	}
	if len(rec.ConfState.VotersOutgoing) > 0 {
		view.Joint = &rec.ConfState
	}
	return view
}

// createLog makes sure, through w, that the region regionID has a log, and that the log becomes
// durable before the region's record does. A split has created the region in this turn. A new log
// starts at [replica.InitialPosition], which is committed.
//
// The store may be applying the split again after a crash. Or messages may have created a peer
// without data, which may still be running. The region keeps every term, vote and entry that it
// had here. If it had no term, its term is 0. createLog returns the term, and any error of
// Config.Log.
//
// See [raftlog.State], [raftlog.Batch.Create] and [replica.Replica.HardState].
func (s *Store) createLog(regionID uint64, w *replica.Work) (term uint64, err error) {
	state, _, err := s.cfg.Log.State(regionID)
	if err != nil {
		return 0, err
	}
	// A peer without data may have voted already. If the new log lost that vote, the peer could
	// vote twice in one term. A running peer can have a newer vote than the log.
	hard := state.Hard
	if p := s.peer(regionID); p != nil {
		hard = p.HardState()
	}
	// The log is synced and the data is not. So after a crash the split is applied again, while the
	// region's log may already have acknowledged entries.
	if state.Last == (raftlog.Position{}) {
		start := replica.InitialPosition
		w.Log.Create(regionID, start, raft.HardState{Term: hard.Term, Vote: hard.Vote, Commit: start.Index})
		w.Durability = engine.Synced
	}
	return hard.Term, nil
}

// runCreated runs the peers of the regions that the last turn has created (runPeer).
func (s *Store) runCreated() {
	created := s.turn.created
	s.turn.created = nil
	for i := range created {
		if err := s.runPeer(&created[i]); err != nil {
			s.fail(err)
			return
		}
	}
	if err := s.checkWaiting(); err != nil {
		s.fail(err)
	}
}

// runPeer starts this store's peer of the new region c, whose record and log are written. The
// region's first election waits for no timeout: see c.Campaign and [Store.keepEarlyVote].
// Afterwards s.earlyVotes has only the messages of other regions.
//
// Errors come from [replica.OpenCreated]. A message that the peer refuses is only counted
// ([Store.countRefusal]). See also [Store.add].
func (s *Store) runPeer(c *replica.NewRegion) error {
	r, err := replica.OpenCreated(&s.shared, c.Record)
	if err != nil {
		return err
	}
	p := s.add(r)
	if c.Campaign {
		p.Campaign()
	}
	s.stepEarlyVotes(p)
	return nil
}

// checkWaiting returns ErrCorrupt if a region waits for its split, but no peer has entries left to
// apply again. The split can then never come, so the region's data was lost.
func (s *Store) checkWaiting() error {
	if s.count(waiting) > 0 && len(s.replayingPeers()) == 0 {
		return fmt.Errorf(
			"%w: region %d has a log but no data: the data directory was lost or belongs to another store",
			ErrCorrupt, s.inState(waiting)[0].regionID)
	}
	return nil
}

// maxEarlyVotes bounds the vote requests that are kept for regions whose split is pending.
const maxEarlyVotes = 16

// keepEarlyVote gets each message that the store has refused because a split is pending. It keeps
// the message in s.earlyVotes only if the sender would otherwise resend it no sooner than after an
// election timeout. That list has the newest [maxEarlyVotes] messages of all regions.
func (s *Store) keepEarlyVote(msg *replica.Message) {
	// The store that led the old region usually applies the split first, and campaigns immediately.
	// So its requests for votes often arrive before the region exists here. A leader repeats its
	// messages with each heartbeat, but a candidate asks only once for each election.
	if msg.Raft.Type != raft.MsgVote && msg.Raft.Type != raft.MsgPreVote {
		return
	}
	if len(s.earlyVotes) == maxEarlyVotes {
		s.earlyVotes = slices.Delete(s.earlyVotes, 0, 1)
	}
	s.earlyVotes = append(s.earlyVotes, *msg)
}

// stepEarlyVotes passes the vote requests that were kept for a region to its peer, and forgets
// them.
func (s *Store) stepEarlyVotes(p *peer) {
	others := s.earlyVotes[:0]
	for _, msg := range s.earlyVotes {
		if msg.RegionID != p.RegionID() {
			others = append(others, msg)
			continue
		}
		s.countRefusal(p.Step(&msg))
	}
	s.earlyVotes = others
}

// checkSplitPending returns a RefusedError with the reason SplitPending if this store can't create
// the peer that a message is for. There are three cases:
//   - The peer exists, but does not run yet.
//   - Another region holds keys of the message's range.
//   - Another region would hold such keys again after a crash.
//
// Without this check the store would create a peer without data. The leader would send snapshots to
// that peer, and this store would have to refuse them.
//
// The second case doesn't apply if the peer that holds the keys may be stale (maybeStale). The
// scheduler can prove that peer stale only after the new region's leader has reported. And the new
// region may need the vote of this store to elect that leader.
func (s *Store) checkSplitPending(msg *replica.Message) error {
	if s.slot(msg.RegionID).pending() {
		return refusal(replica.SplitPending, fmt.Errorf("region %d isn't running yet", msg.RegionID))
	}
	other, found := s.overlappingRegion(msg.RegionID, *msg.Range)
	if found && !s.peer(other).maybeStale() {
		return refusal(replica.SplitPending, fmt.Errorf("region %d has keys in %v", other, *msg.Range))
	}
	if !s.isDurable(*msg.Range) {
		return refusal(replica.SplitPending, fmt.Errorf("the deletion of keys in %v is not durable", *msg.Range))
	}
	return nil
}

// maybeStale reports whether the region of the peer may be gone.
func (p *peer) maybeStale() bool { return p.replaced || p.Leaderless() || p.Retired() }

// overlappingRegion returns the id of a region whose running peer holds some of the given keys. It
// ignores the region regionID, and the regions whose ids are in the argument merged.
func (s *Store) overlappingRegion(regionID uint64, keys region.Range, merged ...uint64) (other uint64, found bool) {
	for _, p := range s.index.overlapping(keys) {
		if p.RegionID() != regionID && !slices.Contains(merged, p.RegionID()) {
			return p.RegionID(), true
		}
	}
	return 0, false
}

// maxCurrent bounds the regions that an EpochNotMatchError names.
const maxCurrent = 16

// nameNeighbours extends an EpochNotMatchError that names only the remainder of a split region: it
// adds the regions that were split off. So the client needs no scheduler to route its request
// again.
//
// A split gives all its regions the same Version, and a Version never decreases. So nameNeighbours
// adds the regions of this store that follow the named region without a gap, as long as their
// Version is at least the argument version. That argument is the first Version that the client
// didn't know; 0 means the Version of the named region. Other errors are returned unchanged.
func (s *Store) nameNeighbours(err error, version uint64) error {
	if err == nil {
		return nil
	}
	var mismatch *region.EpochNotMatchError
	if !errors.As(err, &mismatch) || len(mismatch.Current) != 1 {
		return err
	}
	first := mismatch.Current[0]
	if version == 0 {
		version = first.Epoch.Version
	}
	if first.Epoch.Version < version {
		return err // the client knows this Version, so no split is new to it
	}
	current := []region.Region{first}
	for len(current) < maxCurrent {
		next, found := s.rightNeighbour(current[len(current)-1].Range, version)
		if !found {
			break
		}
		current = append(current, next)
	}
	return &region.EpochNotMatchError{Current: current}
}

// rightNeighbour returns the region of this store that starts where keys end, if its Version is at
// least version.
func (s *Store) rightNeighbour(keys region.Range, version uint64) (region.Region, bool) {
	if len(keys.End) == 0 {
		return region.Region{}, false
	}
	follows := func(r region.Region) bool {
		return r.Epoch.Version >= version && bytes.Equal(r.Range.Start, keys.End)
	}
	nextKey := region.Range{Start: keys.End, End: append(slices.Clip(keys.End), 0)}
	for _, p := range s.index.overlapping(nextKey) {
		if follows(p.Region()) {
			return p.Region(), true
		}
	}
	for i := range s.turn.created {
		if r := s.turn.created[i].Record.Region; follows(r) {
			return r, true
		}
	}
	return region.Region{}, false
}
