package request

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParametersRefuseValuesOutOfRange(t *testing.T) {
	invalid := []string{"", "-1", "-1ms", "1h", "65KiB", "101%", "0.01%", "NaN%", "99999999999999999999", "many"}
	for _, p := range Parameters {
		for _, text := range invalid {
			assert.ErrorContains(t, p.Set(new(Setting), text), "use a", "--%s %s", p.Name, text)
		}
	}
}

func TestSweepHasItsValuesInOrderAndOnce(t *testing.T) {
	var w Sweep
	require.NoError(t, w.Set("value=4KiB,16,4096"))
	want := []Setting{{Clients: 2, ValueBytes: 16}, {Clients: 2, ValueBytes: 4096}}
	assert.Equal(t, want, w.Settings(Setting{Clients: 2}))
}

func TestRepeatedFlagIsRefused(t *testing.T) {
	p, _ := parameter("slow-follower")
	var s Setting
	require.NoError(t, p.Set(&s, "50ms"))
	assert.ErrorContains(t, p.Set(&s, "20ms"), "only once")
}

func TestTwoSweepsHaveEachCombination(t *testing.T) {
	var r Request
	require.NoError(t, r.AddSweep("window=1,2"))
	require.NoError(t, r.AddSweep("batch=3,4"))
	want := []Setting{{Window: 1, Batch: 3}, {Window: 2, Batch: 3}, {Window: 1, Batch: 4}, {Window: 2, Batch: 4}}
	assert.Equal(t, want, r.Settings())
	assert.ErrorContains(t, r.AddSweep("rate=1,2"), "at most two sweeps")
}

func TestWrongSweepGetsTheValidChoices(t *testing.T) {
	for text, want := range map[string]string{
		"regions=1,2": "one of network, disk, clients, rate, ",
		"clients":     "from 1 to 1024",
		"clients=4,4": "2 to 12 distinct values",
		"disk=1ms,5":  "disk=5: use a duration with a unit",
	} {
		assert.ErrorContains(t, new(Sweep).Set(text), want)
	}
}

func TestContradictoryFlagsAreRefused(t *testing.T) {
	for want, r := range map[string]Request{
		"either --clients or a sweep":  {Setting: Setting{Clients: 1}, Sweep: Sweep{Name: "clients"}},
		"has three replicas":           {Setting: Setting{Stores: 5}, Real: true},
		"use at least 10ms":            {Sweep: Sweep{Name: "network", Points: []Point{{"9ms", 9e6}}}, Real: true},
		"a millisecond late":           {Setting: Setting{Disk: time.Millisecond}, Real: true},
		"either --rate (an open loop)": {Setting: Setting{Clients: 1}, Sweep: Sweep{Name: "rate"}},
		"either --disk or a sweep":     {Setting: Setting{Disk: 1}, Family: Sweep{Name: "disk"}},
		"needs a delay":                {Setting: Setting{SlowFollowers: 2}},
		"only the simulator can lose":  {Setting: Setting{Lossy: true}, Real: true},
		"need different files":         {SVG: "a", Requests: "a"},
		"either --json or --csv":       {JSON: true, CSV: true},
		"an existing directory":        {HTML: "missing/a.html"},
	} {
		assert.ErrorContains(t, r.Check(), want)
	}
}
