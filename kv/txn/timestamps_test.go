package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCommitWait(t *testing.T) {
	const (
		ms    = 1 << 18 // the difference between timestamps one millisecond apart
		start = 1000 * ms
	)
	for name, test := range map[string]struct {
		req       PrewriteRequest // without its StartTS
		allocated uint64          // the last timestamp the store received from the scheduler
		ts        uint64
		age       time.Duration
		micros    time.Duration
	}{
		"two phases":                  {},
		"just above the start":        {ts: start + 1},
		"just above the last lock":    {req: PrewriteRequest{ForUpdateTS: start + ms}, ts: start + ms + 1},
		"at the client's minimum":     {req: PrewriteRequest{MinCommitTS: start + ms}, ts: start + ms},
		"above the client's minimum":  {req: PrewriteRequest{MinCommitTS: start + 1}, ts: start + 2, micros: 2100},
		"known to the store":          {allocated: start + 5*ms, ts: start + 5*ms + 1},
		"a millisecond above that":    {allocated: start + 5*ms, ts: start + 6*ms, micros: 3200},
		"9 ms ahead":                  {ts: start + 9*ms, micros: 12000},
		"the request has waited":      {ts: start + 9*ms, age: 10 * time.Millisecond, micros: 2000},
		"it has waited long enough":   {ts: start + 9*ms, age: time.Second},
		"repeated, without scheduler": {ts: MaxTimestamp, micros: 13100},
	} {
		var store Timestamps
		store.allocated.Store(test.allocated)
		test.req.StartTS = start
		for _, result := range []Prewritten{{MinCommitTS: test.ts}, {OnePCCommitTS: test.ts}} {
			assert.Equal(t, test.micros*time.Microsecond, store.CommitWait(&test.req, result, test.age), name)
		}
	}
}
