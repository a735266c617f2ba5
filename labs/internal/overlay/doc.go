// Package overlay uses go build -overlay to build a tree of Go code with changes that exist only in
// memory.
//
//	changed files --> Files --Mount--> overlay.json --> go build -overlay
//
// The changed files may be stubs, parts of the course's solution, or files with a deliberate bug.
// Files maps paths to contents. Read returns the files in a directory, Over combines two sets,
// Apply replaces text in files, and Mount writes what the go command needs.
//
// Invariants:
//
//  1. Mount does not write to the tree.
//  2. With -trimpath, equal Files share build cache entries, no matter where they are mounted.
//
// Example:
//
//	edited, err := overlay.Apply(reference, []overlay.Edit{{File: "kv/raw/get.go", Old: "<=", New: "<"}})
//	messages, err := overlay.Go(ctx, root, edited, "test", "-c", "-o", binary, "./labs/tests/1b")
//
// The tests check these properties of the go command (Go 1.26):
//
//   - An overlay can replace go.mod and embedded files, and can add and delete files.
//   - "go test -c" can build a package whose directory exists only in the overlay. "go vet" and
//     plain "go test" fail on it.
//   - Compiler messages name the temporary file that replaces a file in the tree. Origin maps that
//     name back to the path in the tree.
//   - A running program does not see the overlay. To run one with changed testdata, write Files to
//     a directory.
package overlay
