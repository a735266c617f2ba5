// A cluster's API, raw or transactional, is chosen once, when the cluster is created.

package server_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

func TestClusterKeepsItsAPI(t *testing.T) {
	member := newMember()
	// The first start creates a raw cluster. The second doesn't specify an API and finds the raw
	// one.
	for _, api := range []cluster.API{cluster.RawAPI, ""} {
		r := runWith(t, server.Options{Member: member, API: api})
		res, err := r.LoadGlobalConfig(t.Context(), &pdpb.LoadGlobalConfigRequest{Names: []string{"api", "other"}})
		require.NoError(t, err)
		assert.Equal(t, "raw", string(res.GetItems()[0].GetPayload()))
		assert.Equal(t, pdpb.ErrorType_GLOBAL_CONFIG_NOT_FOUND, res.GetItems()[1].GetError().GetType())
		r.server.Close(t.Context())
	}

	// Starting with the other API fails.
	_, err := server.New(t.Context(), server.Options{Member: member, API: cluster.TxnAPI})
	assert.ErrorContains(t, err, "the cluster uses the raw API")
}
