package tso_test

import (
	"testing"

	"tinykv/scheduler/tso"
)

// BenchmarkOracle measures requests with a disk that responds immediately and a clock that advances
// every 1000 requests.
func BenchmarkOracle(b *testing.B) {
	const count = 10 // timestamps per request
	o := tso.New(0, tso.Options{})
	now := int64(1_700_000_000_000)
	b.ReportAllocs()
	for i := range uint64(b.N) {
		if i%1000 == 0 {
			now++
		}
		for _, e := range o.Request(now, i, count) {
			if _, ok := e.(tso.Persist); ok {
				o.Persisted(now)
			}
		}
	}
}
