package raftlog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/raft"
)

// BenchmarkWrite measures a turn in which N regions each append one 256-byte entry and share a
// single sync.
func BenchmarkWrite(b *testing.B) {
	for _, regions := range []uint64{1, 16, 100} {
		b.Run(fmt.Sprintf("regions=%d/engine", regions), func(b *testing.B) {
			e, err := pebble.Open(b.TempDir(), pebble.Options{ShortLived: true})
			require.NoError(b, err)
			l, err := raftlog.Open(e, raftlog.Options{})
			require.NoError(b, err)
			writeTurns(b, l, regions)
		})
		b.Run(fmt.Sprintf("regions=%d/segments", regions), func(b *testing.B) {
			l, err := segment.Open(b.TempDir(), segment.Options{})
			require.NoError(b, err)
			writeTurns(b, l, regions)
		})
	}
}

func writeTurns(b *testing.B, l raftlog.Log, regions uint64) {
	defer l.Close()
	data := make([]byte, 256)
	var batch raftlog.Batch
	b.ReportAllocs()
	for index := uint64(1); b.Loop(); index++ {
		batch.Reset()
		for id := range regions {
			batch.Append(id+1, []raft.Entry{{Index: index, Term: 1, Data: data}})
		}
		require.NoError(b, l.Write(&batch, engine.Synced))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(regions), "ns/entry")
}
