// The stages of project 6. The student writes a whole package and gets only its entry points as
// stubs. The database doesn't run this code.

package course

var stage6a = Stage{
	ID: "6a", Project: 6, Title: "Raft from an empty package",
	Handout: "labs/handouts/6a.md", TestDir: "labs/tests/6a",
	Functions: []Function{{"labs/textbook/raft/raft.go", "New"}},
	Tests: []Test{
		{Name: "TestGroupElectsALeader", Points: 3},
		{Name: "TestLeaderStaysInAHealthyNetwork", Points: 3},
		{Name: "TestMajorityReplacesItsLeader", Points: 3},
		{Name: "TestMinorityElectsNoLeader", Points: 3},
		{Name: "TestAllNodesApplyTheCommands", Points: 4},
		{Name: "TestFollowerCatchesUp", Points: 4, TimeoutSeconds: 30},
		{Name: "TestVoteSurvivesARestart", Points: 4},
		{Name: "TestCommandsSurviveARestartOfAllNodes", Points: 4},
		{Name: "TestEntriesOfADeposedLeaderAreReplaced", Points: 5, TimeoutSeconds: 30},
		{Name: "TestLostAppendIsSentAgain", Points: 2},
		{Name: "TestFigure8", Points: 5},
		{Name: "TestLeaderOfAnEarlierTermLeadsAgain", Points: 4},
		{Name: "TestOldMessagesDoNoHarm", Points: 4},
		{Name: "TestSameSeedGivesTheSameRun", Points: 2},
		{Name: "TestSmallWorlds", Points: 6, TimeoutSeconds: 60},
		{Name: "TestGeneratedElections", Points: 4, Seeded: true},
		{Name: "TestGeneratedFaults", Points: 6, Seeded: true, TimeoutSeconds: 60},
		{Name: "TestCompactShrinksTheDisk", Points: 3},
		{Name: "TestNodeRestartsFromItsSnapshot", Points: 3, TimeoutSeconds: 30},
		{Name: "TestLaggingFollowerGetsASnapshot", Points: 4},
		{Name: "TestLateSnapshotDoesNoHarm", Points: 2},
		{Name: "TestSnapshotAfterALostAcknowledgement", Points: 2},
		{Name: "TestSnapshotAfterALaterAcknowledgement", Points: 2},
		{Name: "TestSnapshotInsideAnOldLog", Points: 2},
		{Name: "TestGeneratedSingleMessages", Points: 2, Seeded: true, TimeoutSeconds: 60},
		{Name: "TestGeneratedMessagesAmongElections", Points: 3, Seeded: true, TimeoutSeconds: 60},
		{Name: "TestSmallWorldsWithSnapshots", Points: 3, TimeoutSeconds: 60},
		{Name: "TestGeneratedFaultsWithSnapshots", Points: 4, Seeded: true, TimeoutSeconds: 60},
		{Name: "TestServiceOnThreeProcesses", Points: 4, TimeoutSeconds: 90, RealTime: true},
	},
}

var stage6b = Stage{
	ID: "6b", Project: 6, Title: "Percolator from an empty package",
	Handout: "labs/handouts/6b.md", TestDir: "labs/tests/6b",
	Functions: []Function{
		{"labs/textbook/percolator/client.go", "Begin"},
		{"labs/textbook/percolator/store.go", "Execute"},
	},
	Tests: []Test{
		{Name: "TestTransactionReadsItsOwnWrites", Points: 3},
		{Name: "TestCommitIsVisibleFromItsTimestampOn", Points: 5},
		{Name: "TestOldSnapshotsStay", Points: 5},
		{Name: "TestFirstCommitterWins", Points: 6},
		{Name: "TestSameRepliesGiveTheSameRequests", Points: 2},
		{Name: "TestGeneratedCalls", Points: 8, Seeded: true},
		{Name: "TestReaderDoesNotEndALiveTransaction", Points: 6},
		{Name: "TestWriterDoesNotEndALiveTransaction", Points: 5},
		{Name: "TestReaderFinishesForADeadClient", Points: 7},
		{Name: "TestWriterFinishesForADeadClient", Points: 5},
		{Name: "TestSlowClientLearnsOfItsRollback", Points: 7},
		{Name: "TestCommitWithoutAReply", Points: 7},
		{Name: "TestRequestArrivesTwice", Points: 5},
		{Name: "TestLateRequestsChangeNothing", Points: 6, TimeoutSeconds: 30},
		{Name: "TestErrorsOfTheEngineAreReturned", Points: 3},
		{Name: "TestSmallWorlds", Points: 10, TimeoutSeconds: 60},
		{Name: "TestGeneratedHistories", Points: 10, Seeded: true},
	},
}
