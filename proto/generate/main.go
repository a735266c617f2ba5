// Command generate turns the .proto files in proto/ into the Go packages next to them. It doesn't
// need protoc. Run `make proto`, or run this command from the module root:
//
//	go run ./proto/generate
//
// Two programs do the work, both pinned as tools in go.mod and run with `go tool`: protoc-gen-go
// generates the messages, and protoc-gen-go-grpc the services. In place of protoc, protocompile
// parses and links the sources into descriptors. The generated files are committed, so a build
// needs none of this; a test in this directory fails if they no longer match their source.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

func main() {
	root := flag.String("root", ".", "the module's root directory, with go.mod")
	flag.Parse()
	if err := run(context.Background(), *root); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

// run writes every generated file under root. It writes nothing unless all of them were generated
// successfully.
func run(ctx context.Context, root string) error {
	files, err := generate(ctx, root)
	if err != nil {
		return err
	}
	for _, f := range files {
		path := filepath.Join(root, filepath.FromSlash(f.path))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return fmt.Errorf("create a directory for generated code: %w", err)
		}
		if err := os.WriteFile(path, []byte(f.content), 0o644); err != nil {
			return fmt.Errorf("write generated code: %w", err)
		}
	}
	return nil
}
