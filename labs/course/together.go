// The combined run of all stages, which concludes a project.

package course

// Together looks like a stage but is not in the table: it has no functions and is worth no points.
// Its tests use a single simulated cluster to run all the stages a student has written.
var Together = Stage{
	ID: "all", Title: "All of your stages in one cluster", TestDir: "labs/together",
	Tests: []Test{
		{Name: "TestAllFaultsWithLeases", Seeded: true},
		{Name: "TestTransactionsWhileStoresFallBehind", Seeded: true},
	},
}

// HasEnding reports whether a student who has completed the project is prompted to run [Together].
// This applies to the projects that build the distributed system.
func HasEnding(project int) bool { return 2 <= project && project <= 4 }
