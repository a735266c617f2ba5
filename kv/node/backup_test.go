// Tests for backup and restore (package backup) on complete nodes in virtual time. Each test
// restores into the same cluster it backed up, after deleting all of its pairs.

package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/tools/backup"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

var rawCFs = []string{"default", "lock", "write"}

// backupCluster is a single-store cluster with generated pairs of all kinds in several regions.
type backupCluster struct {
	*virtualCluster
	kv     *client.Client // the test's own client
	random *rand.Rand
	job    backup.Job // has a separate client, whose calls pass through the count method

	callsLeft atomic.Int64                       // store calls that job can still make before it is interrupted
	writes    atomic.Int64                       // counts job's write requests
	commits   atomic.Int64                       // counts job's second phases
	interrupt atomic.Pointer[context.CancelFunc] // cancels the running job
}

// withBackupCluster runs a test on a new backupCluster. The backup files are only 2 KiB each so
// that there are many of them.
func withBackupCluster(t *testing.T, seed uint64, test func(c *backupCluster)) {
	dir := filepath.Join(t.TempDir(), "backup")
	inVirtualTime(t, seed, func(v *virtualCluster) {
		v.start(1, Config{}, balance.Options{Replicas: 1})
		c := &backupCluster{virtualCluster: v, random: v.newRandom()}
		c.kv, _ = v.connect("10.0.2.1", client.Options{})
		c.job = backup.Job{Dir: dir, LockDir: dir + "-locks", FileBytes: 2 << 10, Out: io.Discard}
		counting := []grpc.DialOption{grpc.WithChainUnaryInterceptor(c.countSplits)}
		c.job.Client, _ = v.connect("10.0.2.2", client.Options{Interceptor: c.count, DialOptions: counting})
		_, _, err := c.kv.Scheduler().SplitRegions(v.ctx, [][]byte{c.randomKey(), c.randomKey(), c.randomKey()})
		require.NoError(v.t, err)
		c.write()
		test(c)
	})
}

// count is an interceptor that counts the job's writes and interrupts the job after its last
// permitted call.
func (c *backupCluster) count(ctx context.Context, rpc client.RPC) (client.Response, error) {
	if slices.Contains([]string{"RawBatchPut", "RawCompareAndSwap", "KvPrewrite"}, rpc.Method) {
		c.writes.Add(1)
	}
	if rpc.Method == "KvCommit" {
		c.commits.Add(1)
	}
	left := c.callsLeft.Add(-1) // negative if no interruption is planned
	if left == 0 {
		interrupt := *c.interrupt.Load()
		defer interrupt() // after this call returns
	}
	return rpc.Send(ctx)
}

// countSplits is a gRPC interceptor that counts the job's writes to the scheduler.
func (c *backupCluster) countSplits(
	ctx context.Context, method string, req, res any, conn *grpc.ClientConn, send grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	if strings.HasSuffix(method, "SplitRegions") {
		c.writes.Add(1)
	}
	return send(ctx, method, req, res, conn, opts...)
}

// randomKey returns a key of 1 to 10 bytes.
func (c *backupCluster) randomKey() (key []byte) {
	for range 1 + c.random.IntN(10) {
		key = append(key, oneOf[byte](c.random, 0, 'a', 0xff))
	}
	return key
}

// write sets random keys of all kinds. Some raw pairs have a TTL.
func (c *backupCluster) write() {
	pairs := func() (pairs []client.Pair) {
		for range 60 {
			value := bytes.Repeat([]byte{byte(c.random.Int())}, oneOf(c.random, 0, 5, 300))
			pairs = append(pairs, client.Pair{
				Key:   c.randomKey(),
				Value: value,
				TTL:   oneOf(c.random, 0, 0, 0, 2*time.Hour),
			})
		}
		return pairs
	}
	for _, cf := range rawCFs {
		require.NoError(c.t, c.kv.Raw().CF(cf).BatchPut(c.ctx, pairs()))
	}
	c.setAll(pairs())
}

// setAll writes the pairs in one transaction.
func (c *backupCluster) setAll(pairs []client.Pair) {
	require.NoError(c.t, c.kv.Run(c.ctx, func(t *client.Txn) error {
		for _, p := range pairs {
			require.NoError(c.t, t.Set(p.Key, p.Value))
		}
		return nil
	}))
}

// content returns all pairs by kind: "txn" or the name of a raw column family. The remaining time
// to live shrinks between calls, so the TTL field holds the expiry time instead, rounded to ten
// minutes.
func (c *backupCluster) content() map[string][]client.Pair {
	all := map[string][]client.Pair{}
	require.NoError(c.t, c.kv.Run(c.ctx, func(t *client.Txn) (err error) {
		all["txn"], err = t.Scan(c.ctx, client.ScanOptions{}, 1000)
		return err
	}))
	for _, cf := range rawCFs {
		pairs, err := c.kv.Raw().CF(cf).Scan(c.ctx, client.ScanOptions{}, 1000)
		require.NoError(c.t, err)
		for i := range pairs {
			ttl, _, err := c.kv.Raw().CF(cf).TTL(c.ctx, pairs[i].Key)
			require.NoError(c.t, err)
			if ttl > 0 {
				expiry := time.Now().Add(ttl).Round(10 * time.Minute)
				pairs[i].TTL = time.Duration(expiry.UnixNano())
			}
		}
		all[cf] = pairs
	}
	return all
}

// markKey begins the keys of the marks that unfinished restores keep in the cluster.
const markKey = "\xff\xffunfinished restore"

func (c *backupCluster) marks() []client.Pair {
	marks, err := c.kv.Raw().CF("lock").Scan(c.ctx, client.ScanOptions{Start: []byte(markKey)}, 1000)
	require.NoError(c.t, err)
	return slices.DeleteFunc(marks, func(p client.Pair) bool { return !bytes.HasPrefix(p.Key, []byte(markKey)) })
}

// deleteAll empties the cluster. Transactional deletes remain as versions.
func (c *backupCluster) deleteAll() {
	pairs := c.content()["txn"]
	require.NoError(c.t, c.kv.Run(c.ctx, func(t *client.Txn) error {
		for _, p := range pairs {
			require.NoError(c.t, t.Delete(p.Key))
		}
		return nil
	}))
	for _, cf := range rawCFs {
		require.NoError(c.t, c.kv.Raw().CF(cf).DeleteRange(c.ctx, region.Range{}))
	}
}

// interrupted starts run, which is c.job.Backup or c.job.Restore, and cancels it after the given
// number of calls to stores. It returns nil if the job finishes first.
func (c *backupCluster) interrupted(calls int, run func(context.Context) (*backup.Manifest, error)) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	c.interrupt.Store(&cancel)
	c.callsLeft.Store(int64(calls))
	defer c.callsLeft.Store(0)
	_, err := run(ctx)
	return err
}

func (c *backupCluster) mustBackUp() *backup.Manifest {
	m, err := c.job.Backup(c.ctx)
	require.NoError(c.t, err)
	return m
}

// assertRestoreIsRefused checks that a restore writes nothing and fails with an error containing
// the given text.
func (c *backupCluster) assertRestoreIsRefused(says string) {
	c.t.Helper()
	before := c.writes.Load()
	_, err := c.job.Restore(c.ctx)
	assert.ErrorContains(c.t, err, says)
	assert.Equal(c.t, before, c.writes.Load(), "writes")
}

// A stale file might not start where the new one ends, and a later run would keep both.
func TestBackupWritesNoFileInFrontOfOneThatItCannotRemove(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		require.ErrorIs(c.t, c.interrupted(2, c.job.Backup), context.Canceled)
		first := filepath.Join(c.job.Dir, "txn-000000-000.pairs")
		second := filepath.Join(c.job.Dir, "txn-000000-001.pairs")
		require.NoError(c.t, os.RemoveAll(first))
		require.NoError(c.t, os.MkdirAll(filepath.Join(second, "obstacle"), 0o700))

		_, err := c.job.Backup(c.ctx)
		assert.ErrorContains(c.t, err, "remove "+second)
		assert.NoFileExists(c.t, first)
	})
}

// A backup is interrupted and resumed, and so is its restore. The result must match the contents at
// the time the backup began.
func TestInterruptedBackupAndRestoreContinue(t *testing.T) {
	const farFuture = 1 << 62 // asks garbage collection to go as far as allowed
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			withBackupCluster(t, seed, func(c *backupCluster) {
				want := c.content()
				require.ErrorIs(c.t, c.interrupted(2+c.random.IntN(12), c.job.Backup), context.Canceled)
				c.assertRestoreIsRefused("incomplete")

				// Overwrite keys and collect garbage. The unfinished backup must hold back the safe
				// point, or it would lose the old versions.
				c.setAll([]client.Pair{
					{Key: want["txn"][0].Key},
					{Key: want["txn"][len(want["txn"])-1].Key},
					{Key: c.randomKey()},
				})
				_, err := c.kv.CollectGarbage(c.ctx, farFuture)
				require.NoError(c.t, err)
				time.Sleep(20 * time.Second) // let the store collect garbage
				m := c.mustBackUp()
				safePoint, err := c.kv.CollectGarbage(c.ctx, farFuture)
				require.NoError(c.t, err)
				assert.Greater(c.t, safePoint, m.TS, "the backup has ended its hold")

				// Rerun the restore, allowing more calls each time, until it finishes.
				c.deleteAll()
				calls := 1
				for c.interrupted(calls, c.job.Restore) != nil {
					require.Less(c.t, calls, 1000)
					if len(c.marks()) == 0 && len(c.content()["txn"]) > 0 {
						break // the restore finished and was interrupted only after removing its mark
					}
					calls += 1 + c.random.IntN(40)
				}
				assert.Equal(c.t, want, c.content())
			})
		})
	}
}

func TestContinuedRestoreWritesOnlyWhatIsMissing(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		c.job.Concurrency = 1
		m := c.mustBackUp()
		c.deleteAll()

		// Keep interrupting the restore until it reaches the write column family, which comes last.
		runs := 0
		for calls := 1; len(c.content()["write"]) == 0; calls += 20 {
			runs++
			_ = c.interrupted(calls, c.job.Restore)
		}
		// If each run restarted from the first file, there would be far more writes than files.
		// Each run also writes a provisional mark.
		assert.Less(c.t, c.writes.Load(), int64(2*len(m.Files)+20+runs))
	})
}

func TestRestoreCommitsFullBatchesInOnePhase(t *testing.T) {
	for _, keyBytes := range []int{8, 100} { // the first reaches the limit on keys, the second that on bytes
		withBackupCluster(t, 1, func(c *backupCluster) {
			var pairs []client.Pair
			for i := range 1000 {
				pairs = append(pairs, client.Pair{Key: fmt.Appendf(nil, "%0*d", keyBytes, i), Value: []byte("v")})
			}
			c.deleteAll()
			c.setAll(pairs)
			c.job.FileBytes = 1 << 20
			c.mustBackUp()
			c.deleteAll()

			_, err := c.job.Restore(c.ctx)
			require.NoError(c.t, err)
			assert.Len(c.t, c.content()["txn"], len(pairs))
			assert.Zero(c.t, c.commits.Load())
		})
	}
}

func TestRawPairsThatExpiredInTheBackupAreNotRestored(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		require.NoError(c.t, c.kv.Raw().PutTTL(c.ctx, []byte("short"), nil, 5*time.Second))
		c.mustBackUp()
		time.Sleep(6 * time.Second)
		want := c.content()
		c.deleteAll()
		_, err := c.job.Restore(c.ctx)
		require.NoError(c.t, err)
		assert.Equal(c.t, want, c.content())
	})
}

func TestBadBackupOrClusterIsRefusedBeforeAnyWrite(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		m := c.mustBackUp()
		_, err := c.job.Backup(c.ctx)
		assert.ErrorContains(c.t, err, "holds a complete backup")
		c.assertRestoreIsRefused("not empty")
		c.deleteAll()

		// Corrupt the manifest and two data files in turn: flip a bit, truncate the file, empty it,
		// replace it with another file from the backup, and remove it.
		other, err := os.ReadFile(filepath.Join(c.job.Dir, m.Files[0].Name))
		require.NoError(c.t, err)
		for _, name := range []string{"backup.json", m.Files[1].Name, m.Files[len(m.Files)-1].Name} {
			path := filepath.Join(c.job.Dir, name)
			good, err := os.ReadFile(path)
			require.NoError(c.t, err)
			flipped := bytes.Clone(good)
			flipped[len(good)/2] ^= 1
			for _, bad := range [][]byte{flipped, good[:len(good)-2], nil, other} {
				require.NoError(c.t, os.WriteFile(path, bad, 0o600))
				c.assertRestoreIsRefused(backupfile.ErrDamaged.Error())
			}
			require.NoError(c.t, os.Remove(path))
			c.assertRestoreIsRefused(name)
			require.NoError(c.t, os.WriteFile(path, good, 0o600))
		}

		// A single pair of any kind makes the cluster non-empty.
		for _, cf := range rawCFs {
			require.NoError(c.t, c.kv.Raw().CF(cf).Put(c.ctx, []byte("x"), nil))
			c.assertRestoreIsRefused("not empty")
			c.deleteAll()
		}
		c.setAll([]client.Pair{{Key: []byte("x")}})
		c.assertRestoreIsRefused("not empty")
	})
}

// The backup has 4 MiB of random bytes, plus 4 MiB of zeros that compress to almost nothing. The
// log and the memtables take 16 MiB, the tables 4, and their copy during compaction another 4. The
// backup therefore fits in 27 MiB but not in 22 MiB.
func TestBackupThatDoesNotFitIsRefusedBeforeAnyWrite(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		noise := make([]byte, 4<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		require.NoError(c.t, c.kv.Raw().Put(c.ctx, []byte("noise"), noise))
		require.NoError(c.t, c.kv.Raw().Put(c.ctx, []byte("zeros"), make([]byte, 4<<20)))
		c.mustBackUp()
		c.deleteAll()

		// leaveRoom sets the free disk space so that mib MiB are left for a restore. The store
		// subtracts its reserve and the space its engine needs, so leaveRoom measures that first.
		leaveRoom := func(mib uint64) {
			const plentyMiB = 500
			c.machines[0].setFree(plentyMiB)
			time.Sleep(noticeTimeout) // let the engine compact
			const reserveMiB = 64
			availableMiB := c.machines[0].node().space.last.Load().Available >> 20
			neededMiB := plentyMiB - availableMiB // needed by the engine for the data it has accepted
			c.machines[0].setFree(neededMiB + reserveMiB + mib)
			time.Sleep(5 * time.Second)
		}
		leaveRoom(22)
		c.assertRestoreIsRefused("free up space or add stores; nothing was written")
		assert.False(c.t, c.health().Has(cluster.UnfinishedRestore))

		// Now the restore starts and runs until the test interrupts it.
		leaveRoom(27)
		err := c.interrupted(20, c.job.Restore)
		assert.ErrorIs(c.t, err, context.Canceled, "zeros take no room")
	})
}

// A restore is interrupted. Before it resumes, another client writes a key that is not in the
// backup. The restore must fail until that key is deleted.
func TestRestoreThatMeetsAForeignKeySaysToDeleteIt(t *testing.T) {
	withBackupCluster(t, 1, func(c *backupCluster) {
		m := c.mustBackUp()
		c.deleteAll()
		for calls := 1; !c.health().Has(cluster.UnfinishedRestore); calls += 5 {
			require.Error(c.t, c.interrupted(calls, c.job.Restore))
		}
		at := slices.IndexFunc(m.Files, func(f backup.File) bool { return f.Kind == backup.RawDefault && f.Pairs > 1 })
		// The key is in that file's range and is longer than any key from randomKey.
		foreign := append(m.Files[at].First, make([]byte, 11)...)
		require.NoError(c.t, c.kv.Raw().Put(c.ctx, foreign, nil))
		_, err := c.job.Restore(c.ctx)
		require.ErrorContains(c.t, err, "delete the key, and run the command again")
		assert.True(c.t, c.health().Has(cluster.UnfinishedRestore))

		require.NoError(c.t, c.kv.Raw().Delete(c.ctx, foreign))
		_, err = c.job.Restore(c.ctx)
		assert.NoError(c.t, err)
		assert.Empty(c.t, c.health())
	})
}
