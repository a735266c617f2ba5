// These tests run the experiments in virtual time. They check each prediction and verify that the
// pages in doc/optimizations show the current results. With -update, they write the results there.

package study

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/screen"
	"tinykv/kv/client/percolator"
	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

var update = flag.Bool("update", false, "write the tables and charts of doc/optimizations")

const pages = "../../doc/optimizations"

// Runs have a small heap and produce a lot of garbage, so collecting less often saves time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}

func newLab(r request.Request) *lab { return &lab{Request: &r, mode: Virtual, progress: io.Discard} }

// The pages need all seeds and all sweeps, which take too long to run on every change. But a change
// that affects their figures nearly always affects the first seed's too, so this test catches it.
func TestFirstSeedIsAsWhenThePagesWereWritten(t *testing.T) {
	l := newLab(request.Request{Runs: 1})
	var out strings.Builder
	for _, e := range Experiments {
		one, c, err := l.experiment(t.Context(), &e)
		require.NoError(t, err)
		checkPrediction(t, &e, c.measured)
		out.WriteString(terminal{}.table(&one.tables[0]))
	}
	out.WriteString(output(t, request.Request{Names: []string{"geo"}, Runs: 1}))
	smallLadder := request.Setting{Clients: 8, Network: rack}
	out.WriteString(output(t, request.Request{Names: []string{"ladder"}, Runs: 1, Setting: smallLadder}))
	checkFile(t, "../../labs/study/testdata/first-seed.txt", out.String())
}

func TestTheTwoDrawingsOfEachExperimentDiffer(t *testing.T) {
	// The same events at different times would not be enough.
	inOrder := func(events []chart.Event) (texts []string) {
		for _, e := range events {
			texts = append(texts, fmt.Sprint(e.Shape, e.From, e.To, e.Labels))
		}
		return texts
	}
	for _, e := range Experiments {
		d, err := e.smallestRun(request.Setting{})
		require.NoError(t, err)
		assert.NotEqual(t, inOrder(d.off), inOrder(d.on), e.Name)
	}
}

func TestPagesShowTheCurrentDrawings(t *testing.T) {
	for _, e := range Experiments {
		picture, err := e.draw(request.Setting{})
		require.NoError(t, err)
		checkFile(t, "drawings/"+e.Name+".svg", chart.SVG(picture))
		assert.Contains(t, readPage(t, e.Name+".md"), "](drawings/"+e.Name+".svg)")
		assert.Contains(t, readPage(t, "README.md"), "]("+e.Name+".md) | "+strings.Join(e.AlsoCalled, ", "))
	}
}

// kindWords matches the start of a table or picture caption.
const kindWords = `(?i:simulated|real processes)`

func TestEachPictureSaysWhetherItIsSimulated(t *testing.T) {
	files, err := fs.Glob(os.DirFS(pages), "*/*.svg")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		for _, picture := range strings.Split(readPage(t, file), "<g ")[1:] {
			caption := strings.Split(picture, "\n")[2] // after the group's tag and the title
			assert.Regexp(t, ">"+kindWords, caption, file)
		}
	}
}

func skipUnlessAsked(t *testing.T) {
	if !*update {
		prerequisite.Long(t, "make stress NAME=study")
	}
}

func TestPagesShowTheCurrentResults(t *testing.T) {
	skipUnlessAsked(t)
	for _, e := range Experiments {
		t.Run(e.Name, func(t *testing.T) {
			l := newLab(request.Request{})
			one, c, err := l.experiment(t.Context(), &e)
			require.NoError(t, err)
			checkPrediction(t, &e, c.measured)
			result := &one.tables[0]
			want := fmt.Sprintf("%s\n\n`make study NAME=%s`: %s.\n\n%s",
				prediction(&e), e.Name, result.Setting, markdown(mainColumns(result)))

			pictures, shows := one.pictures, either(len(e.Workload.Faults) > 0, "over time", "distribution")
			if e.Sweep != "" {
				require.NoError(t, l.Sweep.Set(e.Sweep))
				curves, err := l.sweep(t.Context(), &e)
				require.NoError(t, err)
				t.Log(terminal{}.table(&curves.tables[0]))
				pictures = append(pictures, curves.pictures...)
				shows += ", and a sweep"
				want += fmt.Sprintf("\nThe curves add `FLAGS='--sweep %s'`.\n", e.Sweep)
			}
			checkFile(t, "charts/"+e.Name+".svg", chart.SVG(pictures...))
			want += fmt.Sprintf("\n![Latency %s](charts/%s.svg)\n", shows, e.Name)
			checkGenerated(t, e.Name+".md", want)
		})
	}
}

// mainColumns returns a comparison's cells without the range of factors, and with only the clear
// verdicts.
func mainColumns(t *table) (cells [][]string) {
	for _, line := range t.cells() {
		verdict := strings.Replace(line[len(line)-1], string(unclear), "", 1)
		cells = append(cells, []string{line[0], line[1], line[2], strings.TrimSpace(line[3] + " " + verdict)})
	}
	return cells
}

func TestPagesShowTheLargeStudies(t *testing.T) {
	skipUnlessAsked(t)
	for _, s := range largeStudies {
		t.Run(s.name, func(t *testing.T) {
			l := newLab(request.Request{})
			if s.name == "scale-out" {
				l.Stores = 64 // enough to show where skewed keys level off
			}
			all, err := s.run(l, t.Context())
			require.NoError(t, err)
			if s.name != "geo" { // its bars would only repeat its tables
				checkFile(t, "charts/"+s.name+".svg", chart.SVG(all.pictures...))
			}
			var parts []string
			for _, one := range all.tables {
				assert.Regexp(t, "^"+kindWords, one.Setting)
				parts = append(parts, fmt.Sprintf("**%s:** %s.\n\n%s", one.Name, one.Setting, markdown(one.cells())))
			}
			checkGenerated(t, s.name+".md", strings.Join(parts, "\n"))
		})
	}
}

// checkPrediction checks the verdicts and verifies that the experiment's summary line fits.
func checkPrediction(t *testing.T, e *Experiment, differences []difference) {
	require.NotEmpty(t, e.Better)
	for _, d := range differences {
		if slices.Contains(e.Better, d.metric) {
			assert.Equal(t, better, d.verdict, "%s: %+v", e.Name, d)
		}
		if slices.Contains(e.Worse, d.metric) {
			assert.Equal(t, worse, d.verdict, "%s: %+v", e.Name, d)
		}
	}
	checkFitsTerminal(t, terminal{}.line(e.Name, e, differences))
}

func checkFitsTerminal(t *testing.T, text string) {
	for line := range strings.SplitSeq(text, "\n") {
		assert.LessOrEqual(t, len([]rune(line)), screen.DefaultColumns, line)
	}
}

// prediction returns the sentence that states the experiment's prediction on a page.
func prediction(e *Experiment) string {
	list := func(metrics []Metric) string {
		var names []string
		for _, m := range metrics {
			names = append(names, strings.TrimSuffix(string(m), " ms"))
		}
		return strings.Join(names, ", ")
	}
	text := "**Prediction:** better " + list(e.Better)
	if len(e.Worse) > 0 {
		text += "; worse " + list(e.Worse)
	}
	return text + "."
}

// The guide has a table of the costs of a single operation. The TinyKV rows are measured here. The
// rows for etcd and the theoretical minimum are constants, which the guide explains.
func TestGuideShowsTheCostsOfOperations(t *testing.T) {
	// measured runs one operation from one client and returns its table row.
	measured := func(what, how string, op sim.Operation, changes ...change) []string {
		const clients, roundTrip = 1, 0 // the costs are overridden below
		w := workload(op, clients, roundTrip, changes...)
		// A round trip takes 1 ms and a sync 1 µs, so a latency of 2001 µs means two round trips
		// and one sync.
		w.Costs = sim.Costs{RoundTrip: time.Millisecond, Sync: time.Microsecond}
		w.Operations = 1
		m, err := sim.Measure(w)
		require.NoError(t, err)
		took := m.Latencies[0].Microseconds()
		roundTrips, syncsInARow := took/1000, took%1000
		return []string{
			what, "TinyKV" + how,
			fmt.Sprint(roundTrips), fmt.Sprint(syncsInARow), fmt.Sprint(m.LogSyncs), fmt.Sprint(m.Messages),
		}
	}
	checkGenerated(t, "README.md", markdown([][]string{
		{"operation", "system (TinyKV is simulated)", "round trips", "sequential syncs", "total syncs", "messages"},
		measured("put", "", sim.OpPut),
		{"", "etcd", "2", "1", "3", "8"},
		{"", "minimum", "2", "1", "2", "2"},
		measured("get", ", lease", sim.OpGet),
		measured("", ", read index", sim.OpGet, readIndex),
		{"", "etcd", "2", "0", "0", "4"},
		{"", "minimum", "1", "0", "0", "0"},
		measured("transaction in one region", ", two phases", sim.OpTransaction, commit(percolator.TwoPhase)),
		measured("", ", one phase", sim.OpTransaction, commit(percolator.OnePhase)),
		{"", "etcd", "2", "1", "3", "8"},
		{"", "minimum", "2", "1", "2", "2"},
		measured("transaction in two regions", ", two phases", sim.OpTransaction, regions(2),
			commit(percolator.TwoPhase)),
		measured("", ", async commit", sim.OpTransaction, regions(2), commit(percolator.AsyncCommit)),
		{"", "minimum, if the regions share no sync", "2", "1", "4", "4"},
	}))
}

// markdown formats a table whose first row holds the headings. It omits an empty last column.
func markdown(cells [][]string) string {
	isUsed := slices.ContainsFunc(cells, func(row []string) bool { return row[len(row)-1] != "" })
	var b strings.Builder
	for i, row := range cells {
		row = either(isUsed, row, row[:len(row)-1])
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// checkGenerated checks that a page contains want between the two markers around its generated
// section.
func checkGenerated(t *testing.T, name, want string) {
	const begin, end = "<!-- generated: make pictures -->\n", "<!-- end -->\n"
	before, rest, _ := strings.Cut(readPage(t, name), begin)
	_, after, found := strings.Cut(rest, end)
	require.True(t, found, "%s needs these lines:\n%s%s", name, begin, end)
	checkFile(t, name, before+begin+"\n"+want+"\n"+end+after)
}

// checkFile checks the contents of a file in doc/optimizations. With -update, it writes the file
// first.
func checkFile(t *testing.T, name, want string) {
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(pages, name), []byte(want), 0o644))
	}
	assert.Equal(t, want, readPage(t, name),
		"%s is out of date: run go test ./labs/study -update, and check the text of the page", name)
}

func readPage(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(pages, name))
	require.NoError(t, err)
	return string(text)
}
