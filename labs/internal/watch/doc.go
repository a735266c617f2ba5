// Package watch calls a function again whenever files were saved.
//
//	editor -- saves --> Files -- names --> Loop -- after Quiet --> run(ctx, names)
//
// Invariants:
//
//  1. Calls do not overlap.
//  2. After every change a call begins. If a call is in progress then, its context is cancelled,
//     because it works on old code.
//  3. Changes that are less than the duration Quiet apart, as in a git checkout, cause one call.
//
// Files watches single directories, not trees: call Watch again when the set of directories
// changes. It compares modification times, and doesn't ask the system for notifications: those have
// a limit that an editor may have used up, and Windows drives under WSL are reported to send none.
package watch
