// The harness for readers_test.go: a real store and its goroutines, running in virtual time on
// in-memory engines. The harness also acts as the store's transport and simulates the region's
// other peers.

package stage2bc_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tinykv/internal/explain"
	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
)

// server is store 1 together with its disks, transport and clock.
type server struct {
	t      *testing.T
	rule   explain.Rule
	steps  []string // what the test did
	store  *raftstore.RaftStore
	region region.Region
	log    *blockableLog
	data   *hookedData
	began  time.Time // when the store's clock read 0

	mu     sync.Mutex    // guards the fields below
	ahead  time.Duration // how far pauseLoop has advanced the clock
	silent bool          // the other peers don't respond
}

// onServer runs a test in virtual time on a server whose region has the given number of peers.
func onServer(t *testing.T, rule explain.Rule, peers uint64, test func(s *server)) {
	checkLoopCanSleep(t)
	virtualtime.Test(t, func(t *testing.T) {
		s := &server{t: t, rule: rule, began: time.Now()}
		s.region = region.Region{
			ID:    1,
			Epoch: region.Epoch{ConfVer: 1, Version: 1},
			Range: region.Range{End: []byte("n")},
		}
		for id := range peers {
			s.region.Peers = append(s.region.Peers, storetest.Peer(1, id+1))
		}
		s.open()
		s.logf("store 1 starts with region 1: keys before n, %d peers", peers)
		defer s.close()
		test(s)
	})
}

// checkLoopCanSleep fails the test if a tick is still due after Store.tick. The real loop sleeps
// until the next tick, so it would spin, and the test would hang instead of reporting the mistake.
func checkLoopCanSleep(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseEnds, Stores: 1})
	c.Tick(1)
	s := c.Store(1)
	next := s.Core.NextTick()
	c.Check(next > s.Clock(), fmt.Sprintf("after Store.tick at %v, the next tick is due later", s.Clock()),
		"it is due at %v", next)
}

func newEngine(seed uint64) engine.Engine {
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(seed, 1)), mem.Options{}))
	if err != nil {
		panic(err)
	}
	return e
}

// open bootstraps the region on new engines and starts the store.
func (s *server) open() {
	s.t.Helper()
	s.data = &hookedData{Engine: newEngine(1)}
	log, err := raftlog.Open(newEngine(2), raftlog.Options{})
	s.must(err)
	s.log = &blockableLog{Log: log}
	const storeID = 1
	s.must(store.Bootstrap(log, s.data, s.region, storeID))
	_, err = raftstore.Open(raftstore.Options{
		ClusterID: storetest.ClusterID,
		StoreID:   storeID,
		Log:       s.log,
		Data:      s.data,
		Snapshots: snapshot.NewMemory(rand.New(rand.NewPCG(3, 1))),
		// Open calls Connect before the store runs, so s.store is set before Send needs it.
		Connect: func(opened *raftstore.RaftStore) raftstore.Transport {
			s.store = opened
			return s
		},
		TickInterval: tick,
		Raft:         raft.Config{ReadMode: raft.ReadLease, ElectionTicks: 10, LeaseTicks: leaseTicks},
		Seed:         1,
		Clock:        s.clock,
	})
	s.must(err)
}

// close stops the store. It opens the gates first, so that no write is left blocked.
func (s *server) close() {
	s.log.gate.open()
	s.data.gate.open()
	s.store.Close()
}

func (s *server) logf(format string, args ...any) {
	s.steps = append(s.steps, fmt.Sprintf(format, args...))
}

// check fails the test unless ok is true. want describes what was expected, and format and args
// describe what happened instead.
func (s *server) check(ok bool, want, format string, args ...any) {
	s.t.Helper()
	if !ok {
		s.rule.Failed(s.t, strings.Join(s.steps, "\n"), want, fmt.Sprintf(format, args...))
	}
}

func (s *server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.rule.Interrupted(s.t, "A call fails", strings.Join(s.steps, "\n"), "no error", explain.Error(err))
	}
}

// clock is the store's clock.
func (s *server) clock() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.began) + s.ahead
}

// pauseLoop advances the clock, as if the machine had been asleep.
func (s *server) pauseLoop(d time.Duration) {
	s.logf("store 1's loop stalls for %v", d)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += d
}

func (s *server) view() replica.View {
	if views := s.store.Views(); len(views) > 0 {
		return views[0]
	}
	return replica.View{}
}

// hasLease reports whether readers may currently rely on a lease.
func (s *server) hasLease() bool {
	v := s.view()
	return v.Leads() && s.clock() < v.LeaseUntil
}

// waitUntil lets time pass until a condition holds. It fails the test after 100 ticks.
func (s *server) waitUntil(what string, holds func() bool) {
	s.t.Helper()
	for range 100 {
		synctest.Wait()
		if holds() {
			return
		}
		time.Sleep(tick)
	}
	v := s.view()
	s.check(false, what,
		"term %d, leader on store %d, applied %d/%d, %s",
		v.Term, v.Leader.StoreID, v.Applied.Index, v.Applied.Term, formatLease(v.LeaseUntil))
}

// waitForLease waits until the store is the leader and has a lease.
func (s *server) waitForLease() {
	s.t.Helper()
	s.waitUntil("store 1 is the leader and has a lease", s.hasLease)
	s.logf("store 1 is the leader and has a lease")
}

// context returns the request context of a client with an up-to-date region cache.
func (s *server) context() *kvrpcpb.Context {
	return &kvrpcpb.Context{
		ClusterId:   storetest.ClusterID,
		RegionId:    1,
		RegionEpoch: regionpb.FromEpoch(s.region.Epoch),
		Peer:        regionpb.FromPeer(s.region.Peers[0]),
	}
}

// write starts writing a pair. The returned channel receives the result.
func (s *server) write(key, value string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- s.store.Write(context.Background(), s.context(), storetest.PutBatch(key, value)) }()
	return done
}

// mustPut writes a pair and fails the test on error.
func (s *server) mustPut(key, value string) {
	s.t.Helper()
	s.must(<-s.write(key, value))
	s.logf("the write %s=%s succeeds", key, value)
}

// readResult holds the results of RaftStore.Snapshot.
type readResult struct {
	snap engine.Snapshot
	err  error
}

// startRead starts a read. The returned channel receives the result.
func (s *server) startRead(rc *kvrpcpb.Context) <-chan readResult {
	done := make(chan readResult, 1)
	go func() {
		snap, err := s.store.Snapshot(context.Background(), rc)
		done <- readResult{snap, err}
	}()
	return done
}

// get returns a key's value, or the error message.
func (r *readResult) get(key string) string {
	switch {
	case r.err != nil:
		return r.err.Error()
	case r.snap == nil:
		return "(no answer)"
	}
	value, err := r.snap.Get(engine.Default, []byte(key))
	switch {
	case errors.Is(err, engine.ErrNotFound):
		return storetest.NoValue
	case err != nil:
		return err.Error()
	}
	return string(value)
}

func (r *readResult) close() {
	if r.snap != nil {
		_ = r.snap.Close()
	}
}

// receive delivers a message from the peer on store 2.
func (s *server) receive(m raft.Message) {
	m.From = s.region.Peers[1].ID
	m.To = s.region.Peers[0].ID
	msg := replica.Message{RegionID: 1, From: s.region.Peers[1], To: s.region.Peers[0], Epoch: s.region.Epoch, Raft: m}
	s.logf("%s", storetest.FormatMessage(&msg))
	s.store.Receive(context.Background(), 2, []replica.Message{msg})
	synctest.Wait()
}

// Send implements raftstore.Transport. The other peers grant every vote and acknowledge every
// append.
func (s *server) Send(messages []replica.Message) {
	s.mu.Lock()
	silent := s.silent
	s.mu.Unlock()
	for i := range messages {
		m := &messages[i]
		answer, ok := respond(&m.Raft)
		if !ok || silent {
			continue
		}
		answer.From, answer.To = m.To.ID, m.From.ID
		reply := replica.Message{RegionID: 1, From: m.To, To: m.From, Epoch: m.Epoch, Raft: answer}
		go s.store.Receive(context.Background(), m.To.StoreID, []replica.Message{reply})
	}
}

// respond returns a healthy peer's response, or false if the message doesn't need one.
func respond(m *raft.Message) (raft.Message, bool) {
	answer := raft.Message{Term: m.Term, Context: m.Context}
	switch m.Type {
	case raft.MsgPreVote:
		answer.Type = raft.MsgPreVoteResp
	case raft.MsgVote:
		answer.Type = raft.MsgVoteResp
	case raft.MsgHeartbeat:
		answer.Type = raft.MsgHeartbeatResp
	case raft.MsgApp:
		answer.Type = raft.MsgAppResp
		answer.Index = m.Index + uint64(len(m.Entries))
	default:
		return answer, false
	}
	return answer, true
}

// SendSnapshot implements raftstore.Transport.
func (s *server) SendSnapshot(context.Context, uint64, transport.Source) error {
	return errors.New("the test sends no snapshots")
}

// receiveSnapshot delivers a region snapshot containing the given pairs from the peer on store 2.
// at is the position of the snapshot's last entry.
func (s *server) receiveSnapshot(at raftlog.Position, pairs ...[2]string) {
	s.t.Helper()
	e := newEngine(4)
	var b engine.Batch
	for _, p := range pairs {
		b.Put(engine.Default, []byte(p[0]), []byte(p[1]))
	}
	s.must(e.Write(&b, engine.Synced))
	snap, err := e.Snapshot()
	s.must(err)
	defer func() { _ = snap.Close() }()
	head := snapshot.Header{ClusterID: storetest.ClusterID, RegionID: 1, From: s.region.Peers[1], To: s.region.Peers[0],
		Region: s.region, Position: at, Term: at.Term}
	for _, p := range s.region.Peers {
		head.ConfState.Voters = append(head.ConfState.Voters, p.ID)
	}
	const defaultChunkBytes = 0
	source := snapshot.NewSource(snap, head, defaultChunkBytes)
	s.logf("store 1 receives a snapshot at %d/%d from the leader on store 2", at.Index, at.Term)
	s.must(s.store.ReceiveSnapshot(context.Background(), 2, source.Next))
	synctest.Wait()
}

// entry returns a log entry that puts a pair.
func (s *server) entry(index, term uint64, key, value string) raft.Entry {
	data, err := command.Encode(command.Write{Epoch: s.region.Epoch, Batch: storetest.PutBatch(key, value)})
	s.must(err)
	return raft.Entry{Index: index, Term: term, Data: data}
}

// gate lets a test block other goroutines. While the gate is closed, its pass method blocks.
type gate struct {
	mu      sync.Mutex
	blocked chan struct{} // nil if the gate is open
	letPass int           // how many more calls to pass may get through the closed gate
}

// close closes the gate. The next letPass calls to pass still return immediately.
func (g *gate) close(letPass int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocked = make(chan struct{})
	g.letPass = letPass
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.blocked != nil {
		close(g.blocked)
		g.blocked = nil
	}
}

func (g *gate) pass() {
	g.mu.Lock()
	blocked := g.blocked
	if g.letPass > 0 {
		g.letPass--
		blocked = nil
	}
	g.mu.Unlock()
	if blocked != nil {
		<-blocked
	}
}

// blockableLog is a raft log whose writes the test can block, which also blocks the store's loop.
type blockableLog struct {
	raftlog.Log
	gate gate
}

func (l *blockableLog) Write(b *raftlog.Batch, d engine.Durability) error {
	l.gate.pass()
	return l.Log.Write(b, d)
}

// hookedData is a data engine whose writes the test can block. It counts its open snapshots. Its
// hooks and snapshotErr each affect only the next call to Snapshot.
type hookedData struct {
	engine.Engine
	gate gate

	mu             sync.Mutex
	opened         []*trackedSnapshot
	beforeSnapshot func()                // runs before the next snapshot is taken
	afterSnapshot  func(engine.Snapshot) // runs after it is taken, before Snapshot returns
	snapshotErr    error                 // returned by the next Snapshot call
}

func (e *hookedData) Write(b *engine.Batch, d engine.Durability) error {
	e.gate.pass()
	return e.Engine.Write(b, d)
}

func (e *hookedData) Snapshot() (engine.Snapshot, error) {
	e.mu.Lock()
	beforeSnapshot := e.beforeSnapshot
	afterSnapshot := e.afterSnapshot
	snapshotErr := e.snapshotErr
	e.beforeSnapshot = nil
	e.afterSnapshot = nil
	e.snapshotErr = nil
	e.mu.Unlock()

	if beforeSnapshot != nil {
		beforeSnapshot()
	}
	snap, err := e.Engine.Snapshot()
	err = errors.Join(err, snapshotErr)
	if err != nil {
		if snap != nil {
			_ = snap.Close()
		}
		return nil, err
	}

	tracked := &trackedSnapshot{Snapshot: snap, e: e}
	e.mu.Lock()
	e.opened = append(e.opened, tracked)
	e.mu.Unlock()
	if afterSnapshot != nil {
		afterSnapshot(tracked)
	}
	return tracked, nil
}

// count returns the number of open snapshots.
func (e *hookedData) count() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.opened)
}

// trackedSnapshot is a snapshot that stays in hookedData.opened until it is closed.
type trackedSnapshot struct {
	engine.Snapshot
	e *hookedData
}

func (w *trackedSnapshot) Close() error {
	w.e.mu.Lock()
	w.e.opened = slices.DeleteFunc(w.e.opened, func(o *trackedSnapshot) bool { return o == w })
	w.e.mu.Unlock()
	return w.Snapshot.Close()
}
