// The table and chart for the comparison.

package main

import (
	"embed"
	"fmt"
	"io"
	"io/fs"
	"strings"
)

// sources holds the code of both designs so that the report can compare their sizes.
//
//go:embed service.go cluster.go units.go units_routes.go units_outbox.go units_cold.go
var sources embed.FS

// linesOfCode counts the lines in the files matching pattern, excluding comments and blank lines.
func linesOfCode(pattern string) (n int) {
	names, _ := fs.Glob(sources, pattern)
	for _, name := range names {
		text, _ := sources.ReadFile(name)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
				n++
			}
		}
	}
	return n
}

const legend = `Two designs of one order service run side by side, each on three machines, under the same faults.
  units    three databases that are unaware of each other; each record has ONE copy
  cluster  one TinyKV cluster with transactions; each record has THREE copies
The machine that hangs or is killed is a unit or the cluster's leader.
`

const chartLegend = `
One line per second. ██████████: all calls in that second failed. ··········: none did.`

const lesson = `
The lesson (doc/applications/orders.md):
- Units can always create an order, because any unit will do. But an order waits for its only copy,
  and no unit knows whether another has the same cart, so retries create duplicates, which get paid.
- The cluster pauses for an election. Then every record is there, and a retry finds the first attempt.
- The copies shorten the outage; standbys would do that for units, too. The transactions prevent
  duplicates and wrong sums.
`

// printReport prints a table of totals, a chart of failures per second, and the lesson. rate is the
// number of buyers per second.
func printReport(w io.Writer, rate int, outcomes [2]outcome) {
	units, cluster := outcomes[0], outcomes[1]
	row := func(name string, a, b any) { fmt.Fprintf(w, "%-36s %8v %8v\n", name, a, b) }
	fmt.Fprint(w, "\n", legend)
	buyers := fmt.Sprint(rate*len(schedule), " buyers")
	row(fmt.Sprintf("\n%-36s", buyers), "units", "cluster") // padded here, so the newline doesn't count as a column
	row("failed creations", units.failed.creations, cluster.failed.creations)
	row("failed queries", units.failed.queries, cluster.failed.queries)
	row("failed payments", units.failed.payments, cluster.failed.payments)
	row("failed transfers", units.failed.transfers, cluster.failed.transfers)
	row("duplicate orders", units.duplicates, cluster.duplicates)
	row("double payments", units.doublePayments, cluster.doublePayments)
	row("audits that saw a wrong sum", units.failed.wrongSums, cluster.failed.wrongSums)
	row(fmt.Sprint("total money, initially ", accountCount*openingBalance), units.cents, cluster.cents)
	shared := linesOfCode("service.go")
	row(fmt.Sprintf("lines of code, plus %d shared", shared), linesOfCode("units*.go"), linesOfCode("cluster.go"))

	const width = 10 // a bar's width when every call in that second fails
	bar := func(failed int) string {
		n := min((failed*width+rate-1)/rate, width) // rounded up, so that a single failure shows
		return strings.Repeat("█", n) + strings.Repeat("·", width-n)
	}
	fmt.Fprintln(w, chartLegend)
	fmt.Fprintf(w, "\n     failed creations        failed queries\n  s  units      cluster      units      cluster\n")
	for second, p := range schedule {
		inUnits, inCluster := units.seconds[second], cluster.seconds[second]
		if p == calm {
			p = ""
		}
		line := fmt.Sprintf("%3d  %s %s   %s %s  %s",
			second, bar(inUnits.creations), bar(inCluster.creations), bar(inUnits.queries), bar(inCluster.queries), p)
		fmt.Fprintln(w, strings.TrimRight(line, " "))
	}
	fmt.Fprint(w, lesson)

	// Warn if any creations failed during the initial calm seconds.
	for second := 0; schedule[second] == calm; second++ {
		if units.seconds[second].creations+cluster.seconds[second].creations > 0 {
			fmt.Fprintln(w,
				"\nCalls failed before the first fault, so this machine is too busy for reliable results. Run "+
					"bin/orders with a lower -rate.")
			return
		}
	}
}
