// An open risk listed in doc/architecture/fault-model.md: a buggy client rolls back a key at a
// timestamp that the scheduler has not allocated yet.

package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// rollBackInTheFuture leaves a rollback record on a key, five seconds ahead of the scheduler.
func (s *timedStore) rollBackInTheFuture(t *testing.T, key string) {
	const fiveSeconds = 5000 << 18
	res, err := s.KvBatchRollback(t.Context(),
		&kvrpcpb.BatchRollbackRequest{Keys: [][]byte{[]byte(key)}, StartVersion: s.timestamp() + fiveSeconds})
	require.NoError(t, err)
	require.Nil(t, res.GetError())
}

// The transaction locks a row and writes an index entry without a lock or a check, as TiDB does. It
// commits below the rollback record, which says that no older version exists.
func TestRollbackInTheFutureHidesAWriteWithoutALock(t *testing.T) {
	withTimedStore(t, func(t *testing.T, s *timedStore) {
		ctx := t.Context()
		row, index := []byte("row"), []byte("index")
		s.rollBackInTheFuture(t, "index")

		startTS := s.timestamp()
		_, err := s.KvPessimisticLock(ctx, &kvrpcpb.PessimisticLockRequest{
			Mutations:   []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_PessimisticLock, Key: row}},
			PrimaryLock: row, StartVersion: startTS, ForUpdateTs: startTS,
		})
		require.NoError(t, err)
		_, err = s.KvPrewrite(ctx, &kvrpcpb.PrewriteRequest{
			Mutations:   []*kvrpcpb.Mutation{{Key: row, Value: []byte("v")}, {Key: index, Value: []byte("v")}},
			PrimaryLock: row, StartVersion: startTS, ForUpdateTs: startTS,
			PessimisticActions: []kvrpcpb.PrewriteRequest_PessimisticAction{
				kvrpcpb.PrewriteRequest_DO_PESSIMISTIC_CHECK, kvrpcpb.PrewriteRequest_SKIP_PESSIMISTIC_CHECK,
			},
		})
		require.NoError(t, err)
		committed, err := s.KvCommit(ctx,
			&kvrpcpb.CommitRequest{Keys: [][]byte{row, index}, StartVersion: startTS, CommitVersion: s.timestamp()})
		require.NoError(t, err)
		require.Nil(t, committed.GetError())

		<-time.After(6 * time.Second) // the scheduler passes the rollback record
		read := func(key []byte) string {
			got, err := s.KvGet(ctx, &kvrpcpb.GetRequest{Key: key, Version: s.timestamp()})
			require.NoError(t, err)
			return string(got.GetValue())
		}
		assert.Equal(t, "v", read(row))
		assert.Empty(t, read(index), "the risk is gone: remove it from the fault model")
	})
}

func TestRollbackInTheFutureIsAConflictForAnOptimisticWrite(t *testing.T) {
	withTimedStore(t, func(t *testing.T, s *timedStore) {
		s.rollBackInTheFuture(t, "a")
		_, err := s.KvPrewrite(t.Context(), onePhase(s.timestamp(), "a"))
		assert.ErrorAs(t, err, new(*txn.WriteConflictError))
	})
}
