// Package overlay builds a tree of Go code with changes that exist in memory only, through go build
// -overlay.
//
//	changed files --> Files --Mount--> overlay.json --> go build -overlay
//
// The changed files may be stubs, parts of the course's solution, or files with a deliberate bug.
// Files maps paths to contents. Read returns the files of a directory, Over combines two sets,
// Apply replaces pieces of text in files, and Mount writes what the go command needs.
//
// Invariants:
//
//  1. Mount does not write to the tree.
//  2. With -trimpath, equal Files share the entries of the build cache, wherever they are mounted.
//
// Example:
//
//	edited, err := overlay.Apply(reference, []overlay.Edit{{File: "kv/raw/get.go", Old: "<=", New: "<"}})
//	mounted, err := overlay.Mount(root, edited)
//	defer mounted.Close()
//	build := exec.Command("go", "test", "-c", "-trimpath", mounted.Flag(), "-o", binary, "./labs/tests/1b")
//	build.Dir = root
//	output, err := build.CombinedOutput()
//	fmt.Print(mounted.Origin(string(output))) // with the paths of the tree
//
// Properties of the go command (Go 1.26), which the tests check:
//
//   - An overlay can replace go.mod and embedded files, add files and delete them.
//   - "go test -c" can build a package whose directory exists in the overlay only. "go vet" and a
//     plain "go test" fail there.
//   - Compiler messages name the temporary file that replaces a file of the tree. Origin turns such
//     a name into the path in the tree.
//   - A running program does not see the overlay. To run one with changed testdata, write Files to
//     a directory.
package overlay
