// The store's part in a region split: creating the new regions' peers.
//
//	the split is applied ──► WriteLog: the logs of the new regions, synced
//	                     ──► WriteData: the records of all regions, not synced
//	                     ──► Done: the new peers run, and campaign on the store that led the old region
//
// A lagging store may receive messages for a new region before it has applied the split. It refuses
// them (SplitPending), so the new region's leader doesn't send a snapshot. It keeps the vote
// requests and handles them after the split, so the new region elects its leader without waiting
// for an election timeout.
//
// A crash may lose a new region's record, but not its log, which may contain votes and entries by
// then. The old region's log still contains the split, because it is compacted only below what is
// durable. The new region therefore stays in the waiting state until the old one has reapplied the
// split, and then continues with its own log. In the meantime, nothing may replace that part of the
// old region's log, so this store doesn't accept snapshots or destroy peers.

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

// split proposes a region split. It returns ErrBadSplit if this store already knows a region with
// one of the new ids.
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

// pending reports whether the region has a peer on this store that isn't running yet.
func (sl *slot) pending() bool { return sl.state == creating || sl.state == waiting }

// addCreated adds the logs of the regions created by this turn's splits (Work.Created) to the
// turn's write (createLog) and publishes the regions (Work.Views), leaving them in the creating
// state. It returns ErrCorrupt if one of them already exists, and any error from createLog.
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

// firstView returns the view of a peer created by a split. term is the peer's term, or 0.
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

// createLog uses w to ensure that region regionID, which a split created in this turn, has a log,
// and that the log becomes durable before the region's record does. A new log starts at
// [replica.InitialPosition], which is committed.
//
// The store may be reapplying the split after a crash, or messages may have created a peer without
// data, which may still be running. The region keeps every term, vote and entry it had on this
// store. If it had no term, its term is 0. createLog returns the term and any error from
// Config.Log.
//
// See [raftlog.State], [raftlog.Batch.Create] and [replica.Replica.HardState].
func (s *Store) createLog(regionID uint64, w *replica.Work) (term uint64, err error) {
	state, _, err := s.cfg.Log.State(regionID)
	if err != nil {
		return 0, err
	}
	// A peer without data may have already voted. If the new log lost that vote, the peer could
	// vote twice in one term. A running peer may have a newer vote than the one in the log.
	hard := state.Hard
	if p := s.peer(regionID); p != nil {
		hard = p.HardState()
	}
	// The log is synced but the data is not, so after a crash the split is reapplied, and by then
	// the region's log may already contain acknowledged entries.
	if state.Last == (raftlog.Position{}) {
		start := replica.InitialPosition
		w.Log.Create(regionID, start, raft.HardState{Term: hard.Term, Vote: hard.Vote, Commit: start.Index})
		w.Durability = engine.Synced
	}
	return hard.Term, nil
}

// runCreated starts the peers of the regions created in the last turn (runPeer).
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

// runPeer starts this store's peer for the new region c, whose record and log have been written.
// The region's first election doesn't wait for a timeout: see c.Campaign and [Store.keepEarlyVote].
// Afterwards, s.earlyVotes holds only messages for other regions.
//
// Errors come from [replica.OpenCreated]. If the peer refuses a message, the refusal is only
// counted ([Store.countRefusal]). See also [Store.add].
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

// checkWaiting returns ErrCorrupt if a region is waiting for its split but no peer has entries left
// to reapply. In that case the split can never happen, so the region's data has been lost.
func (s *Store) checkWaiting() error {
	if s.count(waiting) > 0 && len(s.replayingPeers()) == 0 {
		return fmt.Errorf(
			"%w: region %d has a log but no data: the data directory was lost or belongs to another store",
			ErrCorrupt, s.inState(waiting)[0].regionID)
	}
	return nil
}

// maxEarlyVotes limits the number of vote requests kept for regions whose split is pending.
const maxEarlyVotes = 16

// keepEarlyVote is called for each message the store refuses because a split is pending. It keeps
// the message in s.earlyVotes only if the sender would otherwise wait at least an election timeout
// to resend it. That list holds the newest [maxEarlyVotes] messages across all regions.
func (s *Store) keepEarlyVote(msg *replica.Message) {
	// The store that led the old region usually applies the split first and campaigns immediately,
	// so its vote requests often arrive before the region exists here. A leader resends its
	// messages with each heartbeat, but a candidate asks only once per election.
	if msg.Raft.Type != raft.MsgVote && msg.Raft.Type != raft.MsgPreVote {
		return
	}
	if len(s.earlyVotes) == maxEarlyVotes {
		s.earlyVotes = slices.Delete(s.earlyVotes, 0, 1)
	}
	s.earlyVotes = append(s.earlyVotes, *msg)
}

// stepEarlyVotes passes the vote requests kept for a region to its peer and then forgets them.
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

// checkSplitPending returns a RefusedError with reason SplitPending if this store can't create the
// peer a message is addressed to. There are three cases:
//   - The peer exists but isn't running yet.
//   - Another region holds keys in the message's range.
//   - Another region would hold such keys again after a crash.
//
// Without this check, the store would create a peer without data. The leader would send snapshots
// to that peer, and this store would have to refuse them.
//
// The second case doesn't apply if the peer holding the keys may be stale (maybeStale). The
// scheduler can prove that the peer is stale only after the new region's leader has reported, and
// the new region may need this store's vote to elect that leader.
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

// maybeStale reports whether the peer's region may no longer exist.
func (p *peer) maybeStale() bool { return p.replaced || p.Leaderless() || p.Retired() }

// overlappingRegion returns the id of a region whose running peer holds some of the given keys. It
// ignores region regionID and the regions listed in merged.
func (s *Store) overlappingRegion(regionID uint64, keys region.Range, merged ...uint64) (other uint64, found bool) {
	for _, p := range s.index.overlapping(keys) {
		if p.RegionID() != regionID && !slices.Contains(merged, p.RegionID()) {
			return p.RegionID(), true
		}
	}
	return 0, false
}

// maxCurrent limits the number of regions listed in an EpochNotMatchError.
const maxCurrent = 16

// nameNeighbours extends an EpochNotMatchError that lists only the remainder of a split region by
// adding the regions that were split off. The client can then reroute its request without asking
// the scheduler.
//
// A split gives all its regions the same Version, and a Version never decreases. nameNeighbours
// therefore adds the regions on this store that follow the listed region without a gap, as long as
// their Version is at least version. That argument is the first Version the client didn't know
// about; 0 means the listed region's Version. Other errors are returned unchanged.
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

// rightNeighbour returns the region on this store that starts where keys ends, if its Version is at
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
