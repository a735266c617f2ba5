// A node is a store plus what the test knows about it. An effect is an action that the store's loop
// requests, such as a write or a message. The cluster calls node.before and node.after around each
// effect, and they run the checks in check_*.go.

package storemodel

import (
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/kv/sim/simstore"
)

// node is a store plus what the test knows about it. All maps are keyed by region.
type node struct {
	*world
	*storetest.Store

	starts int      // how many times the store has started
	down   bool     // the store has crashed and must not restart yet
	paused bool     // the store's loop takes no turns
	slow   []string // the kinds of jobs that are stalled
	idle   bool     // the store has handled all its input, so its views are up to date

	// What the disks hold now, what they hold durably, and what the sync in progress will make
	// durable. A write replaces these maps and never modifies them.
	logs, durableLogs, syncingLogs          map[uint64]raftlog.State
	records, durableRecords, syncingRecords map[uint64]record

	owners []*regionmodel.State // indexed like world.keys: the state of the region holding the key, or nil

	files    []string // the snapshot files that no job is installing, as of filesAt
	oldFiles []string // the same, one tick earlier
	filesAt  time.Duration

	promised map[uint64]promise          // what the store's peer has promised in its messages
	sent     map[uint64]raftlog.Position // the last split or PrepareMerge the store sent
	gone     map[uint64]uint64           // peers up to this id are destroyed

	// When the last response arrived, and when the last one that this store has definitely handled
	// arrived. Both are keyed by store id.
	responses, handledResponses map[uint64]time.Duration
}

// record is what the data engine says about a region.
type record struct {
	replica.Record
	applied uint64
}

func newNode(w *world, s *storetest.Store) *node {
	return &node{world: w, Store: s, promised: map[uint64]promise{}, sent: map[uint64]raftlog.Position{}}
}

// nodeOf returns the store that hosts a peer.
func (w *world) nodeOf(p region.Peer) *node { return w.nodes[p.StoreID-1] }

func (n *node) start() {
	if err := n.TryStart(); err != nil {
		n.failf("2ba.3 2cb.12 2cc.12", "it starts", "error: %v", err)
	}
	n.checkStart()
}

// checkStart reads and checks the disks of a store that has just started.
func (n *node) checkStart() {
	n.starts++
	n.idle = false
	n.records = nil
	n.gone = map[uint64]uint64{}
	n.files = nil
	n.oldFiles = nil
	n.filesAt = 0
	n.responses = map[uint64]time.Duration{}
	n.handledResponses = nil
	n.readLogs()
	n.checkData()
	n.durableLogs = n.logs
	n.durableRecords = n.records
	for id, r := range n.records {
		if r.Tombstone {
			n.gone[id] = r.Peer.ID
		} else {
			n.gone[id] = r.Peer.ID - 1 // this peer has replaced all peers with lower ids
		}
	}
}

// endFaults resumes the store's loop and jobs and allows the store to start.
func (n *node) endFaults() {
	n.slow = nil
	n.paused = false
	n.down = false
	n.idle = false // work held back by a fault may change the views
}

// stepJobs advances each background job by one step, except for jobs of the given kinds. It reports
// whether any job took a step.
func (n *node) stepJobs(except []string) (busy bool) {
	for _, j := range slices.Clone(n.Jobs) {
		if except != nil && slices.Contains(except, simstore.Name(j.Effect)) {
			continue
		}
		busy = true
		ended := j.Step()
		n.afterStep(j.Effect, ended)
	}
	return busy
}

// afterStep checks the disks after a job takes a step. A sync covers only what was written before
// it began.
func (n *node) afterStep(job store.Effect, ended bool) {
	switch job.(type) {
	case store.SyncLog:
		if n.syncingLogs != nil {
			n.durableLogs = n.syncingLogs
		}
	case store.SyncData:
		if n.syncingRecords != nil {
			n.durableRecords = n.syncingRecords
		}
	case store.Apply:
		n.checkData()
	case store.Install:
		n.checkData()
		if ended {
			n.durableRecords = n.records
			n.syncingRecords = nil
		}
	}
}

// running returns the number of jobs of kind E on a store.
func running[E store.Effect](n *node) (count int) {
	for _, j := range n.Jobs {
		if simstore.Is[E](j.Effect) {
			count++
		}
	}
	return count
}

// installations returns the effects for the installations in progress.
func (n *node) installations() (list []store.Install) {
	for _, j := range n.Jobs {
		if install, ok := j.Effect.(store.Install); ok {
			list = append(list, install)
		}
	}
	return list
}

// before checks an effect that the store is about to carry out.
func (n *node) before(e store.Effect) {
	switch e := e.(type) {
	case store.Send:
		for i := range e.Messages {
			n.checkMessage(&e.Messages[i])
		}
	case store.Publish:
		for i := range e.Views {
			n.checkUnchanged(&e.Views[i])
		}
	case store.WriteLog:
		// n.Effects holds the turn's remaining effects, starting with e.
		writesAgain := slices.ContainsFunc(n.Effects[1:], simstore.Is[store.WriteLog])
		if writesAgain {
			n.failf("2ba.4", "one log write per turn", "a second write")
		}
	case store.SyncLog:
		n.syncingLogs = n.logs
	case store.SyncData:
		n.checkJobs(running[store.SyncData](n), 1, "2cb.10", "one data sync at a time")
		n.syncingRecords = n.records
	case store.Apply:
		n.checkJobs(running[store.Apply](n), 1, "5d.2", "one Apply at a time")
	case store.Stream:
		n.checkStream(&e.Header)
	case store.Install:
		n.checkInstall(&e)
	}
}

// checkStream checks a snapshot that the store is about to send. Its header must describe the
// region as it was at the snapshot's position.
func (n *node) checkStream(header *snapshot.Header) {
	limit := n.cfg.Limits.WithDefaults().MaxSnapshots
	n.checkJobs(running[store.Stream](n), limit, "2cc.2", named("bounded", "at most MaxSnapshots streams"))
	s := n.stateAt(header.RegionID, header.Position.Index)
	describesState := s.Entry.Term == header.Position.Term && s.IsRegion(&header.Region) && s.HasConf(&header.ConfState)
	if !describesState {
		n.failf("2cc.1", fmt.Sprintf("a snapshot at %d/%d describes %v", s.Entry.Index, s.Entry.Term, s),
			"term %d, %v", header.Position.Term, &regionmodel.State{Region: header.Region, Conf: header.ConfState})
	}
}

// checkInstall checks a store that is about to install a snapshot.
func (n *node) checkInstall(e *store.Install) {
	recorded := n.durableLogs[e.RegionID].Install
	n.check(recorded != nil, "2cc.7", "a snapshot's record is durable before its installation begins")
	if recorded.File != e.File {
		n.failf("2cc.7", "it installs only the file named in its durable install record: "+recorded.File,
			"it starts installing file %s", e.File)
	}
	n.check(n.View(e.RegionID).Installing, "2cc.9", "the view shows an installation before it begins")
	for _, other := range n.installations() {
		n.check(other.RegionID != e.RegionID, "2cc.8", "one installation of region %d at a time", e.RegionID)
	}
	n.checkData()
}

// after checks an effect that the store has carried out.
func (n *node) after(e store.Effect) {
	switch e := e.(type) {
	case store.WriteLog:
		n.checkLogWrite(e.Durability == engine.Synced)
	case store.WriteData:
		n.checkDataWrite()
		n.checkLeases()
	case store.Publish:
		for i := range e.Views {
			n.checkView(&e.Views[i])
		}
		n.checkLeases()
	case store.Answer:
		for i := range e.Answers {
			n.checkAnswer(&e.Answers[i])
		}
		n.checkLeases()
	}
}

// checkAnswer checks the answer to a request. If the store's view required a refusal when the
// request was sent, and there has been no tick since, the answer must be that refusal.
func (n *node) checkAnswer(a *replica.Answer) {
	r := n.requests[a.ID]
	mustRefuse := r.refusal != nil && r.at == n.Clock()
	if mustRefuse && !r.refusal.matches(a.Err) {
		want := fmt.Sprintf("%s fails with %s, given the store's current view", r.Name, r.refusal.name)
		n.failf(r.refusal.rules, want, "%v", r.Request)
	}
	r.answered(a)
}
