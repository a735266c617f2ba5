// The run of all stages together, with which a project ends.

package course

// Together looks like a stage, but is not in the table: it has no functions and gives no points.
// Its tests run all stages that a student has written, in one simulated cluster.
var Together = Stage{
	ID: "all", Title: "All of your stages in one cluster", TestDir: "labs/together",
	Tests: []Test{
		{Name: "TestAllFaultsWithLeases", Seeded: true},
		{Name: "TestTransactionsWhileStoresFallBehind", Seeded: true},
	},
}

// HasEnding reports whether a student who has completed the project is led to the run of
// [Together]. These are the projects that build the distributed system.
func HasEnding(project int) bool { return 2 <= project && project <= 4 }
