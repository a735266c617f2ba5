// Package typecheck reports whether a module still compiles after a small change, without building
// it. A check takes milliseconds where the compiler takes seconds, so all mutants, variants and
// known bugs can be checked after every change of the reference.
//
//	packages that the change doesn't reach    come from the compiler's export data
//	packages between two changed ones         their declarations are checked again (such a package
//	                                          imports one changed package, and another imports it)
//	changed packages                          the changed files are checked; all files, if a
//	                                          declaration has changed
//
// # Invariants
//
//  1. A change keeps the exported API of each package, and may add to it. Check reports a change
//     that doesn't. So the packages and tests that import a changed package need no check.
//  2. Nothing is written, except to the build cache.
//
// # Example
//
//	module, err := typecheck.Load(ctx, root, tree)
//	err = module.Check(changes, nil)
//
// # What it leaves out
//
// Test files, and files that the build constraints of this machine exclude.
package typecheck
