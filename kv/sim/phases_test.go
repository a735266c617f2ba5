// Tests that liveness is waived only in the state that the fault model describes.

package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// The test sets what the simulator knows of the stores. At most one of them is started, so the
// region never serves.
func TestLivenessIsWaivedOnlyIfAllVotersWithTheKeysAreDown(t *testing.T) {
	for _, test := range []struct {
		name      string
		copies    []uint64 // the stores that have the keys; store 1 is to stay down
		learner   bool     // the peer on store 4 is a learner
		applied   bool     // the region has applied an entry
		restarted bool     // store 1 runs nevertheless
		waived    bool
	}{
		{name: "only the voter that is down has the keys", copies: []uint64{1}, waived: true},
		{name: "a learner has them too", copies: []uint64{1, 4}, learner: true, waived: true},
		{name: "another voter has them too", copies: []uint64{1, 4}},
		{name: "no store has them"},
		{name: "the region has had a leader", copies: []uint64{1}, applied: true},
		{name: "the voter with the keys has restarted", restarted: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(1, Options{Stores: 4, Regions: 1, NoFaults: true})
			h := c.model.Live[0]
			c.process(1).keptDown = true
			for _, id := range test.copies {
				c.process(id).replica(h.ID).exists = true // its zero range has all keys
			}
			if test.learner {
				conf := &h.Last().Conf
				conf.Voters, conf.Learners = conf.Voters[:3], conf.Voters[3:]
			}
			if test.applied {
				first := h.Last().Entry
				require.Nil(t, c.model.Apply(h, &raft.Entry{Index: first.Index + 1, Term: first.Term + 1}))
			}
			if test.restarted {
				c.process(1).start()
			}

			res := c.catch(c.checkLiveness)
			if test.waived {
				assert.NoError(t, res.Err)
			} else {
				assert.Equal(t, "liveness", brokenInvariant(res), "the run ended with: %v", res.Err)
			}
		})
	}
}
