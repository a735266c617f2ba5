// A test that Config.Compression reduces the traffic between stores.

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

// traffic is the number of bytes sent between stores in each phase of measureTraffic.
type traffic struct{ idle, puts, snapshot int }

// measureTraffic runs a three-store cluster through three phases. First the cluster is idle. Then a
// client puts JSON values, which compress well, while one store is down. Finally that store comes
// back. It needs a snapshot because the others keep only 16 log entries.
func measureTraffic(t *testing.T, compression string) (sent traffic) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{Compression: compression, LogEntries: 16}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		// during returns the number of bytes sent between stores while f runs.
		during := func(f func()) int {
			const stores = "10.0.1." // the prefix of their addresses
			before := c.network.bytesBetween(stores)
			f()
			return c.network.bytesBetween(stores) - before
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

		time.Sleep(45 * time.Second) // until shortly before the store's minute of downtime ends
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
