// What must hold for a store: after each effect, after a restart, and when it is idle.

package storemodel

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// node is a store, and what the test knows about it. The maps are by region. Those of the disks are
// replaced and never changed.
type node struct {
	*world
	*storetest.Store

	starts       int
	down, paused bool
	slow         []string // the kinds of jobs that wait
	idle         bool     // it has handled all its input, so its views are its state

	logs, durableLogs, syncingLogs          map[uint64]raftlog.State
	records, durableRecords, syncingRecords map[uint64]record
	// The state of each key that the data store has; nil if it has none.
	owners []*state

	files, oldFiles []string // the snapshots that it doesn't install: at the time filesAt, and before
	filesAt         time.Duration

	promised map[uint64]promise
	sent     map[uint64]raftlog.Position // the last split or PrepareMerge that it has sent
	gone     map[uint64]uint64           // peers up to this id are destroyed
}

type record struct {
	replica.Record
	applied uint64
}

// promise is what a peer has told others in its last term.
type promise struct {
	peer              region.Peer
	term, vote, acked uint64
	round             uint64 // the newest round of heartbeats that it has begun or confirmed
}

// destroyed reports whether a view is the last one of its peer.
func destroyed(v *replica.View) bool { return v.Removed && v.Term == 0 && v.Applied.Index == 0 }

func (n *node) start() {
	n.Start()
	n.started()
}

func (n *node) started() {
	n.starts++
	n.idle = false
	n.records = nil
	n.gone = map[uint64]uint64{}
	n.files = nil
	n.oldFiles = nil
	n.filesAt = 0
	n.readLogs()
	n.checkData(false)
	n.durableLogs, n.durableRecords = n.logs, n.records
	for id, r := range n.records {
		if n.gone[id] = r.Peer.ID - 1; r.Tombstone {
			n.gone[id]++
		}
	}
}

// stepJobs lets each job take a step, except for some kinds. A sync counts only for what was
// written before it began.
func (n *node) stepJobs(except []string) (busy bool) {
	for _, j := range slices.Clone(n.Jobs) {
		if except != nil && slices.Contains(except, simstore.Name(j.Effect)) {
			continue
		}
		ended := j.Step()
		switch busy = true; j.Effect.(type) {
		case store.SyncLog:
			if n.syncingLogs != nil {
				n.durableLogs = n.syncingLogs
			}
		case store.SyncData:
			if n.syncingRecords != nil {
				n.durableRecords = n.syncingRecords
			}
		case store.Apply:
			n.checkData(false)
		case store.Install:
			if n.checkData(false); ended {
				n.durableRecords, n.syncingRecords = n.records, nil
			}
		}
	}
	return busy
}

func (n *node) before(e store.Effect) {
	running := func(same func(store.Effect) bool) (count int) {
		for _, j := range n.Jobs {
			if same(j.Effect) {
				count++
			}
		}
		return count
	}
	switch e := e.(type) {
	case store.Send:
		for i := range e.Messages {
			n.checkMessage(&e.Messages[i])
		}
	case store.Publish:
		for i := range e.Views {
			if v, old := &e.Views[i], n.Views[e.Views[i].Region.ID]; n.has("2bc.11") && len(old.Region.Peers) > 0 {
				same := old.Installs == v.Installs && old.Region.Epoch == v.Region.Epoch
				n.check(v.Removed || old.Unchanged(v) == same, "2bc.11",
					"Unchanged is %v from epoch %v and %d installations to epoch %v and %d",
					same, old.Region.Epoch, old.Installs, v.Region.Epoch, v.Installs)
			}
		}
	case store.WriteLog:
		n.check(!slices.ContainsFunc(n.Effects[1:], simstore.Is[store.WriteLog]), "2ba.9",
			"one write to the log in a turn")
	case store.SyncLog:
		n.syncingLogs = n.logs
	case store.SyncData:
		n.check(running(simstore.Is[store.SyncData]) == 0, "2cb.10", "one sync of the data at a time")
		n.syncingRecords = n.records
	case store.Apply:
		n.check(running(simstore.Is[store.Apply]) == 0, "5d.2", "one Apply at a time")
	case store.Stream:
		n.check(running(simstore.Is[store.Stream]) < n.cfg.Limits.WithDefaults().MaxSnapshots, "2cc.2",
			"at most MaxSnapshots streams")
		header := &e.Header
		s := n.stateAt(header.RegionID, header.Position.Index)
		n.check(s.entry.Term == header.Position.Term && s.isRegion(&header.Region) && s.hasConf(&header.ConfState),
			"2cc.1",
			"a snapshot at %d describes %v", s.entry.Index, s)
	case store.Install:
		recorded := n.durableLogs[e.RegionID].Install
		n.check(recorded != nil && recorded.File == e.File, "2cc.7",
			"the record of a snapshot is durable before its installation begins")
		n.check(n.View(e.RegionID).Installing, "2cc.9", "the view shows an installation before it begins")
		n.check(running(func(o store.Effect) bool {
			in, ok := o.(store.Install)
			return ok && in.RegionID == e.RegionID
		}) == 0, "2cc.8",
			"one installation of region %d at a time", e.RegionID)
		n.checkData(false)
	}
}

func (n *node) after(e store.Effect) {
	switch e := e.(type) {
	case store.WriteLog:
		n.checkLogWrite(e.Durability == engine.Synced)
		return
	case store.WriteData:
		n.checkData(true)
	case store.Publish:
		for i := range e.Views {
			n.checkView(&e.Views[i])
		}
	case store.Answer:
		for i := range e.Answers {
			a := &e.Answers[i]
			r := n.requests[a.ID]
			if r.refusal != nil && r.at == n.Clock() && !r.refusal.matches(a.Err) {
				n.failf(r.refusal.rules, fmt.Sprintf("%s fails with %s, for the store's present view",
					r.Name, r.refusal.name), "%v", r.Request)
			}
			r.answered(a)
		}
	default:
		return
	}
	if n.cfg.Raft.ReadMode == raft.ReadLease {
		n.checkLeases()
	}
}

// stateAt returns the state that a store claims to have.
func (n *node) stateAt(id, index uint64) *state {
	h := n.regions[id]
	if h == nil || index < replica.InitialPosition.Index || index > h.last().entry.Index {
		n.check(false, "2ba.10 2bc.10 3bb.6 5d.1",
			"it doesn't show entry %d of region %d, which no store has written", index, id)
	}
	return h.at(index)
}

// hasApplied reports whether the data store has an entry, or had it until the region left the
// store.
func (n *node) hasApplied(id, index uint64) bool {
	return n.records[id].applied >= index || n.records[id].Tombstone
}

// checkMessage checks a message's address, and that its promise is durable.
func (n *node) checkMessage(m *replica.Message) {
	if m.IsStoreHeartbeat() {
		return
	}
	r, h := &m.Raft, n.regions[m.RegionID]
	if h == nil || m.From.StoreID != n.ID || m.From.ID != r.From || m.To.ID != r.To || m.To.StoreID != r.To%10 {
		n.failf("2ba.12", "a message has its region, its sender and its receiver", "%+v", *m)
	}
	if r.Type == raft.MsgPreVote || r.Type == raft.MsgPreVoteResp || r.Term == 0 {
		return
	}
	p := n.promised[m.RegionID]
	if p.peer != m.From || p.term < r.Term {
		p = promise{peer: m.From, term: r.Term}
	}
	made := promise{term: r.Term}
	switch {
	case r.Type == raft.MsgVote:
		made.vote = r.From
	case r.Type == raft.MsgVoteResp && !r.Reject:
		made.vote = r.To
	case r.Type == raft.MsgAppResp && !r.Reject:
		made.acked = r.Index
	}
	if r.Type == raft.MsgApp || r.Type == raft.MsgHeartbeat || r.Type == raft.MsgAppResp ||
		r.Type == raft.MsgHeartbeatResp {
		made.round = r.Context
	}
	if log, ok := n.durableLogs[m.RegionID]; !made.keptBy(&log) && (ok || m.From.ID > n.gone[m.RegionID]) {
		n.failf("2ba.7 2cc.7 3bb.10",
			fmt.Sprintf("[%s] leaves when its term, vote and entries are durable", storetest.FormatMessage(m)),
			"durable are %s, and the entries up to %d", storetest.FormatHard(log.Hard), log.Last.Index)
	}
	if p.term == r.Term {
		p.vote = max(p.vote, made.vote)
		p.acked = max(p.acked, made.acked)
		p.round = max(p.round, made.round)
		n.promised[m.RegionID] = p
	}
	for _, e := range r.Entries {
		c, _ := command.Decode(e.Data)
		switch c.(type) {
		case command.Split, command.PrepareMerge:
			if last := n.sent[m.RegionID]; e.Type == raft.EntryNormal && (r.Term > last.Term || e.Index > last.Index) {
				n.sent[m.RegionID] = raftlog.Position{Index: e.Index, Term: r.Term}
			}
		}
	}
	// One of two voters needs this peer's vote, and the same turn may leave this peer as the only
	// voter.
	if v := n.Views[m.RegionID]; v.LeaseUntil > n.Clock() &&
		(r.Type == raft.MsgTimeoutNow && len(h.last().conf.Voters) > 2 || r.Term > v.Term || n.mayLoseKeys(&v)) {
		n.check(false, "2ba.10 2bc.9 3bb.8 3bc.3", "its lease ends before [%s] leaves", storetest.FormatMessage(m))
	}
	if m.Incarnation != 0 {
		n.checkHibernation(m)
	}
}

// mayLoseKeys reports whether the leader has sent a split or a PrepareMerge that the view doesn't
// show yet.
func (n *node) mayLoseKeys(v *replica.View) bool {
	sent := n.sent[v.Region.ID]
	return sent.Term == v.Term && sent.Index > v.Applied.Index
}

// checkHibernation checks the last append of a leader that hibernates.
func (n *node) checkHibernation(m *replica.Message) {
	s := n.regions[m.RegionID].at(max(n.records[m.RegionID].applied, replica.InitialPosition.Index))
	log := n.logs[m.RegionID]
	n.check(s.entry.Index == log.Last.Index && s.merging == nil && !s.conf.AutoLeave, "5e.3",
		"region %d has work, so it stays awake", s.ID)
	for _, p := range s.Peers {
		n.check(n.nodes[p.StoreID-1].promised[s.ID].term > m.Raft.Term ||
			n.nodes[p.StoreID-1].logs[s.ID].Last.Index >= log.Last.Index ||
			!n.regions[s.ID].hasMember(p), "5e.2", "region %d stays awake while peer %v lacks entries", s.ID, p)
	}
}

func (p promise) keptBy(log *raftlog.State) bool {
	return log.Hard.Term > p.term ||
		log.Hard.Term == p.term && (p.vote == raft.None || log.Hard.Vote == p.vote) && log.Last.Index >= p.acked
}

// readLogs reads the state of all logs, which must keep what the members have promised.
func (n *node) readLogs() {
	ids, err := n.Log.Regions()
	n.Must("listing the logs", err)
	n.logs = make(map[uint64]raftlog.State, len(ids))
	for _, id := range ids {
		n.logs[id], _, err = n.Log.State(id)
		n.Must("reading the state of a log", err)
	}
	for _, id := range n.ids {
		if p, log := n.promised[id], n.logs[id]; n.regions[id].hasMember(p.peer) && !p.keptBy(&log) {
			n.check(false, "2ba.8 2cc.12 3ba.10 3bb.10",
				"the log of region %d keeps its promises: term %d, vote %d, entries up to %d",
				id, p.term, p.vote, p.acked)
		}
	}
}

// mayCommitChange reports whether a new commit index may cover a membership change, as far as the
// store can tell. Given code syncs such an index. After a restart, any entry may be a change.
func (n *node) mayCommitChange() bool { return n.starts > 1 || n.changesMembers }

func (n *node) checkLogWrite(synced bool) {
	before := n.logs
	n.readLogs()
	must, may := false, false
	for _, id := range slices.Sorted(maps.Keys(n.logs)) {
		old, log := before[id], n.logs[id]
		installs := log.Install != nil && (old.Install == nil || old.Install.File != log.Install.File)
		must = must || installs || log.Last != old.Last || log.Hard.Term != old.Hard.Term ||
			log.Hard.Vote != old.Hard.Vote
			// A new owner, or the end of an installation.
		may = may || log.Last.Index == 0 || old.Install != nil && log.Install == nil
		may = may || log.Hard.Commit > old.Hard.Commit && n.mayCommitChange()
		if !installs && old.Last.Index > 0 && log.Truncated != old.Truncated {
			n.check(old.Truncated.Index < log.Truncated.Index && log.Truncated.Index <= n.durableRecords[id].applied,
				"2cb.9 2cb.11",
				"the log of region %d is compacted only up to %d, which is durable in the data store",
				id, n.durableRecords[id].applied)
			n.check(n.stateAt(id, log.Truncated.Index).entry.Term == log.Truncated.Term, "2cb.1",
				"the log knows the term of its last deleted entry")
		}
	}
	for _, id := range n.ids {
		_, had := before[id]
		_, has := n.logs[id]
		n.check(!had || has || n.durableRecords[id].Tombstone, "3ba.10 3bc.7",
			"the log of region %d stays until its tombstone is durable", id)
	}
	n.check(synced == must || synced && may || !synced && n.cfg.AsyncLogWrites, "2ba.9 2cb.10 2cc.7 3bb.10",
		"a write to the log is synced if and only if it has a term, a vote, entries, a snapshot or a new region")
	if synced {
		n.durableLogs, n.syncingLogs = n.logs, nil
	}
}

// installing returns the header of the snapshot that the store has accepted for a region, unless it
// is installed.
func (n *node) installing(id uint64) *snapshot.Header {
	log, r := n.logs[id], n.records[id]
	if log.Install == nil || r.applied >= log.Truncated.Index {
		return nil
	}
	header, err := snapshot.DecodeHeader(log.Install.Header)
	n.Must("decoding the recorded snapshot", err)
	if r.Tombstone && r.Peer.ID >= header.To.ID {
		return nil
	}
	return &header
}

// checkData compares the data store with the model. Each region must be as it was after the entry
// that its applied position names, and there must be no other keys. Only the keys of an
// installation may be anything. byLoop says that a WriteData has just ended.
func (n *node) checkData(byLoop bool) {
	snap, err := n.Data.Uncounted()
	n.Must("taking a snapshot of the data", err)
	defer snap.Close()
	before := n.records
	ids := n.readRecords(snap)

	var installs []*snapshot.Header
	var open []region.Range
	for _, id := range n.ids {
		if header := n.installing(id); header != nil {
			n.check(!slices.ContainsFunc(installs, func(o *snapshot.Header) bool {
				return o.Region.Range.Overlaps(header.Region.Range)
			}),
				"2cc.10", "it accepts no snapshot of region %d, which overlaps another installation", id)
			installs = append(installs, header)
			open = append(open, header.Region.Range)
		}
	}
	for _, id := range ids {
		n.check(n.regions[id] != nil, "3bb.4", "it has no record of region %d, which no split has created", id)
		n.learn(n.regions[id], n.records[id].applied)
	}
	n.owners = make([]*state, len(n.keys))
	for _, id := range ids {
		r, h := n.records[id], n.regions[id]
		switch {
		case r.Tombstone:
			n.check(!h.hasMember(r.Peer), "3ba.12 3bb.9",
				"peer %v is a member of region %d, so it gets no tombstone", r.Peer, id)
			n.check(r.applied == 0, "3ba.9 3bc.7 5d.4",
				"the destroyed peer of region %d leaves no applied position", id)
			continue
		case n.installing(id) != nil:
			open = append(open, r.Region.Range)
			continue
		}
		s := n.stateAt(id, r.applied)
		old, existed := before[id]
		n.check(r.Peer.ID > n.gone[id], "3ba.6 3bb.9", "the destroyed peer %v never returns", r.Peer)
		n.check(old.Peer != r.Peer || old.applied <= r.applied, "2bb.9 2cc.11 5d.2",
			"the applied position of region %d never falls", id)
		if byLoop && (!existed || old.Peer != r.Peer) {
			from := n.records[h.parent.ID].Peer
			n.check(slices.Contains(h.parent.Peers, from), "3bb.9",
				"peer %v was removed before the split, so it creates no region %d", from, id)
			n.check(n.durableLogs[id].Last.Index > 0, "3bb.10",
				"region %d has a durable log before it has a record", id)
		}
		if !slices.Contains(s.Peers, r.Peer) && len(s.Merged) > len(r.Region.Merged) {
			// a removed peer applies no merge
			open = append(open, r.Region.Range)
			continue
		}
		if !s.isRegion(&r.Region) || !s.hasConf(&r.ConfState) || !reflect.DeepEqual(s.merging, r.Merging) {
			n.failf("2cc.10 3ba.2 3bb.2 3bc.5 5d.2",
				fmt.Sprintf("after entry %s: %v", storetest.FormatEntry(&s.entry), s), "%s",
				describe(r.Region, r.ConfState, r.Merging))
		}
		if s == h.last() {
			s.Peers = r.Region.Peers // the contracts leave their order open, but a split depends on it
		}
		for _, in := range installs {
			n.check(!in.Region.Range.Overlaps(s.Range) || slices.Contains(in.Region.Merged, id), "2cc.10 3ba.5",
				"it accepts no snapshot of region %d while region %d has some of its keys", in.RegionID, id)
		}
		for k := range n.keys {
			if s.holds(k) {
				n.check(n.owners[k] == nil, "3bb.2 3bc.7", "the key %s is in one region", n.keys[k])
				n.owners[k] = s
			}
		}
	}
	for k, got := range n.readPairs(snap) {
		s := n.owners[k]
		switch {
		case slices.ContainsFunc(open, func(r region.Range) bool { return r.Contains([]byte(n.keys[k])) }):
			n.owners[k] = nil
		case s == nil && got != cell{}:
			n.failf("2cc.10 3ba.9 3bb.9 5d.4", fmt.Sprintf("no key %s: it is in none of its regions", n.keys[k]),
				"%q in %v", got, families)
		case s != nil && got != s.data[k]:
			n.failf("2bb.9 2cc.4 3ba.9 3bb.2 3bc.5 5d.2",
				fmt.Sprintf("after entry %s of region %d, the key %s has %q in %v",
					storetest.FormatEntry(&s.entry), s.ID, n.keys[k], s.data[k], families), "%q", got)
		}
	}
}

func (n *node) readRecords(snap engine.Snapshot) []uint64 {
	ids, err := replica.RecordedRegions(snap)
	n.Must("listing the records", err)
	n.records = make(map[uint64]record, len(ids))
	for _, id := range ids {
		r, _, err := replica.ReadRecord(snap, id)
		n.Must("reading a record", err)
		applied, _, err := replica.ReadApplied(snap, id)
		n.Must("reading an applied position", err)
		n.records[id] = record{r, applied.Index}
	}
	return ids
}

func (n *node) readPairs(snap engine.Snapshot) []cell {
	data := make([]cell, len(n.keys))
	for f, cf := range families {
		it, err := snap.Iterator(cf, engine.IterOptions{})
		n.Must("opening an iterator", err)
		for ok := it.First(); ok; ok = it.Next() {
			k, known := slices.BinarySearch(n.keys, string(it.Key()))
			if !known {
				n.check(false, "", "no key %q", it.Key())
			}
			data[k][f] = "=" + string(it.Value())
		}
		n.Must("reading the pairs", it.Close())
	}
	return data
}

func (n *node) checkView(v *replica.View) {
	id := v.Region.ID
	h, r := n.regions[id], n.records[id]
	n.check(h != nil, "2ba.10 3bb.4", "no view of region %d before a store has its record", id)
	if destroyed(v) {
		if len(v.Region.Peers) > 0 || !h.merged { // otherwise it may have been dropped
			n.check(r.Tombstone && r.Peer == v.Peer, "3ba.9 3bc.7", "a tombstone for peer %v of region %d", v.Peer, id)
			n.gone[id] = v.Peer.ID
		}
		return
	}
	n.check(v.Peer.ID > n.gone[id], "3ba.6 3bb.9", "the destroyed peer %v never returns", v.Peer)
	if v.Leads() {
		h.leaders[v.Term] = v.Peer
	}
	n.check(v.LeaseUntil == 0 || v.Leads() && v.Applied.Term == v.Term && !v.Installing && !v.Removed, "2bc.8 3ba.11",
		"no lease for region %d", id)
	n.check(v.LeaseUntil == 0 || !n.mayLoseKeys(v), "3bb.8 3bc.3", "no lease for region %d until entry %d is applied",
		id, n.sent[id].Index)
	switch header := n.installing(id); {
	case header != nil && v.Installing:
		n.check(v.Region.Epoch == header.Region.Epoch, "2cc.7",
			"from the snapshot's acceptance on, the peer has its epoch %v",
			header.Region.Epoch)
	case !v.Installing && len(v.Region.Peers) > 0:
		s := n.stateAt(id, v.Applied.Index)
		n.check(n.hasApplied(id, v.Applied.Index) && s.entry.Term == v.Applied.Term, "2ba.10 2bc.10 5d.1",
			"the view of region %d shows only entries that the data store has", id)
		n.check(!slices.Contains(s.Peers, v.Peer) && v.Removed ||
			s.isRegion(&v.Region) && slices.Equal(s.conf.Learners, v.Learners) &&
				slices.Contains(s.Peers, v.Peer), "2bc.10 3ba.2 3bb.2",
			"the view shows %v, and whether the peer was removed", s)
	}
}

// see records that a client has seen some keys in a state.
func (w *world) see(s *state, within region.Range) {
	for k, key := range w.keys {
		if within.Contains([]byte(key)) {
			w.seen[k] = max(w.seen[k], s.versions[k])
		}
	}
}

// checkRead checks a read of the data store as it is now. seen is what clients had seen when the
// read began.
func (n *node) checkRead(name, rules string, within region.Range, seen versions) {
	for k, key := range n.keys {
		if !within.Contains([]byte(key)) {
			continue
		}
		if s := n.owners[k]; s == nil || s.versions[k] < seen[k] {
			n.check(false, rules, "%s finds the key %s, and its first %d writes: a client has seen them",
				name, key, seen[k])
		}
		n.seen[k] = max(n.seen[k], n.owners[k].versions[k])
	}
}

// checkLeases reads wherever a view allows it.
func (w *world) checkLeases() {
	for _, n := range w.nodes {
		for _, id := range w.ids {
			if n.Running() && n.Views[id].LeaseUntil > n.Clock() {
				n.checkRead("a reader with the lease", "2bc.7 3bb.8 3bc.3 5c.7 5e.6", n.Views[id].Region.Range, w.seen)
			}
		}
	}
}

// checkIdle checks that a store without input has left nothing undone.
func (n *node) checkIdle() {
	streams, applies := 0, false
	for _, j := range n.Jobs {
		switch j.Effect.(type) {
		case store.Stream:
			streams++
		case store.Apply, store.SyncLog:
			applies = true
		}
	}
	n.check(n.Data.OpenSnapshots == streams &&
		n.Data.OpenIterators+n.LogEngine.OpenIterators+n.LogEngine.OpenSnapshots <= streams, "2ba.6 2cc.2",
		"only streams keep an engine snapshot or an iterator open")
	if applies {
		return
	}
	n.checkAnswered()
	// A file may wait for its peer's next turn, which a tick brings unless the peer hibernates.
	if n.Clock() > n.filesAt {
		n.oldFiles, n.files, n.filesAt = n.files, nil, n.Clock()
	}
	installs := func(file string) bool {
		return slices.ContainsFunc(n.Jobs, func(j *storetest.Job) bool {
			in, ok := j.Effect.(store.Install)
			return ok && in.File == file
		})
	}
	n.files = slices.DeleteFunc(n.SnapshotFiles(), installs)
	if n.cfg.HibernateTicks == 0 &&
		slices.ContainsFunc(n.files, func(file string) bool { return slices.Contains(n.oldFiles, file) }) {
		n.failf("2cc.8 3ba.9 5d.4", "it keeps only the snapshots that it is installing",
			"a tick later it still has the files %v", n.files)
	}
	for _, id := range n.ids {
		r, ok := n.records[id]
		if !ok || r.Tombstone || n.logs[id].Install != nil {
			continue
		}
		if n.Views[id].Applied.Index != r.applied {
			n.check(false, "2bc.10 5d.3", "the view of region %d shows the applied index %d", id, r.applied)
		}
		if commit := n.logs[id].Hard.Commit; r.applied < commit {
			next, err := n.Log.Entries(id, r.applied+1, r.applied+2, 1)
			n.check(err == nil && command.IsCommitMerge(next[0].Data), "2ba.11 2cc.11 5d.3",
				"region %d applies the committed entries up to %d", id, commit)
		}
	}
}

// checkAnswered checks that no request waits although its answer is known.
func (n *node) checkAnswered() {
	for _, r := range n.pending() {
		if r.node != n {
			continue
		}
		v := n.Views[r.regionID]
		r.waitsIn = cmp.Or(r.waitsIn, v.Term)
		switch w := r.write; {
		case r.leaderOnly && !v.Leads():
			n.check(false, "2bc.4", "an answer to %s: the peer doesn't lead", r.Name)
		case w == nil:
		case w.applied != nil && w.applied.entry.Index <= v.Applied.Index:
			n.check(false, "2bb.5 2cc.13 5d.3", "an answer to %s: its entry is applied", r.Name)
		case r.waitsIn < v.Applied.Term:
			n.check(false, "2bb.6 2cc.13 5d.3", "an answer to %s: an entry of a later term is applied", r.Name)
		case r.cancelled && !v.Leads():
			n.check(false, "2bb.8", "an answer to %s: it is cancelled, and the peer doesn't lead", r.Name)
		}
	}
}

// checkLogOnDisk compares what each log returns, from its cache and from its disk, with the
// committed entries.
func (n *node) checkLogOnDisk() {
	for _, id := range n.ids {
		if r := n.records[id]; r.Peer.ID == 0 || r.Tombstone {
			continue
		}
		_, onDisk := n.LogOnDisk(id)
		for _, e := range slices.Concat(n.Entries(id), onDisk) {
			if e.Index <= n.records[id].applied && e.Term != n.regions[id].at(e.Index).entry.Term {
				n.check(false, "2ba.1", "entry %d of region %d is the committed one", e.Index, id)
			}
		}
	}
}
