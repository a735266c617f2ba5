// Package class grades a whole class, and keeps the results in a directory.
//
//	download --> students --> grade those that are new or changed --> OUT/STUDENT/report.json
//	                                                                  OUT/STUDENT/feedback.txt
//
// layouts.go says whose each entry in the download is, and class.go runs the grader. The results go
// into a spreadsheet (table.go), the site's own sheet (sheet.go), a zip file of feedback
// (upload.go), and the terminal's last screen (summary.go).
//
// Invariants:
//
//  1. The table has a row for every student at all times, also after ctrl-C. A student without a
//     grade has empty points and a reason.
//  2. A student's result depends only on their own code. Students are graded one at a time, each in
//     a new tree.
//  3. A result is reused only if the student's code and the options' version are unchanged. A
//     failure of the machine is never reused, and neither is a result that was cut short.
//  4. Only a few lines per student stay in memory.
//  5. No text from a student becomes a path outside OUT, a formula, or an escape on the terminal.
package class
