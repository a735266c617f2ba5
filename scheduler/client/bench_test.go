package client_test

import (
	"fmt"
	"testing"
)

// BenchmarkTimestamp measures timestamps per second. Callers share requests, so extra callers add
// few round trips.
func BenchmarkTimestamp(b *testing.B) {
	for _, callers := range []int{1, 16, 256} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			n := newNetwork()
			n.scheduler(b, addr, newMember())
			c := n.client(b, addr)
			b.SetParallelism(callers) // RunParallel starts callers*GOMAXPROCS goroutines
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if _, err := c.Timestamp(b.Context()); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
