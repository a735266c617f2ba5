// Pre-release checks: run the release page's commands in a copy of the tree, and grade the
// earlier releases' solutions.
//
//	make stress NAME=release

//go:build unix

package repocheck

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
)

// newestRelease returns the version in the changelog's first version heading.
func newestRelease(t *testing.T) string {
	return findAll(t, `(?m)^## (\d\S*)`, readFile(t, "CHANGELOG.md"))[0][1]
}

func TestProgramHasTheVersionOfTheChangelog(t *testing.T) {
	t.Chdir(treeRoot)
	assert.Equal(t, newestRelease(t), findAll(t, `const release = "(.*)"`, readFile(t, "kv/cmd/tinykv/main.go"))[0][1])
}

func TestPublishedTreeWorks(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=release")
	if strings.Contains(module, ".") {
		t.Skip("the module has a public path already")
	}
	t.Chdir(treeRoot)
	dir := newClone(t)
	outputOf(t, dir, `git init; git config user.name Ada; git config user.email ada@example.com
		git add --force .; git commit -m "The tree"`)
	for _, block := range findAll(t, "(?s)```sh\n(.*?)```", readFile(t, "doc/reference/releasing.md")) {
		outputOf(t, dir, block[1])
	}
	assert.Regexp(t, `^\w+\.[\w.]+/`, outputOf(t, dir, "go list -m"), "a public path begins with a host")

	// An operator builds from a shell, where Go defaults to -buildvcs=auto. Flags set by make,
	// which runs this test, or by go env -w may cause the commit to be omitted.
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

// earlierReleases returns the commits that the changelog's headings name.
func earlierReleases(t *testing.T) (commits []string) {
	for _, heading := range findAll(t, `(?m)^## \d\S* \((\w+)\)`, readFile(t, "CHANGELOG.md")) {
		commits = append(commits, heading[1])
	}
	return commits
}

func TestGraderHasTheStarterOfEachEarlierRelease(t *testing.T) {
	t.Chdir(treeRoot)
	for _, commit := range earlierReleases(t) {
		assert.FileExists(t, "labs/instructor/releases/"+commit+".zip")
	}
}

// A class may update mid-term, so a solution written for an earlier release must keep its points
// after make update. That command also merges changes to the provided code into the student's
// files.
func TestSolutionsOfEarlierReleasesEarnAllPoints(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=release")
	t.Chdir(treeRoot)
	labs := filepath.Join(t.TempDir(), "labs")
	outputOf(t, ".", fmt.Sprintf("go build -o %q ./labs/cmd/labs", labs))
	for _, release := range earlierReleases(t) {
		t.Run(release, func(t *testing.T) { checkRelease(t, release, labs) })
	}
}

// checkRelease grades the solutions from a release with today's labs, before and after an update.
func checkRelease(t *testing.T, release, labs string) {
	released := strings.Fields(outputOf(t, ".", "git ls-tree -r --name-only "+release))
	var ids []string
	for _, s := range course.Stages() {
		if slices.Contains(released, s.Handout) {
			ids = append(ids, s.ID)
		}
	}
	workspace := solvedWorkspace(t, release, ids)
	// labs grade fails unless every test passes.
	grade := fmt.Sprintf("%q grade %q --stages %s", labs, filepath.Join(workspace, "submission.zip"),
		strings.Join(ids, ","))
	t.Run("submission", func(t *testing.T) {
		outputOf(t, workspace, "../release/bin/labs submit")
		outputOf(t, ".", grade)
	})
	t.Run("update", func(t *testing.T) {
		t.Log(outputOf(t, ".", fmt.Sprintf("%q update --dir %q < /dev/null", labs, workspace)))
		assert.Contains(t, readFile(t, filepath.Join(workspace, "raft/election.go")), ownFunction)
		outputOf(t, workspace, "make submit")
		assert.NotContains(t, outputOf(t, ".", grade), "another version")
	})
}

const ownFunction = "func ownHelper() {}"

// solvedWorkspace returns a workspace created from a release, with that release's solutions to the
// stages and with ownFunction.
func solvedWorkspace(t *testing.T, release string, stages []string) string {
	dir := t.TempDir()
	outputOf(t, ".", fmt.Sprintf("git clone . %q", filepath.Join(dir, "release")))
	outputOf(t, dir, "git -C release checkout --detach "+release)
	outputOf(t, dir, "make -C release start DIR=../workspace")
	workspace := filepath.Join(dir, "workspace")
	for _, id := range stages {
		outputOf(t, workspace, "../release/bin/labs solution --yes "+id)
	}
	outputOf(t, workspace, fmt.Sprintf("printf '\\n%s\\n' >> raft/election.go", ownFunction))
	outputOf(t, workspace, "git add -A; git -c user.name=Ada -c user.email=ada@example.com commit -m Solutions")
	return workspace
}
