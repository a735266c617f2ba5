package request

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParametersRefuseValuesOutOfRange(t *testing.T) {
	for _, p := range Parameters {
		for _, text := range []string{"", "0", "-1", "0s", "1h", "65KiB", "99999999999999999999", "many"} {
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

func TestWrongSweepGetsTheValidChoices(t *testing.T) {
	for text, want := range map[string]string{
		"regions=1,2": "network, disk, clients, value, writes or stores",
		"clients":     "from 1 to 1024",
		"clients=4,4": "2 to 12 distinct values",
		"disk=1ms,5":  "disk=5: use a duration with a unit",
	} {
		assert.ErrorContains(t, new(Sweep).Set(text), want)
	}
}

func TestContradictoryFlagsAreRefused(t *testing.T) {
	for want, r := range map[string]Request{
		"either --clients or a sweep": {Setting: Setting{Clients: 1}, Sweep: Sweep{Name: "clients"}},
		"has three replicas":          {Setting: Setting{Stores: 5}, Real: true},
		"use at least 10ms":           {Sweep: Sweep{Name: "network", Points: []Point{{"9ms", 9e6}}}, Real: true},
		"a millisecond late":          {Setting: Setting{Disk: time.Millisecond}, Real: true},
		"sweeps have a picture":       {Real: true, SVG: "a.svg"},
		"either --json or --csv":      {JSON: true, CSV: true},
		"an existing directory":       {HTML: "missing/a.html"},
	} {
		assert.ErrorContains(t, r.Check(), want)
	}
}
