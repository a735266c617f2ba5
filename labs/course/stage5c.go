package course

// stage5c is an optimization: the student starts from the function bodies in Slow. See Stage.
var stage5c = Stage{
	ID: "5c", Project: 5, Title: "Batched read index and follower reads",
	Handout: "labs/handouts/5c.md", TestDir: "labs/tests/5c",
	Functions: []Function{
		{"raft/read.go", "raft.serveReads"},
		{"raft/read.go", "raft.handleReadIndexResp"},
		{"raft/read.go", "raft.forwardReads"},
		{"raft/read.go", "raft.answerRead"},
		{"kv/raftstore/replica/follower_read.go", "Replica.ReplicaRead"},
		{"kv/raftstore/replica/follower_read.go", "Replica.servesFollowerReads"},
		{"kv/raftstore/replica/follower_read.go", "Replica.followersMayShow"},
	},
	Slow: map[string]string{
		"raft.serveReads": `
			for q := &r.leader.reads; r.readsDue(); q.asked = q.asked[1:] {
				r.startRound()
				req := q.asked[0]
				req.index, req.round = r.log.committed, q.round
				q.waiting = append(q.waiting, req)
				r.broadcastHeartbeat()
				r.confirmReads() // a single voter gets no responses
			}`,
		"raft.handleReadIndexResp": `
			if f := &r.forwarded; len(f.sent) > 0 && m.Context == f.batch {
				r.outbox.readStates = append(r.outbox.readStates, ReadState{RequestID: f.sent[0], Index: m.Index})
				f.sent = nil
			}`,
		"raft.forwardReads": `
			if f := &r.forwarded; r.forwardReadsDue() {
				f.sent, f.collected = []uint64{f.collected[0]}, f.collected[1:]
				f.batch++
				r.sendReadBatch()
			}`,
		"raft.answerRead": `
			if req.from == None {
				r.outbox.readStates = append(r.outbox.readStates, ReadState{RequestID: req.id, Index: req.index})
				return
			}
			r.send(Message{Type: MsgReadIndexResp, To: req.from, Index: req.index, Context: req.id})`,
		"Replica.ReplicaRead":         `return r.Read(id, rc) // a follower redirects the client to the leader`,
		"Replica.servesFollowerReads": `return false`,
		"Replica.followersMayShow":    `return false`,
	},
	Tests: []Test{
		{Name: "TestEachReadGetsOneAnswer", Points: 3},
		{Name: "TestReadIndexIsLeadersCommitIndex", Points: 2},
		{Name: "TestReadsWaitForEntryOfOwnTerm", Points: 2},
		{Name: "TestReadJoinsNoRoundInFlight", Points: 2},
		{Name: "TestExpiredLeaseNeedsRound", Points: 2},
		{Name: "TestSingleVoterNeedsNoRound", Points: 2},
		{Name: "TestReadJoinsNoBatchInFlight", Points: 2},
		{Name: "TestFollowerLeavesBeforeItsAnswer", Points: 2},
		{Name: "TestFollowerReadSeesAcknowledgedWrite", Points: 2},
		{Name: "TestLeaderServesReplicaReads", Points: 2},
		{Name: "TestFollowerChecksEpoch", Points: 2},
		{Name: "TestFollowerReadsAreBounded", Points: 2},
		{Name: "TestReadFailsWithoutLeader", Points: 2},
		{Name: "TestReadFailsInNewTerm", Points: 2},
		{Name: "TestReadFailsAtSnapshot", Points: 2},
		{Name: "TestReadFailsAtRemoval", Points: 2},
		{Name: "TestLeaseIsNeverBehindFollower", Points: 2},
		{Name: "TestLeaseStaysWithoutFollowerReads", Points: 2},
		{Name: "TestStage2bc", Points: 5, Repeats: "2bc",
			Except: "TestBatchesAreConfirmedInAnyOrder TestReadsWithinALeaseSendNothing"},
		{Name: "TestGeneratedCalls", Points: 2, Seeded: true},
		{Name: "TestGeneratedEffects", Points: 4, Seeded: true},
		{Name: "TestFollowerReadsUnderFaults", Points: 2, Seeded: true},
		{Name: "TestBudgetOfLeaderReads", Points: 9, Budget: true},
		{Name: "TestBudgetOfLeaseReads", Points: 9, Budget: true},
		{Name: "TestBudgetOfForwardedReads", Points: 8, Budget: true},
		{Name: "TestBudgetOfCommitIndex", Points: 8, Budget: true},
		{Name: "TestBudgetOfRefusedReads", Points: 8, Budget: true},
		{Name: "TestBudgetOfBusyLeader", Points: 8, Budget: true},
	},
}
