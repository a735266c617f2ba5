// The installed program and the archives must work without the clone.
//
//	make stress NAME=release

//go:build unix

package repocheck

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/prerequisite"
)

func TestPublishedProgramRunsWithoutTheClone(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=release")
	t.Chdir(treeRoot)
	origin := newClone(t)
	outputOf(t, origin, `git init; git add --force .
		git -c user.name=Ada -c user.email=ada@example.com commit -m "The tree"`)
	version := newestRelease(t) + " (commit " + outputOf(t, origin, "git rev-parse HEAD")[:12]
	dir := filepath.Dir(origin)
	outputOf(t, dir, fmt.Sprintf(`git clone "file://$PWD/tinykv" clone
		GOBIN="$PWD/installed" make -C clone install
		make -C clone dist PLATFORMS=%s/%s
		mv clone/dist .
		rm -rf clone tinykv
		mkdir empty
		cd dist
		shasum -a 256 -c SHA256SUMS
		tar -xzf tinykv-*.tar.gz
		ls tinykv-*/LICENSE tinykv-*/NOTICE tinykv-*/licenses/github.com/cockroachdb/pebble/v2/LICENSE`,
		runtime.GOOS, runtime.GOARCH))

	for _, program := range []string{"../installed/tinykv", "../dist/tinykv-*/tinykv"} {
		output := outputOf(t, filepath.Join(dir, "empty"), `printf 'put a 1\nget a\n' | `+program+" play")
		assert.Equal(t, "OK\n1\n", output, program)
		assert.Contains(t, outputOf(t, filepath.Join(dir, "empty"), program+" --version"), version, program)
	}
}
