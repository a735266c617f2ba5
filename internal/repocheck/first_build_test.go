// Tests of what make does before the first Go program is built: choosing the Go version and
// downloading the modules. They run both the clone's Makefile and a workspace's, replacing Go with
// a script when they need a different version.

package repocheck

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeGo is the format string for a script that stands in for Go. Its argument is the Go version.
// Instead of building, the script prints the settings make passed to it. OLD=1 makes it fail on
// go.mod, as Go 1.20 does.
const fakeGo = `#!/bin/sh
case $1 in
version) echo "go version %s linux/amd64" ;;
env) echo "$PWD/go.env" ;;
mod) [ -z "$OLD" ] || { echo "go.mod:3: invalid go version '1.26.0'" >&2; exit 1; } ;;
build) echo "toolchain=$GOTOOLCHAIN flags=$GOFLAGS" ;;
esac
`

// freshTree is a directory with the files that make needs before it builds.
type freshTree struct {
	t   *testing.T
	dir string
}

func eachMakefile(t *testing.T, test func(t *testing.T, tree freshTree)) {
	t.Chdir(treeRoot)
	for _, makefile := range []string{"Makefile", "labs/internal/workspace/template/Makefile"} {
		t.Run(makefile, func(t *testing.T) {
			tree := freshTree{t: t, dir: t.TempDir()}
			tree.write("Makefile", readFile(t, makefile))
			tree.write(".ci/checks.mk", readFile(t, ".ci/checks.mk"))
			for _, name := range []string{"labs/go.mk", "labs/go.sh", "go.mod", "go.sum", "internal/zstd/go.mod"} {
				tree.write(name, readFile(t, name))
			}
			test(t, tree)
		})
	}
}

func (f freshTree) write(name, content string) {
	file := filepath.Join(f.dir, name)
	require.NoError(f.t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(f.t, os.WriteFile(file, []byte(content), 0o755))
}

// makeWith builds the course tools with a fake Go of the given version.
func (f freshTree) makeWith(version string, env ...string) (string, error) {
	f.write("fake/go", fmt.Sprintf(fakeGo, version))
	path := filepath.Join(f.dir, "fake") + ":" + os.Getenv("PATH")
	return f.make(append(env, "PATH="+path)...)
}

// makeWithoutGo runs make with a PATH containing only the other programs it needs.
func (f freshTree) makeWithoutGo() (string, error) {
	bin := f.t.TempDir()
	for _, name := range []string{"sh", "sed", "grep"} {
		program, err := exec.LookPath(name)
		require.NoError(f.t, err)
		require.NoError(f.t, os.Symlink(program, filepath.Join(bin, name)))
	}
	return f.make("PATH=" + bin)
}

// make builds the course tools and returns the output, minus make's own lines.
func (f freshTree) make(env ...string) (output string, err error) {
	cmd := exec.CommandContext(f.t.Context(), "make", "labs")
	cmd.Dir = f.dir
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "MAKELEVEL=", "GOTOOLCHAIN=", "GOFLAGS=")
	cmd.Env = append(cmd.Env, env...)
	all, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(all)) {
		if !strings.HasPrefix(line, "make") {
			output += line
		}
	}
	return output, err
}

func newestGo(t *testing.T) string {
	return findAll(t, `(?m)^NEWEST_GO = (\S+)`, readFile(t, "labs/go.mk"))[0][1]
}

func TestGoThatIsTooNewHandsOverToTheNewestTested(t *testing.T) {
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		for _, version := range []string{"go1.99.0", "go1.100rc1", "devel go1.99-0a1b2c"} {
			output, err := tree.makeWith(version)
			require.NoError(t, err, output)
			assert.Contains(t, output, "toolchain=go"+newestGo(t)+" ", version)
			assert.Equal(t, 1, strings.Count(output, "using Go "+newestGo(t)), output)
		}
	})
}

func TestTestedGoIsUsedAsItIs(t *testing.T) {
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		laterPatch := "go" + newestGo(t) + "9"
		for _, version := range []string{"go1.26.0", laterPatch} {
			output, err := tree.makeWith(version)
			require.NoError(t, err, output)
			assert.Contains(t, output, "toolchain= ", version)
			assert.NotContains(t, output, "using Go", version)
		}
	})
}

func TestUsersOwnToolchainWins(t *testing.T) {
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		output, err := tree.makeWith("go1.99.0", "GOTOOLCHAIN=local")
		require.NoError(t, err, output)
		assert.Contains(t, output, "toolchain=local ")

		tree.write("go.env", "GOTOOLCHAIN=local\n") // as written by go env -w
		output, err = tree.makeWith("go1.99.0")
		require.NoError(t, err, output)
		assert.Contains(t, output, "toolchain= ")
	})
}

func TestFirstBuildSaysThatItRunsAndAsksGitNothing(t *testing.T) {
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		output, err := tree.makeWith("go1.26.0", "GOFLAGS=-buildvcs=true")
		require.NoError(t, err, output)
		assert.Contains(t, output, "building the course tools")
		assert.Regexp(t, `flags= *-trimpath -buildvcs=false\n`, output)

		tree.write("bin/labs", "")
		output, err = tree.makeWith("go1.26.0")
		require.NoError(t, err, output)
		assert.NotContains(t, output, "building")
	})
}

const seeReadme = `see "What you need" in README.md`

func TestMissingOrOldGoPointsToTheReadme(t *testing.T) {
	const needs = `^TinyKV needs Go 1.\d+ or newer, but `
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		output, err := tree.makeWithoutGo()
		assert.Error(t, err)
		assert.Regexp(t, needs+`go is not in the PATH: `+seeReadme+"\n$", output)

		output, err = tree.makeWith("go1.19.8", "OLD=1")
		assert.Error(t, err)
		assert.Regexp(t, needs+`you have 1.19: `+seeReadme+"\n$", output)
	})
}

func TestBlockedProxyIsOneLineWithTheRemedy(t *testing.T) {
	eachMakefile(t, func(t *testing.T, tree freshTree) {
		// Nothing is listening on port 1.
		output, err := tree.make("GOPROXY=http://127.0.0.1:1", "GOMODCACHE="+t.TempDir(), "GOTOOLCHAIN=local")
		assert.Error(t, err)
		assert.Regexp(t, `^downloading .*\nthe download failed: .*refused.*GOPROXY.*`+seeReadme+`\)\n$`, output)
	})
}

func TestEachReadmeSaysWhatYouNeed(t *testing.T) {
	t.Chdir(treeRoot)
	for _, readme := range []string{"README.md", "README.zh.md", "labs/internal/workspace/template/README.md"} {
		text := readFile(t, readme)
		assert.Regexp(t, `## What you need|id="what-you-need"`, text, readme)
		assert.Contains(t, text, "https://go.dev/doc/install", readme)
		assert.Contains(t, text, "go env -w GOPROXY=", readme)
	}
}

// Git for Windows sets core.autocrlf, and its clones are also used from WSL.
func TestCheckoutHasNoCarriageReturns(t *testing.T) {
	t.Chdir(treeRoot)
	tree := freshTree{t: t, dir: t.TempDir()}
	tree.write(".gitattributes", readFile(t, ".gitattributes"))
	tree.write("build.sh", "one\ntwo\n")
	const git = "git -c core.autocrlf=true -c core.safecrlf=false -c safe.directory='*'"
	cmd := exec.CommandContext(t.Context(), "sh", "-ec",
		fmt.Sprintf("%[1]s init -q; %[1]s add -f .; rm build.sh; %[1]s checkout -q build.sh; cat build.sh", git))
	cmd.Dir = tree.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // exclude the user's settings and any hook variables
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.Equal(t, "one\ntwo\n", string(output))
}
