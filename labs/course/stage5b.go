package course

// stage5b is an optimization: the student starts from the function bodies in Slow. See Stage.
var stage5b = Stage{
	ID: "5b", Project: 5, Title: "Parallel leader append",
	Handout: "labs/handouts/5b.md", TestDir: "labs/tests/5b",
	Functions: []Function{
		{"raft/parallel.go", "raft.send"},
		{"raft/parallel.go", "Ready.Immediate"},
		{"raft/parallel.go", "Ready.Deferred"},
		{"raft/parallel.go", "raft.persisted"},
		{"raft/parallel.go", "unstable.clipWrites"},
	},
	Slow: map[string]string{
		"raft.send": `
			m.From = r.id
			if !m.Type.isTermless() && m.Term == 0 {
				m.Term = r.term
			}
			r.outbox.deferred = append(r.outbox.deferred, m)`,
		"Ready.Immediate": `return nil`,
		"Ready.Deferred":  `return rd.Messages`,
		"raft.persisted": `
			if r.role != StateLeader || len(r.log.entries) > 0 {
				return // the leader waits until its whole log is durable
			}
			if p := findProgress(r.leader.progress, r.id); p != nil {
				p.match, p.next = r.log.last(), r.log.last()+1
				r.maybeCommit()
			}`,
		"unstable.clipWrites": `
			for i := range u.writes {
				u.writes[i].last = 0 // all entries wait until the replacements are written
			}`,
	},
	Tests: []Test{
		{Name: "TestEachMessageIsImmediateOrDeferred", Points: 3},
		{Name: "TestCallerMayAppendToImmediate", Points: 3},
		{Name: "TestMessagesHaveSenderAndTerm", Points: 3},
		{Name: "TestVotesAndAcksAreDeferred", Points: 3},
		{Name: "TestAppendsWaitForDurableTerm", Points: 3},
		{Name: "TestLeaderCountsOnlyDurableEntries", Points: 3},
		{Name: "TestEndOfWriteCommits", Points: 3},
		{Name: "TestLeaderAloneCommitsNothing", Points: 3},
		{Name: "TestWriteEndsAfterLeaderIsDeposed", Points: 3},
		{Name: "TestWriteEndsAfterLeaderIsRemoved", Points: 3},
		{Name: "TestOldWriteMakesNoReplacementDurable", Points: 3},
		{Name: "TestStage2ab", Points: 5, Repeats: "2ab"},
		{Name: "TestStage2ac", Points: 5, Repeats: "2ac"},
		{Name: "TestGeneratedCalls", Points: 4, Seeded: true},
		{Name: "TestCrashesBetweenSendAndWrite", Points: 3, Seeded: true},
		{Name: "TestBudgetOfDeferredMessages", Points: 10, Budget: true},
		{Name: "TestBudgetOfSyncsInARow", Points: 10, Budget: true},
		{Name: "TestBudgetOfLatency", Points: 10, Budget: true},
		{Name: "TestBudgetOfOverlappingWrites", Points: 10, Budget: true},
		{Name: "TestBudgetOfReplacedEntries", Points: 10, Budget: true},
	},
}
