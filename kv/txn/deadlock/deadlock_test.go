// Tests of clients and detectors connected over gRPC. Transactions are identified by their start
// timestamps.

package deadlock

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/kv/txn/lockwait"
)

// stepTimeout stops a hung test.
const stepTimeout = 3 * time.Minute

// startDetector starts a detector and returns its address.
func startDetector(t *testing.T) (addr string, d *Detector) {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	d = NewDetector()
	d.SetActive(true)
	g := grpc.NewServer()
	d.Register(g)
	go g.Serve(lis)
	t.Cleanup(g.Stop)
	return lis.Addr().String(), d
}

// store returns the client that a store uses to report its waits.
func store(t *testing.T, find func() string) *Client {
	t.Helper()
	c := NewClient(func(context.Context) (string, error) { return find(), nil })
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

// wait reports that transaction startTS is waiting for a key locked by transaction lockedBy. The
// wait lasts until leave is called. result receives the error from Detect.
func wait(t *testing.T, c *Client, startTS uint64, key string, lockedBy uint64) (result <-chan error, leave func()) {
	t.Helper()
	ctx, leave := context.WithTimeout(t.Context(), stepTimeout)
	ended := make(chan error, 1)
	go func() { ended <- c.Detect(ctx, lockwait.Wait{StartTS: startTS, Key: []byte(key), LockedBy: lockedBy}) }()
	t.Cleanup(leave)
	return ended, leave
}

// awaitWaits blocks until the detector knows of exactly n waits.
func awaitWaits(t *testing.T, d *Detector, n int) {
	t.Helper()
	require.Eventually(t, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return len(d.waits.Waits()) == n
	}, stepTimeout, time.Millisecond)
}

// Three stores report that 10 is waiting for 20, 20 for 30, and 30 for 10. The wait for the lowest
// key, a, is rejected.
func TestCycleOverSeveralStoresIsFound(t *testing.T) {
	addr, d := startDetector(t)
	find := func() string { return addr }
	one := store(t, find)
	two := store(t, find)
	three := store(t, find)
	first, _ := wait(t, one, 10, "c", 20)
	awaitWaits(t, d, 1)
	second, leave := wait(t, two, 20, "b", 30)
	awaitWaits(t, d, 2)

	closing, _ := wait(t, three, 30, "a", 10)
	var deadlock *lockwait.DeadlockError
	require.ErrorAs(t, <-closing, &deadlock)
	assert.Equal(t, []lockwait.Wait{
		{StartTS: 10, Key: []byte("c"), LockedBy: 20},
		{StartTS: 20, Key: []byte("b"), LockedBy: 30},
		{StartTS: 30, Key: []byte("a"), LockedBy: 10},
	}, deadlock.Cycle)
	assert.Empty(t, first, "one failed request is enough")
	assert.Empty(t, second)

	// Once 20 stops waiting, the same wait by 30 doesn't close a cycle.
	leave()
	awaitWaits(t, d, 1)
	wait(t, three, 30, "a", 10)
	awaitWaits(t, d, 2)
}

func TestWaitsAreReportedToTheNewLeader(t *testing.T) {
	oldAddr, oldDetector := startDetector(t)
	newAddr, newDetector := startDetector(t)
	var addr atomic.Value
	addr.Store(oldAddr)
	c := store(t, func() string { return addr.Load().(string) })
	first, _ := wait(t, c, 10, "a", 20)
	awaitWaits(t, oldDetector, 1)
	addr.Store(newAddr)
	oldDetector.SetActive(false)
	awaitWaits(t, newDetector, 1)
	awaitWaits(t, oldDetector, 0)
	assert.Empty(t, first, "the request still waits")
}

// Transaction 10 holds b and waits for a. Transaction 20 holds a and waits for b, which closes the
// cycle. Even so, transaction 10 is rejected, because it locks its keys in descending order.
func TestTransactionThatLocksInOrderIsNotTheVictim(t *testing.T) {
	addr, d := startDetector(t)
	c := store(t, func() string { return addr })
	backwards, _ := wait(t, c, 10, "a", 20)
	awaitWaits(t, d, 1)
	inOrder, _ := wait(t, c, 20, "b", 10)
	var deadlock *lockwait.DeadlockError
	require.ErrorAs(t, <-backwards, &deadlock)
	want := []lockwait.Wait{
		{StartTS: 20, Key: []byte("b"), LockedBy: 10},
		{StartTS: 10, Key: []byte("a"), LockedBy: 20},
	}
	assert.Equal(t, want, deadlock.Cycle)
	assert.Empty(t, inOrder)
}

// Transaction 20 holds b, and 10 is waiting for it. Then a late report names 5, an earlier holder
// of b. The detector must still know that 10 is waiting for 20 and must find the cycle when 20
// waits for 10.
func TestLateReportHidesNoCycle(t *testing.T) {
	addr, d := startDetector(t)
	c := store(t, func() string { return addr })
	wait(t, c, 10, "b", 20)
	awaitWaits(t, d, 1)
	wait(t, c, 30, "b", 5)
	awaitWaits(t, d, 2)
	closing, _ := wait(t, c, 20, "a", 10)
	assert.ErrorAs(t, <-closing, new(*lockwait.DeadlockError))
}
