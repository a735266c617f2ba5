// Tests that liveness excuses a region only in the state that the fault model describes.

package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/raft"
)

func TestRegionIsExcusedOnlyIfAllVotersWithItsKeysAreDown(t *testing.T) {
	for _, test := range []struct {
		name    string
		copies  []uint64 // the stores that have the keys; store 1 stays down
		learner bool     // the peer on store 3 is a learner
		applied bool     // the region has applied an entry
		excused bool
	}{
		{name: "only the voter that is down has the keys", copies: []uint64{1}, excused: true},
		{name: "a learner that runs has them too", copies: []uint64{1, 3}, learner: true, excused: true},
		{name: "a voter that runs has them too", copies: []uint64{1, 3}},
		{name: "no store has them"},
		{name: "the region has had a leader", copies: []uint64{1}, applied: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(1, Options{Stores: 3, Regions: 1})
			c.process(1).keptDown = true
			h := c.model.Live[0]
			for _, id := range test.copies {
				c.process(id).replica(h.ID).exists = true // its zero range has all keys
			}
			if test.learner {
				conf := &h.Last().Conf
				conf.Voters, conf.Learners = conf.Voters[:2], conf.Voters[2:]
			}
			if test.applied {
				first := h.Last().Entry
				assert.Nil(t, c.model.Apply(h, &raft.Entry{Index: first.Index + 1, Term: first.Term + 1}))
			}
			assert.Equal(t, test.excused, c.onlyCopiesAreDown(h))
		})
	}
}
