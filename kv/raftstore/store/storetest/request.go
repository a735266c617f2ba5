// Requests and their answers.

package storetest

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Request is a client's request to one store.
type Request struct {
	Store  *Store
	ID     uint64
	Name   string   // for messages: "put a=1 (request 3)"
	Values []string // the values found by a successful Read

	keys   []string        // the keys for a Read
	answer *replica.Answer // nil until the store answers
	start  uint64          // the value of Store.starts when the request was made
}

// Answered reports whether the request has been answered.
func (r *Request) Answered() bool { return r.answer != nil }

// OK reports whether the request succeeded.
func (r *Request) OK() bool { return r.answer != nil && r.answer.Err == nil }

// Err returns the answer's error, or nil if there is no answer yet.
func (r *Request) Err() error {
	if r.answer == nil {
		return nil
	}
	return r.answer.Err
}

// Term returns the answer's term.
func (r *Request) Term() uint64 {
	if r.answer == nil {
		return 0
	}
	return r.answer.Term
}

// String describes how the request was answered, including the type of any error.
func (r *Request) String() string {
	switch {
	case r.answer == nil:
		return r.Name + " has no answer"
	case r.answer.Err == nil:
		return r.Name + " succeeds"
	}
	return fmt.Sprintf("%s fails: %v (%T)", r.Name, r.answer.Err, r.answer.Err)
}

// ErrorAs returns the answer's error if it is an E: ErrorAs[*region.NotLeaderError](r).
func ErrorAs[E error](r *Request) (E, bool) {
	var e E
	return e, errors.As(r.Err(), &e)
}

// Context returns a request context that names the cluster, this store and the region, but no peer
// or epoch.
func (s *Store) Context(regionID ...uint64) store.RequestContext {
	return store.RequestContext{ClusterID: ClusterID, StoreID: s.ID, RegionID: regionOr1(regionID)}
}

// Request puts a request of any kind in the inbox. The event function takes the request id and
// returns the event to deliver.
func (s *Store) Request(name string, event func(id uint64) store.Event) *Request {
	id := uint64(len(s.Cluster.requests)) + 1
	r := &Request{Store: s, ID: id, Name: fmt.Sprintf("%s (request %d)", name, id), start: s.starts}
	s.Cluster.requests[id] = r
	s.Cluster.Logf("store %d receives %s", s.ID, r.Name)
	s.Deliver(event(id))
	return r
}

// Put requests a write of one key-value pair.
func (s *Store) Put(key, value string) *Request {
	return s.Write(PutBatch(key, value), func(w *store.Write) { w.RegionID = s.Cluster.RegionOf(key) })
}

// Write requests a batch write to region 1. Each function in changes may modify the request before
// it is delivered.
func (s *Store) Write(b *engine.Batch, changes ...func(w *store.Write)) *Request {
	w := store.Write{RequestContext: s.Context(), Batch: b}
	for _, change := range changes {
		change(&w)
	}
	name := "write " + FormatBatch(b)
	if w.Term != 0 {
		name += fmt.Sprintf(" in term %d only", w.Term)
	}
	return s.Request(name, func(id uint64) store.Event {
		w.ID = id
		return w
	})
}

// Read requests a read of keys in one region. With no keys, the request goes to region 1 and
// returns no values.
func (s *Store) Read(keys ...string) *Request { return s.read(store.Read{}, keys) }

// ReplicaRead is a Read that a follower may serve.
func (s *Store) ReplicaRead(keys ...string) *Request {
	return s.read(store.Read{AnyReplica: true}, keys)
}

func (s *Store) read(e store.Read, keys []string) *Request {
	rc := s.Context()
	if len(keys) > 0 {
		rc.RegionID = s.Cluster.RegionOf(keys[0])
	}
	r := s.Request(fmt.Sprintf("read %q", keys), func(id uint64) store.Event {
		e.ID = id
		e.RequestContext = rc
		return e
	})
	r.keys = keys
	return r
}

// Cancel tells the store that the client has given up on a request.
func (s *Store) Cancel(r *Request, regionID ...uint64) {
	s.Cluster.Logf("store %d receives a cancellation for %s", s.ID, r.Name)
	s.Deliver(store.Cancel{ID: r.ID, RegionID: regionOr1(regionID)})
}

// TransferLeader requests a leadership transfer to another store.
func (s *Store) TransferLeader(to *Store, regionID ...uint64) *Request {
	id := regionOr1(regionID)
	peer, _ := s.Cluster.Region(id).PeerOn(to.ID)
	return s.Request(fmt.Sprintf("transfer leadership of region %d to store %d", id, to.ID),
		func(request uint64) store.Event {
			return store.TransferLeader{ID: request, RequestContext: s.Context(id), To: peer.ID}
		})
}

// ChangePeer requests a membership change.
func (s *Store) ChangePeer(kind raft.ConfChangeType, peer region.Peer, regionID ...uint64) *Request {
	id := regionOr1(regionID)
	return s.Request(fmt.Sprintf("%v peer %v of region %d", kind, peer, id), func(request uint64) store.Event {
		return store.ChangePeer{ID: request, RequestContext: s.Context(id), Type: kind, Peer: peer}
	})
}

// ReplaceVoter requests a joint change in which a learner replaces a voter in a region. "from" is
// the voter's store id, and "to" is the learner's.
func (s *Store) ReplaceVoter(from, to uint64, regionID ...uint64) *Request {
	id := regionOr1(regionID)
	return s.Request(fmt.Sprintf("move region %d's vote from store %d to %d", id, from, to),
		func(request uint64) store.Event {
			return store.ReplaceVoter{
				ID:             request,
				RequestContext: s.Context(id),
				Voter:          Peer(id, from),
				Learner:        Peer(id, to),
			}
		})
}

// Split requests a region split at the given keys. The new regions get the next free ids, and their
// peers get the ids that Peer returns.
func (s *Store) Split(regionID uint64, keys ...string) *Request {
	s.Cluster.T.Helper()
	regions := s.Cluster.NewRegions(regionID, keys...)
	return s.Request(fmt.Sprintf("split region %d at %q", regionID, keys), func(id uint64) store.Event {
		return store.SplitRegion{ID: id, RequestContext: s.Context(regionID), Regions: regions}
	})
}

// Merge requests that a region be merged into its left neighbour.
func (s *Store) Merge(regionID, target uint64) *Request {
	return s.Request(fmt.Sprintf("merge region %d into region %d", regionID, target), func(id uint64) store.Event {
		return store.MergeRegion{ID: id, RequestContext: s.Context(regionID), Target: target}
	})
}

// NewRegions returns the new regions that Split would request for these keys.
func (c *Cluster) NewRegions(regionID uint64, keys ...string) []command.NewRegion {
	c.T.Helper()
	// The new regions get the ids after the highest one. A merged region's id is not reused.
	var next uint64
	for _, r := range c.Regions() {
		next = max(next, r.ID)
		for _, id := range r.Merged {
			next = max(next, id)
		}
	}
	var regions []command.NewRegion
	for _, key := range keys {
		next++
		r := command.NewRegion{ID: next, Start: []byte(key)}
		for _, p := range c.Region(regionID).Peers {
			r.PeerIDs = append(r.PeerIDs, Peer(next, p.StoreID).ID)
		}
		regions = append(regions, r)
	}
	return regions
}

// MustPut writes a pair and calls Run. It ends the test unless the write succeeds.
func (s *Store) MustPut(key, value string) {
	s.Cluster.T.Helper()
	s.Cluster.MustSucceed(s.Put(key, value))
}

// MustSucceed calls Run and ends the test unless all the requests have succeeded. A valid request
// can fail for many reasons, so the failure doesn't cite the test's rule.
func (c *Cluster) MustSucceed(requests ...*Request) {
	c.T.Helper()
	c.Run()
	for _, r := range requests {
		if !r.OK() {
			c.diagnose(r.Name+" succeeds", r.String())
			c.interrupt("A request doesn't succeed", r.Name+" succeeds", r.String())
		}
	}
}

// MustWait ends the test if a request has been answered.
func (c *Cluster) MustWait(r *Request, why string) {
	c.T.Helper()
	c.Check(!r.Answered(), "no answer yet to "+r.Name+": "+why, "%s", r)
}

// PutBatch returns a batch that puts one pair into the default column family.
func PutBatch(key, value string) *engine.Batch {
	b := new(engine.Batch)
	b.Put(engine.Default, []byte(key), []byte(value))
	return b
}

// PutEntry returns the log entry for a put proposed at the region's first epoch.
func PutEntry(index, term uint64, key, value string) raft.Entry {
	return WriteEntry(index, term, region.Epoch{ConfVer: 1, Version: 1}, PutBatch(key, value))
}

// WriteEntry returns the log entry for a write proposed at the given epoch.
func WriteEntry(index, term uint64, epoch region.Epoch, b *engine.Batch) raft.Entry {
	data, err := command.Encode(command.Write{Epoch: epoch, Batch: b})
	if err != nil {
		panic(err) // the test asked for more than fits in an entry
	}
	return raft.Entry{Index: index, Term: term, Data: data}
}

// regionOr1 returns the optional region id argument, or 1 if there is none.
func regionOr1(ids []uint64) uint64 {
	if len(ids) == 0 {
		return 1
	}
	return ids[0]
}
