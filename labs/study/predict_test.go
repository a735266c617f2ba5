// Tests of requests for real processes, and of switches. Fake figures stand in for the processes.

package study

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/node/tuning"
	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// realLab returns a lab for real processes in which every optimization triples every figure.
func realLab(name string, s request.Setting) *lab {
	l := newLab(request.Request{Names: strings.Fields(name), Setting: s, Real: true})
	l.mode.Experiments = RealExperiments()
	l.mode.Measure = OneByOne(func(_ context.Context, _ *request.Request, v Variant) (Run, error) {
		value := either(v.On, 300.0, 100.0)
		return Run{Figures: Figures{Throughput: value, P50: value, Messages: value}}, nil
	})
	return l
}

func served(t *testing.T, l *lab) string {
	var out strings.Builder
	require.NoError(t, l.serve(t.Context(), &out))
	checkFitsTerminal(t, out.String())
	return out.String()
}

var oneSlowClient = request.Setting{Network: 40 * time.Millisecond, Clients: 1}

func TestRealResultStandsBesideThePrediction(t *testing.T) {
	assert.Regexp(t, `(?s)^leases: real processes; .* simulated +real\n.*p50 ms +0.50 +3.00 `,
		served(t, realLab("leases", oneSlowClient)))
}

func TestRealLadderStandsBesideThePrediction(t *testing.T) {
	skipUnlessAsked(t)
	out := served(t, realLab("ladder", oneSlowClient))
	assert.Regexp(t, `\+ leases +100 +\S+ +100 +40.0 `, out)
}

func TestRealProcessesGetOnlyTheUsersDelays(t *testing.T) {
	for _, e := range RealExperiments() {
		_, on := e.Variants(oneSlowClient)
		assert.Equal(t, oneSlowClient.Network, on.RoundTrip, e.Name)
		assert.Zero(t, on.Sync, e.Name)
		assert.Regexp(t, `network 40ms injected; medians`, realLab("", oneSlowClient).setting(&e))
	}
}

func TestRealProcessesRefuseWhatTheyCannotRun(t *testing.T) {
	for want, l := range map[string]*lab{
		"only the simulator can inject": realLab("pre-vote", request.Setting{}),
		"no switch for local-read":      realLab("local-read", request.Setting{}),
		"no switch for pre-vote":        realLab("leases", request.Setting{Without: []string{"PreVote"}}),
		"only in the simulator":         realLab("geo", request.Setting{}),
		"exceed the election timeout":   realLab("batching", request.Setting{Disk: 20 * time.Millisecond}),
	} {
		assert.ErrorContains(t, l.serve(t.Context(), io.Discard), want)
	}
}

func TestEachSwitchOfAStoreBecomesItsFlag(t *testing.T) {
	check := func(flag string, table tuning.Switches, on bool) {
		for _, name := range table.Names() {
			if among(name, RealOnly...) != nil {
				continue
			}
			w := workload(sim.OpPut, 1, rack)
			turn(&w, true, "hibernation")
			turn(&w, on, name)
			assert.Equal(t, []string{flag + name}, ServeFlags(&w))
		}
	}
	check("--with=", tuning.Extras, true)
	check("--without=", tuning.Defaults, false)
}

func TestIncompleteOptimizationGetsTheMissingStep(t *testing.T) {
	switches["idle"] = func(*sim.Workload, bool) {}
	switches["unused"] = func(w *sim.Workload, on bool) { w.Raft.LinearBacktrack = on }
	switches["simulated"] = switches["unused"]
	for _, name := range []string{"idle", "unused", "simulated"} {
		defer delete(switches, name)
	}
	for name, want := range map[string]string{
		"":          `no switch "missing": add it to Extras in ` + tuningFile,
		"missing":   `no switch "missing": add it to Extras in ` + tuningFile,
		"idle":      "has no effect on a workload",
		"unused":    "has no experiment",
		"simulated": "would be the same cluster: omit --real, or declare the switch in " + tuningFile,
		"event":     "need a switch instead of Off",
	} {
		l := realLab(name, request.Setting{})
		l.mode.Experiments = []Experiment{
			{Name: "missing"}, {Name: "idle"}, {Name: "simulated"}, {Name: "event", Off: regions(2)},
		}
		assert.ErrorContains(t, l.serve(t.Context(), io.Discard), want)
	}
	assert.FileExists(t, "../../"+tuningFile)
	assert.FileExists(t, "../../"+switchesFile)
}

func TestSwitchWithoutEffectIsReported(t *testing.T) {
	l := invented([]float64{7}, []float64{7})
	l.Names = []string{"leases"}
	var messages strings.Builder
	l.progress = &messages
	require.NoError(t, l.serve(t.Context(), io.Discard))
	assert.Contains(t, messages.String(), "leases: all figures are identical")
}
