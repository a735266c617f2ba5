// Tests of soak and replay on a small tree whose seeded test fails for one seed.

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/soak"
	"tinykv/labs/internal/workspace"
)

var seededStage = course.Stage{
	ID: "9a", Project: 9, Title: "A cluster", TestDir: "labs/tests/9a", Handout: "labs/handouts/9a.md",
	Tests: []course.Test{{Name: "TestPlain", Points: 1}, {Name: "TestClusters", Points: 3, Seeded: true}},
}

// seededTests fails for the seed in cluster.Bad and leaves a trace that it can replay.
const seededTests = `package stage9a_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.com/tiny/cluster"
)

var (
	seed   = flag.Uint64("seed", 1, "")
	seeds  = flag.Uint64("seeds", 1, "")
	replay = flag.String("replay", "", "")
)

func TestPlain(t *testing.T) {}

func TestClusters(t *testing.T) {
	if *replay != "" {
		text, err := os.ReadFile(*replay)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("the story of", strings.Count(string(text), "tick"), "ticks")
		fmt.Println(strings.Repeat("a long line of it\n", 50_000))
		if cluster.Bad != 0 {
			t.Fatal("it broke again")
		}
		return
	}
	for s := *seed; s < *seed+*seeds; s++ {
		if s != cluster.Bad {
			continue
		}
		dir := fmt.Sprintf("tinykv-traces-%d", os.Getuid())
		file := filepath.Join(os.TempDir(), dir, fmt.Sprintf("clusters-seed%d.trace", s))
		os.MkdirAll(filepath.Dir(file), 0o755)
		trace := fmt.Sprintf("# trace of clusters, version 1\n# test: ./labs/tests/9a TestClusters\n# seed: %d\ntick\ntick\n", s)
		os.WriteFile(file, []byte(trace), 0o644)
		page := strings.TrimSuffix(file, ".trace") + ".html"
		os.WriteFile(page, []byte("<html>"), 0o644)
		t.Fatalf("two leaders\n    trace:    %s\n    picture:  %s\n    replay:   go test ./labs/tests/9a -count=1 -run '^TestClusters$' -seed=%d",
			file, page, s)
	}
}
`

// clusterTree returns a new module containing seededTests. bad is the source text for cluster.Bad,
// the failing seed. With "0" no seed fails, and with "x" the module doesn't compile.
func clusterTree(t *testing.T, bad string) *workspace.Tree {
	return tinyModule(t, overlay.Files{
		"cluster/cluster.go":            []byte("package cluster\n\nvar Bad uint64 = " + bad + "\n"),
		"labs/tests/9a/cluster_test.go": []byte(seededTests),
	})
}

// A soak of 60 seeds finds that seed 17 fails and saves the failure. The test replays it, first on
// the same code and then on fixed code.
func TestReplayOfASoakFailure(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	here := clusterTree(t, "17")
	f := soakFlags{first: 1, seeds: 60, jobs: 2, failures: 5}
	tests := testsToSoak(seededStage, nil)
	require.Len(t, tests, 1)
	var out bytes.Buffer
	result, err := soakStage(t.Context(), &out, here, seededStage, tests, f)
	require.NoError(t, err, out.String())
	require.False(t, result.Good(), out.String())
	const file = ".labs/soak/9a-TestClusters-seed17.txt"
	for _, want := range []string{"✗ TestClusters seed 17: two leaders\n    make replay FILE=" + file,
		"60 seeds run in", ", 1 failures"} {
		assert.Contains(t, out.String(), want)
	}
	record := readFile(t, filepath.Join(here.Root, file))
	for _, want := range []string{"# replay: make project9a RUN=TestClusters SEED=17\n",
		"# trace: .labs/soak/clusters-seed17.trace\n", "trace:    .labs/soak/clusters-seed17.trace",
		"# picture: .labs/soak/clusters-seed17.html\n", "picture:  .labs/soak/clusters-seed17.html"} {
		assert.Contains(t, record, want)
	}

	// Replay the trace as a graded test, and then with go test.
	header, fields, err := readFields(filepath.Join(here.Root, file))
	require.NoError(t, err)
	require.Equal(t, failureHeader, header)
	require.Equal(t, "17", fields["seed"])
	kept, err := readRun(here.Root, filepath.Join(here.Root, fields["trace"]))
	require.NoError(t, err)
	require.Equal(t, filepath.Join(here.Root, ".labs/soak/clusters-seed17.html"), kept.visualization)
	kept.stage, kept.pkg = seededStage, "" // readRun only knows the real course's stages
	out.Reset()
	assert.Error(t, kept.replay(t.Context(), &out, here))
	saved := readFile(t, filepath.Join(here.Root, outputDir, "9a/TestClusters.txt"))
	assert.Contains(t, saved, "the story of 2 ticks")
	assert.Equal(t, 50_000, strings.Count(saved, "a long line"))
	assert.Contains(t, out.String(), "9a TestClusters: failed:\nit broke again")
	outside := &failedRun{pkg: "./labs/tests/9a", test: "TestClusters", trace: kept.trace}
	out.Reset()
	assert.Error(t, outside.replay(t.Context(), &out, here))
	assert.Contains(t, out.String(), "it broke again")

	out.Reset()
	require.NoError(t, listRuns(&out, here.Root))
	assert.Contains(t, out.String(), "make replay FILE="+file+"\n")
	assert.NotContains(t, out.String(), ".html")

	// Once the code is fixed, the replay passes.
	mended := clusterTree(t, "0")
	for _, kept := range []*failedRun{kept, {stage: seededStage, test: "TestClusters", seed: 17}} {
		out.Reset()
		require.NoError(t, kept.replay(t.Context(), &out, mended))
		assert.Contains(t, out.String(), ": passed")
	}
	out.Reset()
	result, err = soakStage(t.Context(), &out, mended, seededStage, tests, f)
	require.NoError(t, err, out.String())
	assert.True(t, result.Good(), out.String())
}

// The bad seed is the 15th new one, so the second ten-seed soak reaches it.
func TestEachSoakRunsNewSeeds(t *testing.T) {
	here := clusterTree(t, strconv.Itoa(soak.FirstNewSeed+14))
	f := soakFlags{seeds: 10, jobs: 1, failures: 5}
	for _, failures := range []int{0, 1, 0} {
		var out bytes.Buffer
		result, err := soakStage(t.Context(), &out, here, seededStage, testsToSoak(seededStage, nil), f)
		require.NoError(t, err)
		assert.Equal(t, failures, result.Failures, out.String())
	}
}

func TestSoakOfAllStagesSaysWhatTheySurvived(t *testing.T) {
	out, err := typed(t, soakCommand(), "", "all", "--first", "1", "--seeds", "2")
	require.NoError(t, err, out)
	assert.Regexp(t, `[1-9]\d* crashes of a store`, out)
	assert.Regexp(t, `[1-9]\d* committed transactions`, out)
}

// There are four stages: 9a and 9d have seeded tests, 9b has none, and 9c does not compile.
func TestSoakedStagesShareTheTime(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	here := clusterTree(t, "0")
	plain, broken := seededStage, seededStage
	plain.ID = "9b"
	plain.Tests = seededStage.Tests[:1]
	broken.ID = "9c"
	broken.TestDir = "labs/tests/9c"
	writeFile(t, here.Root, "labs/tests/9c/broken_test.go", "package stage9c_test\n\nvar x int = \"x\"\n")
	second := seededStage
	second.ID, second.Title = "9d", "Another cluster"
	stages := []course.Stage{broken, seededStage, plain, second}

	var out bytes.Buffer
	err := soakStages(t.Context(), &out, here, stages, soakFlags{limit: 3 * time.Second, jobs: 2})
	assert.Error(t, err, "a stage did not compile, and the soak counts as good")
	text := out.String()
	assert.Contains(t, text, "broken_test.go:3:13")
	assert.Contains(t, text, "✗ 9c  the tests for stage 9c do not compile")
	assert.Regexp(t, `9a  [1-9]\d* seeds run`, text)
	assert.Regexp(t, `9d  [1-9]\d* seeds run`, text)
	assert.NotContains(t, text, "9b", "not the stages with seeds, in their order:\n%s", text)
	assert.LessOrEqual(t, strings.Index(text, "9c A cluster"), strings.Index(text, "9a A cluster"),
		"not the stages with seeds, in their order:\n%s", text)
	out.Reset()
	err = soakStages(t.Context(), &out, here, stages[1:], soakFlags{seeds: 20, jobs: 2})
	require.NoError(t, err, out.String())
	assert.Equal(t, 2, strings.Count(out.String(), "20 seeds run"))
}

func TestReplayRejectsOtherFiles(t *testing.T) {
	dir := t.TempDir()
	for name, c := range map[string]struct{ text, want string }{
		"empty":             {"", "neither a trace nor a make soak failure"},
		"binary":            {"\x00\xff\xfe", "neither a trace nor a make soak failure"},
		"no test":           {"# trace of tinykv, version 2\n0.0 tick 1\n", "does not name its test"},
		"a bad test":        {"# trace of tinykv, version 2\n# test: -x; rm Test\n", "does not name its test"},
		"a bad package":     {"# trace of tinykv, version 2\n# test: kv/sim TestX\n", "does not name its test"},
		"an unknown stage":  {failureHeader + "\n# test: 9z TestX\n# seed: 1\n", "9z"},
		"without a seed":    {failureHeader + "\n# test: 1a TestPutThenGet\n", "name its seed"},
		"a trace of itself": {failureHeader + "\n# test: 1a TestX\n# trace: gone.trace\n# seed: x\n", "name its seed"},
	} {
		file := filepath.Join(dir, strings.ReplaceAll(name, " ", "_"))
		require.NoError(t, os.WriteFile(file, []byte(c.text), 0o644))
		_, err := readRun(dir, file)
		assert.ErrorContains(t, err, c.want, name)
		assert.NotContains(t, err.Error(), "\n", name)
	}
	_, err := readRun(dir, filepath.Join(dir, "nowhere"))
	assert.Error(t, err, "a file that is not there was read")
}

func TestSoakCommandChecksItsFlags(t *testing.T) {
	for _, wrong := range [][]string{{}, {"9z"}, {"1a", "--seeds", "0"}, {"1a", "--minutes", "-1"},
		{"1a", "--run", "TestPutThenGet"}} {
		out, err := typed(t, soakCommand(), "", wrong...)
		require.Error(t, err, "%s", out)
		assert.NotContains(t, err.Error(), "\n")
	}
}
