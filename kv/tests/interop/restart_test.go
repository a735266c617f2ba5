// A client whose server restarts: it connects to the new process automatically, and no acknowledged
// write is lost.

package interop_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/rawkv"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// recovery is how long the tests wait for a client or a cluster to recover from a fault, such as a
// restart. The client backs off for up to 20 seconds.
const recovery = 30 * time.Second

func TestClientSurvivesRestart(t *testing.T) {
	for _, engine := range engines {
		t.Run(engine, func(t *testing.T) {
			t.Parallel() // it mostly waits
			t.Run("stopped", func(t *testing.T) {
				restart(t, engine, func(server *launcher.Cluster) {
					check(t, server.Stop(t.Context(), 1))
				})
			})
			t.Run("killed", func(t *testing.T) {
				restart(t, engine, func(server *launcher.Cluster) {
					check(t, server.Kill(1))
				})
			})
		})
	}
}

// restart calls end to terminate a standalone store while a client is writing, and then restarts
// the store. The same client must then see all acknowledged writes and a key's time to live. The
// cluster keeps its id.
func restart(t *testing.T, engine string, end func(*launcher.Cluster)) {
	server := start(t, engine)
	client := connect(t, server.SchedulerAddr())
	clusterID := client.ClusterID()

	put(t, client, "before")
	check(t, client.PutWithTTL(t.Context(), []byte("mortal"), []byte("v"), 1000))
	acknowledged := writeUntil(t, client, func() { end(server) })

	check(t, server.Restart(t.Context(), 1))
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	value, err := client.Get(ctx, []byte("before"))
	check(t, err)
	assert.Equal(t, "value of before", string(value))
	for i := range acknowledged {
		key := numbered(i)
		value, err := client.Get(ctx, key)
		check(t, err)
		assert.Equal(t, string(key), string(value), "write %d of %d was acknowledged before the end", i, acknowledged)
	}
	ttl, err := client.GetKeyTTL(ctx, []byte("mortal"))
	check(t, err)
	require.NotNil(t, ttl)
	assert.NotZero(t, *ttl)
	assert.LessOrEqual(t, *ttl, uint64(1000))
	put(t, client, "after")
	assert.Equal(t, clusterID, connect(t, server.SchedulerAddr()).ClusterID())
}

// writeUntil writes numbered keys, terminates the server while doing so, and returns the number of
// acknowledged writes.
func writeUntil(t *testing.T, client *rawkv.Client, end func()) int {
	t.Helper()
	const enough = 200
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	acknowledged := 0
	warm := make(chan struct{}) // closed once enough writes have been acknowledged
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for ctx.Err() == nil {
			key := numbered(acknowledged)
			if err := client.Put(ctx, key, key); err != nil {
				return
			}
			if acknowledged == enough {
				close(warm)
			}
			acknowledged++
		}
	}()
	select {
	case <-warm:
	case <-time.After(recovery):
		t.Errorf("%d writes took more than %v", enough, recovery)
	}
	end()
	cancel()
	<-stopped
	return acknowledged
}

func numbered(i int) []byte { return fmt.Appendf(nil, "write-%06d", i) }
