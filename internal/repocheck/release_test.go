// CONTRIBUTING's commands for a release, run in a copy of the tree.
//
//	make stress NAME=release

//go:build unix

package repocheck

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// newestRelease returns the first version that is a heading of the changelog.
func newestRelease(t *testing.T) string {
	return findAll(t, `(?m)^## (\d\S*)`, readFile(t, "CHANGELOG.md"))[0][1]
}

func TestProgramHasTheVersionOfTheChangelog(t *testing.T) {
	t.Chdir(treeRoot)
	assert.Equal(t, newestRelease(t), findAll(t, `const release = "(.*)"`, readFile(t, "kv/cmd/tinykv/main.go"))[0][1])
}

func TestPublishedTreeWorks(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles the whole tree again: make stress NAME=release")
	}
	if strings.Contains(module, ".") {
		t.Skip("the module has a public path already")
	}
	t.Chdir(treeRoot)
	dir := newClone(t)
	outputOf(t, dir, `git init; git config user.name Ada; git config user.email ada@example.com
		git add --force .; git commit -m "The tree"`)
	section := findAll(t, `(?s)## Publishing and releasing\n.*?\n## `, readFile(t, "CONTRIBUTING.md"))[0][0]
	for _, block := range findAll(t, "(?s)```sh\n(.*?)```", section) {
		outputOf(t, dir, block[1])
	}
	assert.Regexp(t, `^\w+\.[\w.]+/`, outputOf(t, dir, "go list -m"), "a public path begins with a host")

	// An operator builds in a shell, where -buildvcs=auto is Go's default. The flags of make, which
	// runs this test, or those of go env -w may leave the commit out.
	version := outputOf(t, dir, "go build -trimpath -buildvcs=auto -o bin/ ./kv/cmd/tinykv; bin/tinykv --version")
	tagged := strings.TrimSpace(outputOf(t, dir, "git rev-list --tags --max-count=1"))
	assert.Contains(t, version, newestRelease(t)+" (commit "+tagged[:12]+",")

	for _, check := range []string{
		`test -z "$(gofmt -l $(git ls-files '*.go'))"`,
		"make stress NAME=tidy SHORT=1",
		"go test -short -vet=off ./internal/repocheck ./internal/simkit ./proto/generate",
		"go test -vet=off ./labs/internal/workspace",
		"make project2aa",
		"make start DIR=../workspace FROM=2aa; make -C ../workspace project2aa 2>&1 | grep 'not implemented'",
		"bin/labs check",
	} {
		t.Run(check, func(t *testing.T) { outputOf(t, dir, check) })
	}
}
