// The algorithm: elections, replication, snapshots. Sections and figures refer to the extended Raft
// paper.

package raft

import (
	"encoding/json"
	"slices"
)

// New starts a node as a follower, with the state in config.Saved. On first start, config.Saved is
// empty.
//
// If the saved state contains a snapshot, the node passes it to Host.Restore before applying any
// command.
//
// The package documentation and the stage 6a handout list the rules the node must follow.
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
	electionTicks  = 10 // the shortest timeout; the longest is almost twice that
	heartbeatTicks = 3  // so one lost heartbeat doesn't trigger an election
)

// node implements Node.
type node struct {
	Config
	durable

	role    role
	commit  int // the last index known to be committed
	applied int // the last index applied to the state machine
	timer   int // ticks until the next election or, on the leader, the next heartbeat

	votes map[int]bool // on a candidate: the nodes that have voted for it in this term

	// Only a leader uses these two. They are indexed by node ID, so element 0 is unused.
	next  []int // the first index to send to that node
	match []int // the last index that node is known to have
}

// durable is the state that survives a crash. It is saved before the node sends any message that
// depends on it (figure 2).
type durable struct {
	Term     uint64
	Vote     int      // the node this one voted for in Term; 0 means none
	Snapshot snapshot `json:",omitzero"`
	Log      []entry  // the entries after the snapshot; log indexes start at 1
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
	//   - requestVote: they identify the candidate's last entry.
	//   - appendEntries: they identify the entry before Entries.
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
	appendReply     = "AppendReply" // also the reply to installSnapshot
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

// Step implements Node. The term rules come first, so each handler sees only messages from the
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
			n.send(from, message{Kind: voteReply}) // any rejection tells the sender the term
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

// resetTimer picks a new timeout each time so that a split vote doesn't repeat (§5.2).
func (n *node) resetTimer() { n.timer = electionTicks + n.Rand.IntN(electionTicks) }

// follow records that the current term has a live leader.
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

// onRequestVote grants one vote per term, to a candidate whose log is at least as up to date as
// this node's. Every committed entry is on a majority, and a majority votes for the winner, so some
// voter has the entry. The winner therefore has it too (§5.4.1).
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
	// Anything this node learned as leader in an earlier term is stale: other leaders may have
	// replaced those entries.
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

// broadcast sends each follower the entries it is missing. These messages also serve as heartbeats
// and make up for lost messages.
func (n *node) broadcast() {
	n.timer = heartbeatTicks
	for _, peer := range n.peers() {
		n.replicate(peer)
	}
}

// replicate sends a follower the entries starting at its next index. If the first of them has been
// compacted, it sends the snapshot instead.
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

// onAppendEntries accepts entries if the preceding entry matches. By induction, the logs then match
// up to that point (§5.3).
func (n *node) onAppendEntries(from int, m message) {
	if !n.has(m.Index, m.LogTerm) {
		n.send(from, message{Kind: appendReply, Index: min(m.Index-1, n.last())})
		return
	}
	for i, e := range m.Entries {
		// Only a conflict truncates the log. A delayed message may stop short of entries that this
		// node has since acknowledged.
		if index := m.Index + 1 + i; !n.has(index, e.Term) {
			n.Log = append(n.Log[:index-n.Snapshot.Index-1], m.Entries[i:]...)
			n.save()
			break
		}
	}
	matched := m.Index + len(m.Entries) // later entries may be left over from another leader
	n.commitTo(min(m.Commit, matched))
	n.send(from, message{Kind: appendReply, OK: true, Index: matched})
}

// onAppendReply updates what the leader knows about a follower's log. Replies may arrive late, so
// n.match is never decreased.
func (n *node) onAppendReply(from int, m message) {
	if m.OK {
		n.match[from] = max(n.match[from], m.Index)
		n.next[from] = n.match[from] + 1
		n.advanceCommit()
		return
	}
	next := max(m.Index, n.match[from]) + 1
	if next < n.next[from] { // otherwise the rejection is stale
		n.next[from] = next
		n.replicate(from)
	}
}

// advanceCommit commits the last entry from this term that a majority has, and with it all earlier
// entries. An entry from an earlier term isn't safe even if a majority has it: a node whose last
// entry has a higher term can still win an election and replace that entry (figure 8).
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

// commitTo advances the commit index and applies the entries up to it.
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

// onInstallSnapshot replaces the state machine with the leader's snapshot (§7, figure 13).
func (n *node) onInstallSnapshot(from int, s snapshot) {
	if s.Index > n.commit { // an older snapshot would roll back the state machine
		var rest []entry
		if n.has(s.Index, s.Term) {
			rest = n.after(s.Index) // keep these: the leader may have counted them toward a commit
		}
		n.Snapshot, n.Log = s, rest
		n.save()
		n.restore()
	}
	n.send(from, message{Kind: appendReply, OK: true, Index: s.Index})
}

// restore resets the state machine to n.Snapshot.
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

// has reports whether this node has the current leader's entry with the given index and term.
// Entries in the snapshot are committed, so they always match the leader's.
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

// encode uses JSON so that messages and on-disk state are human-readable.
func encode(v any) []byte {
	data, _ := json.Marshal(v) // can't fail for numbers and strings
	return data
}

func decode(data []byte, v any) {
	if err := json.Unmarshal(data, v); err != nil {
		panic("raft: the host returned bytes that no node wrote: " + err.Error())
	}
}
