// Checks that the numbers in the README match the tree.

package repocheck

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}

// findAll returns the submatches for every match of pattern. There must be at least one match.
func findAll(t *testing.T, pattern, text string) [][]string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
	require.NotEmpty(t, found, "nothing matches %s", pattern)
	return found
}

// The README has a table of lines of code per directory, and the guide has one for the harnesses.
// Each number must be close to the actual count.
func TestReadmeHasTheSizesOfFolders(t *testing.T) {
	t.Chdir(treeRoot)
	const tolerance = 0.1 // so that few code changes require a README update

	// A row looks like "| [`raft`](raft/doc.go) | one Raft group | 4,800 |". The pattern captures
	// the directory and the number.
	claimed := map[string]int{}
	tables := readFile(t, "README.md") + readFile(t, "doc/testing/which-test.md")
	for _, row := range findAll(t, "(?m)^\\| \\[`([a-z/]+)`\\].* \\| ([\\d,]+) \\|$", tables) {
		lines, err := strconv.Atoi(strings.ReplaceAll(row[2], ",", ""))
		require.NoError(t, err)
		claimed[row[1]] = lines
	}

	// A file counts only towards the innermost directory that has a row, so the lines in a test
	// harness, such as raft/rafttest, aren't added to the enclosing directory.
	counted := map[string]int{}
	for _, file := range sourceFiles(t) {
		folder := path.Dir(filepath.ToSlash(file))
		for folder != "." && claimed[folder] == 0 {
			folder = path.Dir(folder)
		}
		counted[folder] += strings.Count(readFile(t, file), "\n")
	}
	for folder, lines := range claimed {
		assert.InEpsilon(t, counted[folder], lines, tolerance,
			"%s has %d lines: put that, rounded to two digits, into README.md or which-test.md",
			folder, counted[folder])
	}
}

// Each handout estimates how many hours its stage takes. The hours per project in the README and
// the totals in the handout overview must be the sums of these estimates.
func TestReadmeHasTheHoursOfTheHandouts(t *testing.T) {
	t.Chdir(treeRoot)
	// Handouts spell out their numbers. A word's index is its value.
	numbers := []string{
		"zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve",
	}
	type span struct{ least, most int }
	add := func(a, b span) span { return span{a.least + b.least, a.most + b.most} }

	// Add up the estimates, which read "**Time.** Three hours" or "**Time.** Two to four hours".
	hours := map[int]span{} // by project
	for _, s := range course.Stages() {
		stated := findAll(t, `\*\*Time\.\*\* (\w+(?: to \w+)?) hours`, readFile(t, s.Handout))[0][1]
		estimate := strings.Fields(strings.ToLower(stated))
		least := slices.Index(numbers, estimate[0])
		most := slices.Index(numbers, estimate[len(estimate)-1])
		require.Positive(t, min(least, most), "%s: %v hours", s.Handout, estimate)
		hours[s.Project] = add(hours[s.Project], span{least, most})
	}

	// A project's row in the README looks like "| [1. Storage](...) | ... | 4–8 |".
	readme := readFile(t, "README.md")
	for project, sum := range hours {
		row := findAll(t, fmt.Sprintf(`(?m)^\| \[%d\. .* \| (\S+) \|$`, project), readme)[0]
		assert.Equal(t, fmt.Sprintf("%d–%d", sum.least, sum.most), row[1], "the hours of project %d", project)
	}

	// There are two paths through the course: the whole system is projects 1 to 4, and the short
	// course is project 6.
	var whole span
	for project := 1; project <= 4; project++ {
		whole = add(whole, hours[project])
	}
	for _, way := range []span{whole, hours[6]} {
		assert.Contains(t, readFile(t, "labs/handouts/README.md"), fmt.Sprintf("| %d–%d |", way.least, way.most))
	}
	assert.Contains(t, readme, fmt.Sprintf("course of %d to %d hours", hours[6].least, hours[6].most))
	assert.Equal(t, fmt.Sprint(len(course.Stages())), findAll(t, `(\d+) stages`, readme)[0][1], "the number of stages")
}

func TestReadmeAndWorkflowNameTheGoOfTheModule(t *testing.T) {
	t.Chdir(treeRoot)
	version := findAll(t, `(?m)^go (\d+\.\d+)`, readFile(t, "go.mod"))[0][1]
	assert.Equal(t, version, findAll(t, `Go (\d+\.\d+)`, readFile(t, "README.md"))[0][1])
	for _, workflow := range []string{"ci.yml", "long.yml"} {
		image := findAll(t, `golang:([\d.]+)`, readFile(t, ".github/workflows/"+workflow))[0][1]
		assert.Equal(t, version, image, workflow)
	}
}

func TestReadmeHasTheSizeOfTheTree(t *testing.T) {
	t.Chdir(treeRoot)
	stated := findAll(t, `whole tree is about ([\d,]+) lines`, readFile(t, "README.md"))[0][1]
	claimed, err := strconv.Atoi(strings.ReplaceAll(stated, ",", ""))
	require.NoError(t, err)
	counted := 0
	for _, file := range sourceFiles(t) {
		if !strings.HasSuffix(file, ".pb.go") {
			counted += strings.Count(readFile(t, file), "\n")
		}
	}
	// The examples are a separate module, so they aren't counted here. They make up a twentieth of
	// the tree.
	assert.InEpsilon(t, counted, claimed, 0.15, "put the number of lines into README.md")
}

func TestReadmeDividesTheTree(t *testing.T) {
	t.Chdir(treeRoot)
	harness := regexp.MustCompile(`/(\w*test|tests|sim|simkit|explain)/`)
	counted := map[string]int{} // by the pattern that finds the part's size in the README
	for _, file := range goFiles(t) {
		part := `([\d,]+) for the database`
		switch {
		case strings.HasSuffix(file, ".pb.go"):
			continue
		case strings.HasSuffix(file, "_test.go"):
			part = `Test files add ([\d,]+)`
		case strings.HasPrefix(file, "labs/"):
			part = `([\d,]+) for \[the course`
		case harness.MatchString(file):
			part = `([\d,]+) for simulators`
		}
		counted[part] += strings.Count(readFile(t, file), "\n")
	}
	for part, lines := range counted {
		claimed, err := strconv.Atoi(strings.ReplaceAll(findAll(t, part, readFile(t, "README.md"))[0][1], ",", ""))
		require.NoError(t, err)
		assert.InEpsilon(t, lines, claimed, 0.15, "put %d into README.md, at %s", lines, part)
	}
}

func TestReadmeHasTheRatiosOfTheBenchmarks(t *testing.T) {
	t.Chdir(treeRoot)
	benchmarks := readFile(t, "doc/reference/benchmarks.md")
	readme := strings.Join(strings.Fields(readFile(t, "README.md")), " ")
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		require.NoError(t, err)
		return n
	}
	ratio := func(row string) string {
		cell := findAll(t, regexp.QuoteMeta(row)+` \| \d+ \| ([\d.]+)`, benchmarks)[0][1]
		return fmt.Sprintf("%.1f times", number(cell))
	}
	assert.Contains(t, readme, ratio("put | 100 | batched")+" [etcd's puts]")
	assert.Contains(t, readme, ratio("get | 100 | batched")+" its gets")
	assert.Contains(t, readme, "puts reach "+ratio("put | 100 | unary"))

	// The largest bank's row begins with the rates of etcd, of one region and of three regions.
	rates := findAll(t, `(\d+)/s`, findAll(t, `\| 900 \| 32 \|.*`, benchmarks)[0][0])
	etcd := number(rates[0][1])
	assert.Contains(t, readme, fmt.Sprintf("%.1f times etcd's throughput in one region, and %.1f times across",
		number(rates[1][1])/etcd, number(rates[2][1])/etcd))
}
