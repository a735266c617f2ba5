// Package watch reruns a function whenever files are saved.
//
//	editor -- saves --> Files -- names --> Loop -- after Quiet --> run(ctx, names)
//
// Invariants:
//
//  1. Calls do not overlap.
//  2. Every change is followed by a new call. If a call is still in progress, its context is
//     cancelled, because it is working on old code.
//  3. Changes that are less than Quiet apart, as in a git checkout, trigger a single call.
//
// Files watches individual directories, not trees: call Watch again when the set of directories
// changes. It compares modification times instead of using system notifications, because those have
// a limit that an editor may have used up, and Windows drives under WSL reportedly don't send any.
package watch
