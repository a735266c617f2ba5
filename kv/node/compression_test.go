package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/scheduler/balance"
)

// traffic is the bytes that stores have sent to each other.
type traffic struct{ idle, puts, snapshot int }

// measureTraffic writes values that are JSON, while one store is down, so that it needs a snapshot.
func measureTraffic(t *testing.T, compression string) (sent traffic) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{Compression: compression, LogEntries: 16}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		during := func(f func()) int {
			before := c.network.bytesBetween("10.0.1.")
			f()
			return c.network.bytesBetween("10.0.1.") - before
		}
		sent.idle = during(func() { time.Sleep(10 * time.Second) })
		c.machines[2].takeDown(time.Minute, (*process).terminate)
		time.Sleep(10 * time.Second)
		random := c.newRandom()
		sent.puts = during(func() {
			for i := range 200 {
				var value []byte
				for len(value) < 1000 {
					value = fmt.Appendf(value, `{"item":%d,"quantity":%d,"state":"shipped"},`,
						random.IntN(1e6), random.IntN(10))
				}
				require.NoError(t, kv.Raw().Put(c.ctx, fmt.Append(nil, "order", i), value))
			}
		})
		time.Sleep(45 * time.Second)
		sent.snapshot = during(c.awaitConvergence)
	})
	return sent
}

func TestCompressionShrinksMessagesAndSnapshots(t *testing.T) {
	plain := measureTraffic(t, "none")
	compressed := measureTraffic(t, "gzip")
	t.Logf("bytes without compression %+v, with gzip %+v", plain, compressed)
	assert.Less(t, compressed.puts, plain.puts*2/3)
	assert.Less(t, compressed.snapshot, plain.snapshot/2)
}
