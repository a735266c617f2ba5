// Package handin carries a student's code from their workspace to the tree that is graded.
//
//	workspace ─► Submit ─► submission.zip ─► Course.Read ─► Course.Pristine ─► grade.Run
//	    └──────► AsGraded ──────────────────────────────────────────────────► grade.Run
//
// One rule says which files count: Go files and the files that they embed (codeIn), in packages
// that have exercises or that the student has added (assembly.fromStudent). The course supplies
// everything else. Submit, Pristine and AsGraded all apply that rule, so a student gets the same
// points at home and in class.
//
// A submission may be malicious. open.go limits a zip file's list of entries, submission.go what is
// read from it, and attempts.go the zip files inside it.
package handin
