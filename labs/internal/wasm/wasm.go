package wasm

import (
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/scene"
)

//go:embed worker.js
var worker string

// module is the value read by program.js in package scene.
type module struct {
	Wasm   []byte            // gzip-compressed
	Worker string            // the worker's code
	Scenes map[string]script // keyed by scene.Figure.Name
}

// script is a scene in a module.
type script struct {
	Script string // its text
	Wrong  string // the environment setting that selects its mutant; may be empty
}

// ForBook returns a module with all scenes and challenges, including their mutants. root must
// contain the reference.
func ForBook(ctx context.Context, root string) ([]byte, error) {
	tree, err := overlay.Read(root)
	if err != nil {
		return nil, err
	}
	scripts := map[string]script{}
	var mutants []string
	for _, file := range tree.Under("labs/handouts").Paths() {
		if path.Ext(file) != ".txt" {
			continue
		}
		s := script{Script: string(tree[file])}
		parsed, err := scene.Parse(s.Script)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if parsed.Mutant != "" {
			if !slices.Contains(mutants, parsed.Mutant) {
				mutants = append(mutants, parsed.Mutant)
			}
			s.Wrong = mutant.Selection(slices.Index(mutants, parsed.Mutant))
		}
		scripts[scene.NameOf(file)] = s
	}
	changes, err := mutant.CombineNamed(tree, mutants)
	if err != nil {
		return nil, err
	}
	return build(ctx, root, changes, scripts)
}

// ForScripts returns a module that plays the scripts in files against the code in root, with the
// given changes applied. It contains no mutants.
func ForScripts(ctx context.Context, root string, changes overlay.Files, files []string) ([]byte, error) {
	scripts := map[string]script{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		scripts[scene.NameOf(file)] = script{Script: string(text)}
	}
	return build(ctx, root, changes, scripts)
}

func build(ctx context.Context, root string, changes overlay.Files, scripts map[string]script) ([]byte, error) {
	program, err := compile(ctx, root, changes)
	if err != nil {
		return nil, err
	}
	var compressed bytes.Buffer
	zip := gzip.NewWriter(&compressed)
	_, err = zip.Write(program)
	if err := errors.Join(err, zip.Close()); err != nil {
		return nil, err
	}

	// The glue code must come from the same Go version as the compiler.
	goRoot, err := runGo(ctx, root, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	glue, err := os.ReadFile(filepath.Join(goRoot, "lib", "wasm", "wasm_exec.js"))
	if err != nil {
		return nil, fmt.Errorf("%w: install a full Go distribution from https://go.dev/doc/install", err)
	}
	value, err := json.Marshal(module{Wasm: compressed.Bytes(), Worker: string(glue) + worker, Scenes: scripts})
	return fmt.Appendf(nil, "globalThis.sceneModule = %s;\n", value), err
}

// compile returns the program compiled to WebAssembly.
func compile(ctx context.Context, root string, changes overlay.Files) ([]byte, error) {
	mounted, err := overlay.Mount(root, changes)
	if err != nil {
		return nil, err
	}
	defer mounted.Close()
	dir, err := os.MkdirTemp("", "tinykv-wasm-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "play.wasm")
	_, err = runGo(ctx, root, "build", "-trimpath", "-buildvcs=false", "-ldflags=-s", mounted.Flag(),
		"-o", program, "./labs/scene/play")
	if err != nil {
		return nil, err
	}
	return os.ReadFile(program)
}

// runGo runs the go command with the browser as the build target and returns its output.
func runGo(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s for WebAssembly: %w\n%s", args[0], err, stderr.String())
	}
	return strings.TrimSpace(string(output)), nil
}
