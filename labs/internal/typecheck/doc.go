// Package typecheck reports whether a module still compiles after a small change, without building
// it. A check takes milliseconds where the compiler takes seconds. So it is cheap to confirm, after
// every change of the tree, that all programs of package mutant still compile.
//
// How much is checked depends on the package:
//
//   - In a changed package, the changed files are checked. If a declaration has changed, all of its
//     files are.
//   - A package may lie between two changed packages: it imports one, and the other imports it. Its
//     declarations are checked again.
//   - Other packages are not checked. Their types come from the compiler's export data.
//
// # Invariants
//
//  1. A change keeps the exported API of each package, and may add to it. Check reports a change
//     that doesn't. So the code that uses a changed package still compiles.
//  2. Nothing is written, except to the build cache.
//
// # Example
//
//	module, err := typecheck.Load(ctx, root, tree)
//	err = module.Check(changes)
//
// # What it leaves out
//
// Test files, and files that the build constraints of this machine exclude.
package typecheck
