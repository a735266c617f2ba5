package raft

// Logs that have lost acknowledged entries. Raft assumes that this never happens (§5.1), but a disk may lie about a sync, and a person
// may put an old copy in place. The first heartbeat shows it: its commit index is at most what the follower has acknowledged, and
// yet lies beyond the log. etcd and TiKV stop the process then. This node asks for the entries again.
//
// Until that heartbeat the node can't know, and may vote for a candidate that lacks a committed entry. Only its storage can
// prevent that, by refusing to open a damaged log.

// noticeLoss handles a heartbeat whose commit index is beyond the log. The response has Reject, and the end of the log as Hint.
func (r *raft) noticeLoss(m *Message) {
	r.forgotten = max(r.forgotten, m.Commit)
	r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Reject: true, Hint: r.log.last(), Context: m.Context})
}

// mayLead reports whether a log that ends at last can have the committed entries that this node has lost. This node votes for
// no other log, not even for its own.
func (r *raft) mayLead(last uint64) bool { return last >= r.forgotten }

// forgetMatch makes the leader distrust all acknowledgements of a follower whose log ends at last, and probe again.
func (p *progress) forgetMatch(last uint64) {
	if last < p.match && p.state != ProgressSnapshot {
		p.become(ProgressProbe)
		p.match, p.next = 0, last+1
	}
}
