// Package stage1a_test grades exercise 1a, the badger-based engine, through its exported functions.
//
// The tests in this file come from kv/engine/enginetest, the suite that every engine must pass. The
// other files use that suite's harness to test badger-specific behaviour. A failure cites the rule
// from the handout and shows the most recent calls.
package stage1a_test

import (
	"testing"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
	"tinykv/kv/engine/enginetest"
)

// WaitTimeout is shorter than the grader's time limit, so if Close blocks, the suite fails the test
// first, with a more helpful message than the grader's timeout.
var suite = enginetest.Suite{Stage: "1a", Open: openBadger, WaitTimeout: 8 * time.Second}

func openBadger(_ testing.TB, dir string) (engine.Engine, error) {
	return badger.Open(dir, badger.Options{NoCompaction: true})
}

func TestSnapshotClosesOnce(t *testing.T) { suite.TestSnapshotClosesOnce(t) }

func TestPutThenGet(t *testing.T) { suite.TestPutThenGet(t) }

func TestNewIteratorIsOnNoPair(t *testing.T) { suite.TestNewIteratorIsOnNoPair(t) }

func TestSeekForward(t *testing.T) { suite.TestSeekForward(t) }

func TestForwardIteration(t *testing.T) { suite.TestForwardIteration(t) }

func TestSeekPosition(t *testing.T) { suite.TestSeekPosition(t) }

func TestReverseIteration(t *testing.T) { suite.TestReverseIteration(t) }

func TestDeleteRangeIsHalfOpen(t *testing.T) { suite.TestDeleteRangeIsHalfOpen(t) }

func TestEmptyValueIsNotMissing(t *testing.T) { suite.TestEmptyValueIsNotMissing(t) }

func TestColumnFamiliesAreIndependent(t *testing.T) { suite.TestColumnFamiliesAreIndependent(t) }

func TestKeysAreArbitraryBytes(t *testing.T) { suite.TestKeysAreArbitraryBytes(t) }

func TestEngineCopiesBytes(t *testing.T) { suite.TestEngineCopiesBytes(t) }

func TestInvalidBatchErrors(t *testing.T) { suite.TestInvalidBatchErrors(t) }

func TestBatchAppliesInOrder(t *testing.T) { suite.TestBatchAppliesInOrder(t) }

func TestBatchCanBeWrittenAgain(t *testing.T) { suite.TestBatchCanBeWrittenAgain(t) }

func TestDeleteRangeSeesItsOwnBatch(t *testing.T) { suite.TestDeleteRangeSeesItsOwnBatch(t) }

func TestDeleteRangeInANewStore(t *testing.T) { suite.TestDeleteRangeInANewStore(t) }

func TestRejectedBatchChangesNothing(t *testing.T) { suite.TestRejectedBatchChangesNothing(t) }

func TestReadersSeeWholeBatches(t *testing.T) { suite.TestReadersSeeWholeBatches(t) }

func TestReopenKeepsData(t *testing.T) { suite.TestReopenKeepsData(t) }

func TestSnapshotNeverChanges(t *testing.T) { suite.TestSnapshotNeverChanges(t) }

func TestOldSnapshotAfterManyWrites(t *testing.T) { suite.TestOldSnapshotAfterManyWrites(t) }

func TestSnapshotIsSharedByGoroutines(t *testing.T) { suite.TestSnapshotIsSharedByGoroutines(t) }

func TestCloseSnapshotDuringReads(t *testing.T) { suite.TestCloseSnapshotDuringReads(t) }

func TestReadsDoNotLeakMemory(t *testing.T) { suite.TestReadsDoNotLeakMemory(t) }

func TestUseAfterCloseIsErrClosed(t *testing.T) { suite.TestUseAfterCloseIsErrClosed(t) }

func TestCloseWaitsForOpenSnapshots(t *testing.T) { suite.TestCloseWaitsForOpenSnapshots(t) }

func TestSnapshotClosesItsIterators(t *testing.T) { suite.TestSnapshotClosesItsIterators(t) }

func TestIteratorYieldsItsRange(t *testing.T) { suite.TestIteratorYieldsItsRange(t) }

func TestIteratorStaysInItsColumnFamily(t *testing.T) { suite.TestIteratorStaysInItsColumnFamily(t) }

func TestSeekThenWalk(t *testing.T) { suite.TestSeekThenWalk(t) }

func TestIteratorChangesDirection(t *testing.T) { suite.TestIteratorChangesDirection(t) }

func TestIteratorAtRangeEnds(t *testing.T) { suite.TestIteratorAtRangeEnds(t) }

func TestIteratorsAreIndependent(t *testing.T) { suite.TestIteratorsAreIndependent(t) }

func TestGeneratedHistories(t *testing.T) { suite.TestGeneratedHistories(t) }
