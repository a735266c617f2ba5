package node

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
)

// One follower recovers while another fails, so the count stays the same.
func TestAnotherPendingOrDownPeerIsNews(t *testing.T) {
	last := regionHeartbeat{pending: []uint64{2}, down: []uint64{2}}
	assert.True(t, last.describes(&replica.View{Pending: []uint64{2}, Down: []uint64{2}}), "the same peers")
	assert.False(t, last.describes(&replica.View{Pending: []uint64{3}, Down: []uint64{2}}), "another pending peer")
	assert.False(t, last.describes(&replica.View{Pending: []uint64{2}, Down: []uint64{3}}), "another down peer")
}
