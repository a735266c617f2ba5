// Package typecheck reports whether a module still compiles after a small change, without building
// it. A check takes milliseconds, whereas the compiler takes seconds. This makes it cheap to
// confirm, after every change to the tree, that all of package mutant's programs still compile.
//
// How much is checked depends on the package:
//
//   - In a changed package, the changed files are checked. If a declaration has changed, all the
//     package's files are checked.
//   - A package may lie between two changed packages: it imports one and is imported by the other.
//     Its declarations are rechecked.
//   - Other packages are not checked. Their types come from the compiler's export data.
//
// # Invariants
//
//  1. A change preserves each package's exported API, though it may add to it. Check reports a
//     change that breaks this rule. As a result, code that uses a changed package still compiles.
//  2. Nothing is written, except to the build cache.
//
// # Example
//
//	module, err := typecheck.Load(ctx, root, tree)
//	err = module.Check(changes)
//
// # What it leaves out
//
// Test files, and files excluded by build constraints on this machine.
package typecheck
