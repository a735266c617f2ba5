package rafttest_test

import (
	"testing"

	"tinykv/raft/rafttest"
)

// BenchmarkSimulator measures how many events the simulator processes per second on one core. At
// half a million events per second, ten thousand seeds take minutes.
//
//	go test ./raft/rafttest -run '^$' -bench Simulator -cpu 1
func BenchmarkSimulator(b *testing.B) {
	for _, scenario := range []struct {
		name string
		opts rafttest.Options
	}{
		{"three", rafttest.Options{}},
		{"five", rafttest.Options{Nodes: 5}},
		{"changing", rafttest.Options{Extra: 3}},
	} {
		b.Run(scenario.name, func(b *testing.B) {
			b.ReportAllocs()
			events := 0
			for i := 0; i < b.N; i++ {
				seed := uint64(i + 1)
				res := rafttest.Run(seed, scenario.opts)
				if res.Err != nil {
					b.Fatal(res.Err)
				}
				events += res.Events
			}
			b.ReportMetric(float64(events)/b.Elapsed().Seconds(), "events/s")
		})
	}
}
