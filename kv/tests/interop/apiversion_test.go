// Clients that use other versions of TiKV's API: V1TTL works, and V2 fails with an error.

package interop_test

import (
	"context"
	"testing"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/rawkv"
)

// In TiKV, TTLs are a cluster-wide mode, and clients must declare that they use them. Here any key
// may have a TTL, so both kinds of client see the same data.
func TestClientWithTTLs(t *testing.T) {
	server := start(t, "pebble")
	plain := connect(t, server.SchedulerAddr())
	client, err := rawkv.NewClientWithOpts(t.Context(), []string{server.SchedulerAddr()},
		rawkv.WithAPIVersion(kvrpcpb.APIVersion_V1TTL))
	check(t, err)
	defer client.Close()

	check(t, client.BatchPutWithTTL(t.Context(), keysOf("a", "b"), keysOf("1", "2"), []uint64{1000, 0}))
	check(t, plain.Put(t.Context(), []byte("c"), []byte("3")))
	wantKeys(t, plain, "a", "b", "c")
	wantKeys(t, client, "a", "b", "c")
	ttl, err := plain.GetKeyTTL(t.Context(), []byte("a"))
	check(t, err)
	require.NotNil(t, ttl)
	assert.NotZero(t, *ttl)
	assert.LessOrEqual(t, *ttl, uint64(1000))
}

// API V2 prefixes each key with a keyspace id, so the client first asks the scheduler for its
// keyspace. TinyKV has no keyspaces, so the client must fail before the timeout.
func TestClientWithAPIV2IsRefusedAtOnce(t *testing.T) {
	server := start(t, "pebble")
	ctx, cancel := context.WithTimeout(t.Context(), prompt)
	defer cancel()
	client, err := rawkv.NewClientWithOpts(ctx, []string{server.SchedulerAddr()},
		rawkv.WithAPIVersion(kvrpcpb.APIVersion_V2), rawkv.WithKeyspace("tenant"))
	if err == nil {
		client.Close()
		t.Fatal("a client of version 2 was made; its keys would be mixed with other clients' keys")
	}
	assert.NoError(t, ctx.Err())
}
