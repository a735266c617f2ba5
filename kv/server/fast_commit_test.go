package server

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/proto/kvrpcpb"
)

// A fast commit (an async or one-phase commit) of key "m" in region 0 takes one second of virtual
// time. A scan must wait for the commit only if its range contains "m".
func TestScanWaitsOnlyForFastCommitsInItsRange(t *testing.T) {
	for name, test := range map[string]struct {
		region     uint64
		start, end string
		reverse    bool
		waits      bool
	}{
		"all keys":               {waits: true},
		"from the key on":        {start: "m", waits: true},
		"around the key":         {start: "a", end: "z", waits: true},
		"around it, downwards":   {start: "z", end: "a", reverse: true, waits: true},
		"down to the key":        {end: "m", reverse: true, waits: true},
		"up to the key":          {start: "a", end: "m"},
		"above the key":          {start: "m\x00"},
		"down from the key":      {start: "m", reverse: true},
		"all of another region":  {region: 2},
		"above the key, reverse": {end: "n", reverse: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				storage, _ := newEngineStorage(t)
				s := New(storage, Options{})
				withdraw := s.fastCommits.Announce(0, [][]byte{[]byte("m")})
				time.AfterFunc(time.Second, withdraw)
				begun := time.Now()
				_, err := s.KvScan(context.Background(), &kvrpcpb.ScanRequest{
					Context:  &kvrpcpb.Context{RegionId: test.region},
					StartKey: []byte(test.start),
					EndKey:   []byte(test.end),
					Reverse:  test.reverse,
					Version:  10,
					Limit:    1,
				})
				require.NoError(t, err)
				assert.Equal(t, test.waits, time.Since(begun) > 0, "the scan waits for the commit of m")
			})
		})
	}
}
