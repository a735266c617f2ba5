// A test that every query in the Grafana dashboard doc/operations/grafana.json uses metrics and
// labels that a running cluster actually exports.

package node

import (
	"encoding/json"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	scheduler "tinykv/scheduler/node"
)

var (
	// selector matches a metric in a query, such as a_total{type="get"}. Group 1 is the name, and
	// group 2 holds the label matchers, if any. A name followed by a parenthesis is a function and
	// doesn't match.
	selector = regexp.MustCompile(`\b([a-z]+_\w+)(\{.*?\}|[^\w(]|$)`)
	// labelMatcher matches type="get" or type=~"get|put". The groups are the label and the value.
	labelMatcher = regexp.MustCompile(`(\w+)=~?"(.*?)"`)
	// legendLabel matches {{type}} in a panel's legend. The group is the label.
	legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)
)

// clusterMetrics returns the /metrics lines from a scheduler and three stores that have served a
// write.
func clusterMetrics(t *testing.T) []string {
	lis, err := net.Listen("tcp", anyPort)
	require.NoError(t, err)
	addr := lis.Addr().String()
	s, err := scheduler.Start(step(t), scheduler.Config{
		Listener:            lis,
		DataDir:             t.TempDir(),
		AdvertiseClientURLs: []url.URL{{Scheme: "http", Host: addr}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(step(t)) })
	nodes := startStores(t, addr, 3)
	put(t, connect(t, addr), "k", "v")
	text := get(t, &Node{statusAddr: addr}, "/metrics") // the scheduler's page; get needs only an address
	for _, n := range nodes {
		text += get(t, n, "/metrics")
	}
	return strings.Split(text, "\n")
}

func TestDashboardShowsMetricsThatExist(t *testing.T) {
	var dashboard struct {
		Panels []struct {
			Title, Type string
			Targets     []struct{ Expr, LegendFormat string }
		}
	}
	text, err := os.ReadFile("../../doc/operations/grafana.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &dashboard))
	require.NotEmpty(t, dashboard.Panels)
	all := clusterMetrics(t)
	for _, panel := range dashboard.Panels {
		// A row is a heading and has no queries. Every other panel must have at least one.
		assert.Equal(t, panel.Type == "row", len(panel.Targets) == 0, panel.Title)
		for _, query := range panel.Targets {
			metrics := selector.FindAllStringSubmatch(query.Expr, -1)
			assert.NotEmpty(t, metrics, panel.Title)
			for _, metric := range metrics {
				name, matchers := metric[1], metric[2]
				series := seriesOf(all, name, matchers, query.LegendFormat)
				assert.NotEmpty(t, series, "%s: no process has %s with the labels of %q",
					panel.Title, metric[0], query.LegendFormat)
			}
		}
	}
}

// seriesOf returns a metric's lines that satisfy the label matchers and have the labels shown in
// the legend.
func seriesOf(lines []string, metric, matchers, legend string) []string {
	// A line looks like `a_total{type="get"} 3`, or like `a_total 3` without labels.
	series := matching(lines, "^"+metric+"[{ ]")
	for _, matcher := range labelMatcher.FindAllStringSubmatch(matchers, -1) {
		label, value := matcher[1], matcher[2]
		series = matching(series, `\b`+label+`="(`+value+`)"`)
	}
	for _, shown := range legendLabel.FindAllStringSubmatch(legend, -1) {
		if label := shown[1]; label != "instance" { // Prometheus adds that label
			series = matching(series, `\b`+label+`="`)
		}
	}
	return series
}

// matching returns the lines that match a regular expression.
func matching(lines []string, pattern string) []string {
	wanted := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !wanted.MatchString(line) })
}
