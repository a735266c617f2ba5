// Routing: which peer handles an event.

package store

import (
	"errors"
	"fmt"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// route passes an event to its handler.
func (s *Store) route(e Event) {
	switch e := e.(type) {
	case Write:
		s.write(&e)
	case Read:
		s.read(&e)
	case Cancel:
		s.cancel(&e)
	case Receive:
		s.receive(e.Message)
	case SnapshotReceived:
		s.dropDelayedSnapshot(e.Header.RegionID)
		if !s.delaySnapshot(&e) {
			s.receiveSnapshot(&e)
		}
	case StreamEnded:
		s.streamEnded(&e)
	case Unreachable:
		s.unreachable(e.StoreID)
	case InstallEnded:
		s.installEnded(&e)
	case DataSynced:
		s.dataSynced(e.Token)
		s.changesSynced(e.Token)
	case Applied:
		s.applied()
	case LogSynced:
		s.logSynced()
	case TransferLeader:
		s.transferLeader(&e)
	case ChangePeer:
		s.proposeAdmin(e.ID, &e.RequestContext, func(p *peer) error {
			return p.ChangePeer(e.ID, &e.RequestContext, e.Type, e.Peer)
		})
	case ReplaceVoter:
		s.proposeAdmin(e.ID, &e.RequestContext, func(p *peer) error {
			return p.ReplaceVoter(e.ID, &e.RequestContext, e.Voter, e.Learner)
		})
	case CheckConsistency:
		s.proposeAdmin(e.ID, &e.RequestContext, func(p *peer) error {
			return p.CheckConsistency(e.ID, &e.RequestContext)
		})
	case SplitRegion:
		s.proposeAdmin(e.ID, &e.RequestContext, func(p *peer) error { return s.split(p, &e) })
	case Used:
		if p := s.peer(e.RegionID); p != nil {
			p.Touch() // a leader that is already hibernating just uses up the rest of its lease
		}
	case MergeRegion:
		s.proposeAdmin(e.ID, &e.RequestContext, func(p *peer) error { return s.merge(p, &e) })
	case CurrentRegion:
		s.currentRegion(&e.Region)
	case UnknownRegion:
		s.unknownRegion(&e)
	case DiskSpace:
		s.diskSpace(e)
	case Stop:
		s.stopping = true
	}
}

// find returns the peer a request is addressed to. Errors: ClusterError if the request names
// another cluster, region.StoreNotMatchError if it names another store, region.NotFoundError if the
// region has no peer on this store, region.NotLeaderError if that peer isn't running yet
// (slot.pending).
func (s *Store) find(rc *RequestContext) (*peer, error) {
	p := s.peer(rc.RegionID)
	switch {
	case rc.ClusterID != 0 && rc.ClusterID != s.cfg.ClusterID:
		return nil, &ClusterError{Requested: rc.ClusterID, Actual: s.cfg.ClusterID}
	case rc.StoreID != 0 && rc.StoreID != s.cfg.StoreID:
		return nil, &region.StoreNotMatchError{Requested: rc.StoreID, Actual: s.cfg.StoreID}
	case p == nil && s.slot(rc.RegionID).pending():
		return nil, &region.NotLeaderError{RegionID: rc.RegionID}
	case p == nil:
		return nil, &region.NotFoundError{RegionID: rc.RegionID}
	}
	s.wake(p)
	return p, nil
}

// answer answers a non-read request in the next turn.
func (s *Store) answer(id uint64, err error) {
	s.answers = append(s.answers, replica.Answer{ID: id, Err: err})
}

// write proposes a write, or answers it immediately if it is refused or empty.
//
// Here and below, the Epoch.Version+1 argument to nameNeighbours is the first Version the client
// doesn't know.
func (s *Store) write(e *Write) {
	p, err := s.find(&e.RequestContext)
	if err != nil {
		s.answer(e.ID, err)
		return
	}
	done, err := p.Propose(e.ID, &e.RequestContext, e.Term, e.Batch)
	if err != nil || done {
		s.answer(e.ID, s.nameNeighbours(err, e.Epoch.Version+1))
		return
	}
	s.stats.Proposals++
	s.enqueue(p)
	s.countWritten(e.Batch.Size())
}

func (s *Store) read(e *Read) {
	p, err := s.find(&e.RequestContext)
	if err == nil {
		if e.AnyReplica {
			err = p.ReplicaRead(e.ID, &e.RequestContext)
		} else {
			err = p.Read(e.ID, &e.RequestContext)
		}
	}
	if err != nil {
		s.answers = append(s.answers, replica.Answer{
			ID:   e.ID,
			Read: true,
			Err:  s.nameNeighbours(err, e.Epoch.Version+1),
		})
		return
	}
	s.stats.Reads++
	s.enqueue(p)
}

func (s *Store) transferLeader(e *TransferLeader) {
	p, err := s.find(&e.RequestContext)
	if err == nil {
		s.enqueue(p)
		err = p.TransferLeader(&e.RequestContext, e.To)
	}
	s.answer(e.ID, s.nameNeighbours(err, e.Epoch.Version+1))
}

// proposeAdmin makes the request's peer propose an admin command, and answers the request if that
// fails.
func (s *Store) proposeAdmin(id uint64, rc *RequestContext, propose func(p *peer) error) {
	p, err := s.find(rc)
	if err == nil {
		s.enqueue(p)
		err = propose(p)
	}
	if err != nil {
		s.answer(id, s.nameNeighbours(err, rc.Epoch.Version+1))
	}
}

func (s *Store) cancel(e *Cancel) {
	p := s.peer(e.RegionID)
	if p == nil {
		return
	}
	if p.Cancel(e.ID) {
		s.answers = append(s.answers, replica.Answer{ID: e.ID, Read: true, Err: ErrCancelled})
	}
	s.enqueue(p)
}

// receive passes a message to the handler for its kind.
func (s *Store) receive(msg *replica.Message) {
	s.stats.MessagesReceived++
	if msg.IsResponse() {
		s.noteResponse(msg.From.StoreID)
	}
	if msg.Kind != replica.KindRaft && s.countRefusal(s.checkAddress(msg)) {
		return // targetPeer checks the address of a raft message
	}
	switch msg.Kind {
	case replica.KindRaft:
		s.receiveRaft(msg)
	case replica.KindStoreHeartbeat:
		s.receiveHeartbeat(msg)
	case replica.KindStoreHeartbeatResp:
		s.receiveAnswer(msg)
	case replica.KindSplitNotice:
		s.receiveSplitNotice(msg)
	case replica.KindWakeUp:
		s.receiveWakeUp(msg)
	default:
		s.stats.Refused[replica.BadMessage]++
	}
}

// receiveWakeUp wakes a peer when a learner has stopped hearing from the leader.
func (s *Store) receiveWakeUp(msg *replica.Message) {
	p := s.peer(msg.RegionID)
	if p == nil {
		s.stats.Refused[replica.UnknownRegion]++
		return
	}
	refused := s.countRefusal(p.CheckPeers(msg))
	if !refused && p.activity != awake {
		s.wake(p)
	}
}

// receiveRaft passes a raft message to its peer, possibly creating the peer.
func (s *Store) receiveRaft(msg *replica.Message) {
	s.sendSplitNotice(msg)

	// Either the store or the peer may refuse the message. Both cases are handled the same way.
	p, err := s.targetPeer(msg)
	if err == nil {
		if p.hasGivenUpOn(msg) {
			return
		}
		if p.activity != awake && p.IsWokenBy(msg) {
			s.wake(p)
		}
		s.enqueue(p)
		err = p.Step(msg)
	}
	if err != nil {
		if replica.IsRefused(err, replica.SplitPending) {
			s.keepEarlyVote(msg)
			s.wakeOverlapping(msg.Range)
		}
		s.countRefusal(err)
		return
	}
	switch {
	case msg.Incarnation != 0: // the sender is hibernating
		s.recordLastAppend(p, msg)
	case msg.Raft.Type != raft.MsgReadIndexResp: // a late response doesn't mean that anyone is awake
		p.lastAppend = nil
	}
	s.followLeader(p)
}

// countRefusal counts a RefusedError under its reason. Any other error means that the store can't
// read its own disk, so countRefusal stops the store. It returns true for any error and false for
// nil.
func (s *Store) countRefusal(err error) (refused bool) {
	if err == nil {
		return false
	}
	var refusal *replica.RefusedError
	if errors.As(err, &refusal) {
		s.stats.Refused[refusal.Reason]++
	} else {
		s.fail(err)
	}
	return true
}

// receiveSnapshot passes a snapshot to its peer, possibly creating the peer. If the snapshot is
// refused, its file is deleted.
func (s *Store) receiveSnapshot(e *SnapshotReceived) {
	err := s.offerSnapshot(&e.Header, e.File)
	if s.countRefusal(err) {
		s.turn.discard(e.File)
	}
}

// offerSnapshot checks that a snapshot fits on this store and passes it to its peer. It returns
// nil, a replica.RefusedError, or an error from the log.
func (s *Store) offerSnapshot(header *snapshot.Header, file string) error {
	if header.ClusterID != s.cfg.ClusterID {
		return refusal(replica.OtherCluster, fmt.Errorf("cluster %d", header.ClusterID))
	}
	if err := s.checkMerged(header); err != nil {
		return err
	}
	// No other region may hold the snapshot's keys, except those the snapshot replaces.
	replaced := s.replacedBySnapshot(header.Region)
	if other, found := s.overlappingRegion(header.RegionID, header.Region.Range, replaced...); found {
		s.removeReplaced(&header.Region) // the keys may be free by the next snapshot
		s.wakeOverlapping(&header.Region.Range)
		return refusal(replica.Overlap, fmt.Errorf("region %d has keys in %v", other, header.Region.Range))
	}
	if err := s.checkDurable(header); err != nil {
		return err
	}
	// Find or create the peer, as for a message with the snapshot's sender and receiver.
	p, err := s.targetPeer(&replica.Message{
		RegionID: header.RegionID,
		From:     header.From,
		To:       header.To,
		Epoch:    header.Region.Epoch,
		Range:    &header.Region.Range,
		Raft:     raft.Message{Type: raft.MsgSnap},
	})
	if err != nil {
		return err
	}
	s.wake(p)
	s.enqueue(p)
	if err := p.ReceiveSnapshot(header, file); err != nil {
		return err
	}
	s.index.update(p)
	return nil
}

// checkDurable returns a RefusedError with reason SplitPending if replay could need the log that a
// snapshot replaces or could touch the snapshot's keys (rules P2 and P3 in state.go). A later
// snapshot will be accepted.
func (s *Store) checkDurable(header *snapshot.Header) error {
	if s.count(waiting) > 0 {
		return refusal(replica.SplitPending, errors.New("splits must be reapplied first"))
	}
	p := s.peer(header.RegionID)
	oldKeysDurable := p == nil || !p.Initialized() || s.isDurable(p.Region().Range)
	if !oldKeysDurable || !s.isDurable(header.Region.Range) {
		return refusal(replica.SplitPending, errors.New("its keys' last change of owner is not durable"))
	}
	return nil
}

func (s *Store) streamEnded(e *StreamEnded) {
	regionID, to, ok := s.shared.Outgoing.End(e.ID)
	if p := s.peer(regionID); ok && p != nil {
		p.SnapshotSent(to, e.OK)
		s.enqueue(p)
	}
}

func (s *Store) unreachable(storeID uint64) {
	for _, p := range s.awake {
		p.Unreachable(storeID)
		s.enqueue(p)
	}
}

func (s *Store) installEnded(e *InstallEnded) {
	if e.Err != nil {
		s.fail(fmt.Errorf("installing a snapshot of region %d from file %q: %w", e.RegionID, e.File, e.Err))
		return
	}
	if p := s.peer(e.RegionID); p != nil && p.Installed(e.File) {
		s.enqueue(p)
	}
}

// rejectEvent answers a request sent to a stopped store.
func (s *Store) rejectEvent(e Event) {
	if id, _, ok := RequestOf(e); ok {
		_, read := e.(Read)
		s.answers = append(s.answers, replica.Answer{
			ID:   id,
			Read: read,
			Err:  &region.BusyError{Reason: "it is stopping"},
		})
	}
	switch e.(type) {
	case Receive, SnapshotReceived:
		s.stats.Refused[replica.Stopped]++
	}
}
