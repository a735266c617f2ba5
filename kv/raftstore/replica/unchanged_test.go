package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A former leader may have applied a write that isn't visible on the new leader yet.
func TestSlowReaderNoticesThatItsPeerNoLongerLeads(t *testing.T) {
	leased := View{Term: 5, LeaseUntil: time.Second}
	assert.True(t, leased.Unchanged(&View{Term: 5, LeaseUntil: 2 * time.Second}), "the lease was renewed")
	assert.False(t, leased.Unchanged(&View{Term: 5}), "the lease is revoked, and the new term is not published yet")
	assert.False(t, leased.Unchanged(&View{Term: 7, LeaseUntil: 9 * time.Second}), "the peer leads again")
}
