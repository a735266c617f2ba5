// The algorithm: elections, replication, snapshots. Sections and figures refer to the extended Raft
// paper.

package raft

import (
	"encoding/json"
	"slices"
)

// New starts a node as a follower, with the state in config.Saved. At the first start config.Saved
// is empty.
//
// If the saved state has a snapshot, the node passes that snapshot to Host.Restore before the node
// applies any command.
//
// The package's documentation and the handout of stage 6a list the rules that the node must keep.
func New(config Config) Node {
	n := &node{Config: config}
	if len(config.Saved) > 0 {
		decode(config.Saved, &n.durable)
	}
	if n.Snapshot.Index > 0 {
		n.restore()
	}
	n.resetTimer()
	return n
}

const (
	electionTicks  = 10 // the shortest timeout; the longest is twice that
	heartbeatTicks = 3  // so that one lost heartbeat causes no election
)

// node implements Node.
type node struct {
	Config
	durable

	role    role
	commit  int // the last index that is known to be committed
	applied int // the last index that the state machine has
	timer   int // ticks until the next election or, on the leader, the next heartbeat

	votes map[int]bool // on a candidate: the nodes that have voted for it in this term

	// Only a leader uses these two. They are indexed by the ID of a node, so element 0 is unused.
	next  []int // the first index to send to that node
	match []int // the last index that the node is known to have
}

// durable is what survives a crash. It is saved before any message that depends on it is sent
// (figure 2).
type durable struct {
	Term     uint64
	Vote     int      // the node that this node has voted for in Term; 0 is none
	Snapshot snapshot `json:",omitzero"`
	Log      []entry  // the entries after the snapshot; the very first has index 1
}

type entry struct {
	Term    uint64
	Command string
}

// snapshot replaces the entries up to Index, whose term is Term.
type snapshot struct {
	Index int
	Term  uint64
	Data  string
}

type role int

const (
	follower role = iota
	candidate
	leader
)

// message is one of the paper's three requests, or a reply.
type message struct {
	Kind string
	Term uint64 // the sender's term

	// The meaning of Index and LogTerm depends on Kind:
	//   - requestVote: they name the candidate's last entry.
	//   - appendEntries: they name the entry before Entries.
	//   - appendReply with OK: the follower's log matches the leader's up to Index.
	//   - appendReply without OK: the two logs can match at most up to Index.
	Index    int      `json:",omitzero"`
	LogTerm  uint64   `json:",omitzero"`
	Entries  []entry  `json:",omitempty"`
	Commit   int      `json:",omitzero"`
	Snapshot snapshot `json:",omitzero"`
	OK       bool     `json:",omitzero"`
}

const (
	requestVote     = "RequestVote"
	voteReply       = "VoteReply"
	appendEntries   = "AppendEntries"
	installSnapshot = "InstallSnapshot"
	appendReply     = "AppendReply" // also answers an installSnapshot
)

// Status implements Node.
func (n *node) Status() (uint64, bool) { return n.Term, n.role == leader }

// Tick implements Node.
func (n *node) Tick() {
	n.timer--
	if n.timer > 0 {
		return
	}
	if n.role == leader {
		n.broadcast()
	} else {
		n.campaign()
	}
}

// Step implements Node. The rules about terms come first, so each handler sees only messages of the
// current term (§5.1).
func (n *node) Step(from int, data []byte) {
	var m message
	decode(data, &m)
	if m.Term > n.Term {
		if n.role == leader {
			n.resetTimer()
		}
		n.role = follower
		n.Term = m.Term
		n.Vote = 0
		n.save()
	}
	if m.Term < n.Term {
		if m.Kind != voteReply && m.Kind != appendReply {
			n.send(from, message{Kind: voteReply}) // any refusal tells the sender the term
		}
		return
	}
	switch m.Kind {
	case requestVote:
		n.onRequestVote(from, m)
	case voteReply:
		if n.role == candidate && m.OK {
			n.countVote(from)
		}
	case appendEntries:
		n.follow()
		n.onAppendEntries(from, m)
	case installSnapshot:
		n.follow()
		n.onInstallSnapshot(from, m.Snapshot)
	case appendReply:
		if n.role == leader {
			n.onAppendReply(from, m)
		}
	}
}

// resetTimer draws a new timeout each time, so that a split vote doesn't repeat (§5.2).
func (n *node) resetTimer() { n.timer = electionTicks + n.Rand.IntN(electionTicks) }

// follow notes that the current term has a leader, and that it is alive.
func (n *node) follow() {
	n.role = follower
	n.resetTimer()
}

// campaign begins a new term, in which the node votes for itself (§5.2).
func (n *node) campaign() {
	n.role = candidate
	n.Term++
	n.Vote = n.ID
	n.save()
	n.resetTimer()
	for _, peer := range n.peers() {
		n.send(peer, message{Kind: requestVote, Index: n.last(), LogTerm: n.termAt(n.last())})
	}
	n.votes = map[int]bool{}
	n.countVote(n.ID)
}

// onRequestVote grants one vote in a term, to a candidate whose log is at least as up to date as
// this node's log. A majority has each committed entry, and a majority votes for the winner. So
// some voter has the entry, and therefore the winner has it too (§5.4.1).
func (n *node) onRequestVote(from int, m message) {
	lastTerm := n.termAt(n.last())
	upToDate := m.LogTerm > lastTerm || m.LogTerm == lastTerm && m.Index >= n.last()
	granted := upToDate && (n.Vote == 0 || n.Vote == from)
	if granted {
		n.Vote = from
		n.save()
		n.resetTimer()
	}
	n.send(from, message{Kind: voteReply, OK: granted})
}

// countVote makes the candidate the leader once a majority has voted for it.
func (n *node) countVote(from int) {
	n.votes[from] = true // a set, because a vote may arrive twice
	if !n.isMajority(len(n.votes)) {
		return
	}
	// What this node learned as an earlier leader is void: other leaders may have replaced those
	// entries.
	n.role = leader
	n.next = slices.Repeat([]int{n.last() + 1}, n.Size+1)
	n.match = make([]int, n.Size+1)
	n.broadcast()
}

// Propose implements Node.
func (n *node) Propose(command string) bool {
	if n.role != leader {
		return false
	}
	n.Log = append(n.Log, entry{n.Term, command})
	n.save()
	n.advanceCommit() // a single node is its own majority
	n.broadcast()
	return true
}

// broadcast sends each follower the entries that it lacks. These messages also serve as heartbeats,
// and they replace messages that were lost.
func (n *node) broadcast() {
	n.timer = heartbeatTicks
	for _, peer := range n.peers() {
		n.replicate(peer)
	}
}

// replicate sends a follower the entries from its next index on. If the first of these entries has
// been compacted, replicate sends the snapshot instead.
func (n *node) replicate(to int) {
	prev := n.next[to] - 1
	if prev < n.Snapshot.Index {
		n.send(to, message{Kind: installSnapshot, Snapshot: n.Snapshot})
		return
	}
	n.send(to, message{
		Kind:    appendEntries,
		Index:   prev,
		LogTerm: n.termAt(prev),
		Entries: n.after(prev),
		Commit:  n.commit,
	})
}

// onAppendEntries accepts entries if the one before them matches. By induction, the logs then match
// up to there (§5.3).
func (n *node) onAppendEntries(from int, m message) {
	if !n.has(m.Index, m.LogTerm) {
		n.send(from, message{Kind: appendReply, Index: min(m.Index-1, n.last())})
		return
	}
	for i, e := range m.Entries {
		// Only a conflict truncates the log. A late message may end before entries that this node
		// has acknowledged since.
		if index := m.Index + 1 + i; !n.has(index, e.Term) {
			n.Log = append(n.Log[:index-n.Snapshot.Index-1], m.Entries[i:]...)
			n.save()
			break
		}
	}
	matched := m.Index + len(m.Entries) // later entries may be left from another leader
	n.commitTo(min(m.Commit, matched))
	n.send(from, message{Kind: appendReply, OK: true, Index: matched})
}

// onAppendReply updates what the leader knows about a follower's log. Replies may be late, so
// n.match never falls.
func (n *node) onAppendReply(from int, m message) {
	if m.OK {
		n.match[from] = max(n.match[from], m.Index)
		n.next[from] = n.match[from] + 1
		n.advanceCommit()
		return
	}
	next := max(m.Index, n.match[from]) + 1
	if next < n.next[from] { // otherwise the refusal is an old one
		n.next[from] = next
		n.replicate(from)
	}
}

// advanceCommit commits the last entry of this term that a majority has, and so all entries before
// it. An entry of an earlier term isn't safe even if a majority has it: a node whose last entry has
// a higher term can still win an election, and replace that entry (figure 8).
func (n *node) advanceCommit() {
	for index := n.last(); index > n.commit && n.termAt(index) == n.Term; index-- {
		replicas := 1
		for _, peer := range n.peers() {
			if n.match[peer] >= index {
				replicas++
			}
		}
		if n.isMajority(replicas) {
			n.commitTo(index)
		}
	}
}

// commitTo raises the commit index, and applies the entries up to it.
func (n *node) commitTo(index int) {
	n.commit = max(n.commit, index)
	for n.applied < n.commit {
		n.Host.Apply(n.after(n.applied)[0].Command)
		n.applied++
	}
}

// Compact implements Node.
func (n *node) Compact(data string) {
	rest := n.after(n.applied)
	n.Snapshot = snapshot{n.applied, n.termAt(n.applied), data}
	n.Log = rest
	n.save()
}

// onInstallSnapshot replaces the state machine by the leader's snapshot (§7, figure 13).
func (n *node) onInstallSnapshot(from int, s snapshot) {
	if s.Index > n.commit { // an older snapshot would take the state machine back
		var rest []entry
		if n.has(s.Index, s.Term) {
			rest = n.after(s.Index) // keep these entries: the leader may have counted them for a commit
		}
		n.Snapshot, n.Log = s, rest
		n.save()
		n.restore()
	}
	n.send(from, message{Kind: appendReply, OK: true, Index: s.Index})
}

// restore makes n.Snapshot the state of the state machine.
func (n *node) restore() {
	n.commit, n.applied = n.Snapshot.Index, n.Snapshot.Index
	n.Host.Restore(n.Snapshot.Data)
}

func (n *node) last() int { return n.Snapshot.Index + len(n.Log) }

// after returns the entries after index. It requires n.Snapshot.Index <= index <= n.last().
func (n *node) after(index int) []entry { return n.Log[index-n.Snapshot.Index:] }

// termAt returns the term at index. It requires n.Snapshot.Index <= index <= n.last().
func (n *node) termAt(index int) uint64 {
	if index == n.Snapshot.Index {
		return n.Snapshot.Term
	}
	return n.after(index - 1)[0].Term
}

// has reports whether this node has the entry that the current leader has at this index, with this
// term. Entries in the snapshot are committed, so they always match the leader's.
func (n *node) has(index int, term uint64) bool {
	return index <= n.Snapshot.Index || index <= n.last() && n.termAt(index) == term
}

func (n *node) isMajority(nodes int) bool { return 2*nodes > n.Size }

func (n *node) peers() (ids []int) {
	for id := 1; id <= n.Size; id++ {
		if id != n.ID {
			ids = append(ids, id)
		}
	}
	return ids
}

func (n *node) send(to int, m message) {
	m.Term = n.Term
	n.Host.Send(to, encode(m))
}

func (n *node) save() { n.Host.Save(encode(n.durable)) }

// encode uses JSON, so that people can read the messages and the disk.
func encode(v any) []byte {
	data, _ := json.Marshal(v) // numbers and strings can't fail
	return data
}

func decode(data []byte, v any) {
	if err := json.Unmarshal(data, v); err != nil {
		panic("raft: the host returned bytes that no node wrote: " + err.Error())
	}
}
