package course

// stage5a is an optimization: the student starts from the function bodies in Slow. See Stage.
var stage5a = Stage{
	ID: "5a", Project: 5, Title: "Batching and pipelining",
	Handout: "labs/handouts/5a.md", TestDir: "labs/tests/5a",
	Functions: []Function{
		{"raft/batch.go", "raft.maybeBroadcastCommit"},
		{"raft/batch.go", "raft.maybeSendProposal"},
		{"raft/batch.go", "raft.forwardProposal"},
		{"raft/batch.go", "raft.ackAppend"},
		{"raft/inflights.go", "inflights.add"},
		{"raft/inflights.go", "inflights.freeFirst"},
		{"raft/inflights.go", "inflights.freeTo"},
		{"raft/inflights.go", "inflights.full"},
	},
	Slow: map[string]string{
		"raft.maybeBroadcastCommit": `
			if r.log.committed > oldCommit {
				r.broadcastCommit()
			}`,
		"raft.maybeSendProposal": `_ = r.sendAppends() // if a read fails here, Ready retries it and returns the error`,
		"raft.forwardProposal": `
			if r.lead == None {
				return fmt.Errorf("%w: node %d is not the leader of term %d", ErrProposalDropped, r.id, r.term)
			}
			r.send(Message{Type: MsgProp, To: r.lead, Entries: []Entry{{Type: t, Data: data}}})
			return nil`,
		"raft.ackAppend": `ack := Message{Type: MsgAppResp, To: m.From, Index: matchIndex, Context: m.Context}
			r.sendDeferred(ack)`,
		"inflights.add":       `w.ring, w.count = []inflight{{last: lastIndex, bytes: size}}, 1`,
		"inflights.freeFirst": `w.count = 0`,
		"inflights.freeTo": `
			if w.count > 0 && w.ring[0].last <= index {
				w.freeFirst()
			}`,
		"inflights.full": `return w.count > 0`,
	},
	Tests: []Test{
		{Name: "TestSingleProposalDoesNotWait", Points: 2},
		{Name: "TestEagerAppendSendsFirstProposalAlone", Points: 2},
		{Name: "TestForwardedProposalsKeepTheirOrder", Points: 2},
		{Name: "TestForwardedProposalsKeepTheirType", Points: 2},
		{Name: "TestProposalGoesToCurrentLeader", Points: 2},
		{Name: "TestProposalThatCannotBeForwardedIsDropped", Points: 2},
		{Name: "TestAckHasHighestIndexAndRound", Points: 2},
		{Name: "TestAckWaitsForTheWrite", Points: 2},
		{Name: "TestAckReplacesNoOtherResponse", Points: 2},
		{Name: "TestAcksOfTwoTermsStayApart", Points: 2},
		{Name: "TestCommittedConfChangeIsBroadcast", Points: 2},
		{Name: "TestEagerCommitIsBroadcastOnce", Points: 2},
		{Name: "TestWindowLimitsAppends", Points: 2},
		{Name: "TestWindowLimitsBytes", Points: 2},
		{Name: "TestEntryLargerThanWindowIsSent", Points: 2},
		{Name: "TestWindowGrowsOnDemand", Points: 2},
		{Name: "TestLostWindowIsSentAgain", Points: 2},
		{Name: "TestStage2ab", Points: 5, Repeats: "2ab",
			Except: "TestLeaderReplicatesProposals TestStaleResponsesDoNotLowerMatch TestAppendSizeIsBounded " +
				"TestInflightAppendsAreBounded"},
		{Name: "TestStage2ac", Points: 5, Repeats: "2ac"},
		{Name: "TestGeneratedCalls", Points: 4, Seeded: true},
		{Name: "TestPipelineUnderFaults", Points: 2, Seeded: true},
		{Name: "TestBudgetOfOneProposal", Points: 9, Budget: true},
		{Name: "TestBudgetOfForwardedProposals", Points: 9, Budget: true},
		{Name: "TestBudgetOfAcks", Points: 8, Budget: true},
		{Name: "TestBudgetOfSyncs", Points: 8, Budget: true},
		{Name: "TestBudgetOfWindow", Points: 8, Budget: true},
		{Name: "TestBudgetOfLatency", Points: 8, Budget: true},
	},
}
