// Tests of garbage collection. Package scripttest explains the script notation.

package txn_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
)

func TestGarbageCollection(t *testing.T) {
	// Key a is set to a long value at 15, set to 2 at 25, deleted at 35, and set to 4 at 45. It
	// also has rollback records at 17 and 27.
	const history = `
			prewrite 10 a=long    -> ok
			commit 10 15 a        -> ok
			rollback 17 a         -> ok
			prewrite 20 a=2       -> ok
			commit 20 25 a        -> ok
			rollback 27 a         -> ok
			prewrite 30 -a        -> ok
			commit 30 35 a        -> ok
			prewrite 40 a=4       -> ok
			commit 40 45 a        -> ok
`
	run(t, map[string]string{
		"the version at the safe point stays": history + `
			gc 30                 -> ok
			records a             -> 45:put@40 35:delete@30 25:put@20
			get 30 a              -> 2
			long-values           -> 0`,
		"a delete at the safe point goes with all before it": history + `
			gc 35                 -> ok
			records a             -> 45:put@40
			get 35 a              -> none`,
		"newer versions stay": history + `
			gc 14                 -> ok
			records a             -> 45:put@40 35:delete@30 27:rollback@27 25:put@20 17:rollback@17 15:put@10`,
	})
}

// Collecting a key with many versions takes several batches. Reads between batches return the same
// results as before.
func TestGarbageCollectionInBatches(t *testing.T) {
	s := scripttest.New(t)
	s.Quick = true
	const versions, safePoint = 3000, 1 << 20
	for i := range versions {
		op := "hot=" + fmt.Sprint(i)
		if i == versions-1 {
			op = "-hot" // the newest version is a delete, so all versions are garbage
		}
		startTS, commitTS := 10*i+10, 10*i+15
		s.Do(fmt.Sprintf("prewrite %d %s", startTS, op))
		require.Equal(t, "ok", s.Do(fmt.Sprintf("commit %d %d hot", startTS, commitTS)))
	}

	batches := 0
	more := true
	for more {
		batches++
		snap, err := s.Engine.Snapshot()
		require.NoError(t, err)
		var batch *engine.Batch
		batch, more, err = txn.CollectGarbage(snap, [][]byte{[]byte("hot")}, safePoint)
		require.NoError(t, err)
		require.NoError(t, snap.Close())
		require.NoError(t, s.Engine.Write(batch, engine.Buffered))
		require.Equal(t, "none", s.Do(fmt.Sprintf("get %d hot", safePoint)))
	}
	assert.Equal(t, 3, batches) // a batch removes about 1024 records
	assert.Empty(t, s.Do("records hot"))
}

// A maximum-size key has 999 versions. That is fewer than a batch may remove, so only the byte
// limit keeps the batch small.
func TestGarbageOfALongKeyFitsIntoALogEntry(t *testing.T) {
	s := scripttest.New(t)
	key := bytes.Repeat([]byte("k"), txn.MaxKeySize)
	var versions engine.Batch
	for ts := uint64(10); ts < 10_000; ts += 10 {
		put := mvcc.Write{Kind: mvcc.KindPut, StartTS: ts, ShortValue: []byte("v")}
		mvcc.PutWrite(&versions, mvcc.NewKey(key), ts+5, put)
		require.NoError(t, s.Engine.Write(&versions, engine.Buffered))
		versions.Reset()
	}
	snap, err := s.Engine.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	const safePoint = 1 << 20 // above all versions
	batch, more, err := txn.CollectGarbage(snap, [][]byte{key}, safePoint)
	require.NoError(t, err)
	assert.Less(t, batch.Size(), command.MaxSize)
	assert.True(t, more)
}

// Each of 300 keys has a lock held by transaction 10 and a rollback record at 5, which is garbage
// at safe point 7. FindLocks and FindGarbage return at most 256 keys, so each takes two calls.
func TestWorkOnARangeIsSplit(t *testing.T) {
	s := scripttest.New(t)
	s.Quick = true
	for i := range 300 {
		require.Equal(t, "ok", s.Do(fmt.Sprintf("prewrite 10 key%03d=1", i)))
		require.Equal(t, "ok", s.Do(fmt.Sprintf("rollback 5 key%03d", i)))
	}
	snap, err := s.Engine.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	for name, find := range map[string]func(start []byte) (keys [][]byte, next []byte, err error){
		"locks": func(start []byte) ([][]byte, []byte, error) {
			return txn.FindLocks(snap, start, map[uint64]uint64{10: 0})
		},
		"garbage": func(start []byte) ([][]byte, []byte, error) { return txn.FindGarbage(snap, start, 7) },
	} {
		first, next, err := find(nil)
		require.NoError(t, err)
		rest, end, err := find(next)
		require.NoError(t, err)
		assert.Len(t, first, 256, name)
		assert.Len(t, rest, 44, name)
		assert.Equal(t, "key256", string(next), name)
		assert.Nil(t, end, name)
	}
}
