// Follower reads.

package client_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

// Store 1 is the leader. The client puts a key and reads it ten times.
func TestFollowerReads(t *testing.T) {
	for name, tt := range map[string]struct {
		regionErr         *errorpb.Error // the followers respond with this region error
		err               error          // or with this gRPC error
		leader, followers int            // expected requests to the leader and the followers, including the put
	}{
		"followers serve the reads": {leader: 1, followers: 10},
		"the leader serves what they refuse": {
			regionErr: &errorpb.Error{Message: "behind"},
			leader:    11,
			followers: 10,
		},
		"a failed follower is not asked again": {
			err:       status.Error(codes.Unavailable, "down"),
			leader:    11,
			followers: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				cluster := newTestCluster(t)
				cluster.fail = func(store uint64, _ string, _ *kvrpcpb.Context) (*errorpb.Error, error) {
					if store == 1 {
						cluster.calls["leader"]++
						return nil, nil
					}
					cluster.calls["followers"]++
					return tt.regionErr, tt.err
				}
				kv := cluster.client(t, client.Options{FollowerReads: true}).Raw()
				require.NoError(t, kv.Put(t.Context(), []byte("k"), []byte("v")))
				for range 10 {
					value, _, err := kv.Get(t.Context(), []byte("k"))
					require.NoError(t, err)
					require.Equal(t, "v", string(value))
				}
				assert.Equal(t, tt.leader, cluster.count("leader"))
				assert.Equal(t, tt.followers, cluster.count("followers"))
			})
		})
	}
}
