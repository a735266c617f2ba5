// Building servers from source.

package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Build compiles main packages from the module in the directory root. output is an absolute path:
// an existing directory, or a file if there is only one package. The error includes the compiler's
// messages.
func Build(ctx context.Context, root, output string, packages ...string) error {
	args := append([]string{"build", "-trimpath", "-o", output}, packages...)
	build := exec.CommandContext(ctx, "go", args...)
	build.Dir = root
	if messages, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s in %s: %w\n%s", strings.Join(packages, " and "), root, err, messages)
	}
	return nil
}

// BuildKV compiles the tinykv program into dir, which must be an absolute path. The working
// directory must be inside TinyKV's tree, in any of its modules.
func BuildKV(ctx context.Context, dir string) (Program, error) {
	root, err := findRoot()
	if err != nil {
		return Program{}, err
	}
	path := filepath.Join(dir, "tinykv")
	return Program{Command: []string{path}}, Build(ctx, root, path, "./kv/cmd/tinykv")
}

// findRoot returns the nearest directory at or above the working directory that contains the tinykv
// source.
func findRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir != filepath.Dir(dir) { // the file system root is its own parent
		if _, err := os.Stat(filepath.Join(dir, "kv", "cmd", "tinykv", "main.go")); err == nil {
			return dir, nil
		}
		dir = filepath.Dir(dir)
	}
	return "", errors.New("cannot find the tinykv source: run this inside the TinyKV tree")
}
