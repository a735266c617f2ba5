// Package watch calls a function again whenever files were saved.
//
//	editor -- saves --> Files (fsnotify) -- names --> Loop -- after Quiet --> run(ctx, names)
//
// Invariants:
//
//  1. Calls do not overlap.
//  2. After every change a call begins. If a call is in progress then, its context is cancelled,
//     because it works on old code.
//  3. Changes that are less than the duration Quiet apart, as in a git checkout, cause one call.
//
// Files watches single directories, not trees: call Watch again when the set of directories
// changes.
package watch
