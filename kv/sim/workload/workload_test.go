package workload

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/client"
	"tinykv/kv/sim/isolation"
)

// Each case gives a sequence of calls on one key, the error the client returned for each, and
// whether Check must accept the sequence. The value "" means that the key has no value.
func TestCheckTakesClientsAtTheirWord(t *testing.T) {
	type call struct {
		op  operation
		err error
	}
	put := func(value string, err error) call { return call{operation{writes: true, written: value}, err} }
	get := func(value string) call { return call{op: operation{reads: true, read: value}} }
	swap := func(old, value string, err error) call {
		return call{operation{reads: true, read: old, writes: true, written: value}, err}
	}
	unknown := client.ErrUndetermined
	refused := errors.New("refused")
	for name, c := range map[string]struct {
		calls []call
		legal bool
	}{
		"a read sees the last put":          {[]call{put("1", nil), put("2", nil), get("2")}, true},
		"a stale read":                      {[]call{put("1", nil), put("2", nil), get("1")}, false},
		"a lost put":                        {[]call{put("1", nil), get("")}, false},
		"a refused put takes effect":        {[]call{put("1", refused), get("1")}, false},
		"an unknown put takes effect late":  {[]call{put("1", unknown), put("2", nil), get("2"), get("1")}, true},
		"an unknown put takes effect twice": {[]call{put("1", unknown), get("1"), put("2", nil), get("1")}, false},
		"an unknown delete takes effect":    {[]call{put("1", nil), put("", unknown), get("")}, true},
		"a swap ignores its condition":      {[]call{put("1", nil), swap("", "2", nil)}, false},
		"so does an unknown swap":           {[]call{put("1", nil), swap("", "2", unknown), get("2")}, false},
	} {
		recorder := Client{History: &History{}}
		for _, call := range c.calls {
			_ = recorder.record(recorder.next(), call.err, call.op)
		}
		err := recorder.Check(t.TempDir())
		assert.Equal(t, c.legal, err == nil, "%s: %v", name, err)
	}
}

// The first transaction appends to a and b, and its outcome is unknown. The second reads both keys
// and sees only the append to a.
func TestCheckFindsHalfATransaction(t *testing.T) {
	h := History{transactions: []isolation.Transaction{
		{Begin: 1, Ops: []isolation.Op{
			{Kind: isolation.Append, Key: "a", Values: []int{1}},
			{Kind: isolation.Append, Key: "b", Values: []int{2}},
		}},
		{Begin: 2, End: 3, Outcome: isolation.Committed, Ops: []isolation.Op{{Key: "a", Values: []int{1}}, {Key: "b"}}},
	}}
	assert.Error(t, h.Check(t.TempDir()))
}
