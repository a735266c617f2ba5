// Backup and restore with real processes, using the commands a user would type.
//
//	make stress NAME=backup MIB=1024

package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/backup"
	"tinykv/kv/tools/play"
	scheduler "tinykv/scheduler/client"
)

var backupMiB = flag.Int("backup-mib", 4, "size of the data of TestBackupOfABusyClusterIsRestoredIntoAnother, in MiB")

const (
	backupAccounts, backupBalance = 100, 1000
	// maxBackupMemory is how much each process's memory may grow during a backup or restore, in
	// MiB.
	maxBackupMemory = 512
)

// bulkPairs returns the number of 1 KiB pairs in the data.
func bulkPairs() int { return *backupMiB << 10 }

// bulkKey returns the key of a 1 KiB pair. Accounts lie between these keys.
func bulkKey(i int) []byte { return fmt.Appendf(nil, "%09d", i) }

// backupAccount returns the key of account i. The accounts are spread evenly among the bulk keys,
// and therefore across the regions.
func backupAccount(i int) []byte {
	position := i * bulkPairs() / backupAccounts
	return append(bulkKey(position), "/account"...)
}

// A backup runs while clients transfer money, regions split, and the leader's store is killed. It
// is then restored into a new four-store cluster, which must contain exactly the pairs the source
// had at the backup's timestamp.
func TestBackupOfABusyClusterIsRestoredIntoAnother(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=backup")
	ctx := t.Context()
	dir := filepath.Join(t.TempDir(), "backup")
	regionKiB := *backupMiB * 1024 / 8 // for about eight regions
	source := newCluster(t, slowTicks, fmt.Sprintf("--region-max-size=%dKiB", regionKiB))
	kv := connectClient(t, source)
	// Move the source's timestamps an hour ahead. The restore must then advance the target's
	// timestamps, or the restored pairs would be in the target's future.
	inAnHour := scheduler.Timestamp{Physical: time.Now().Add(time.Hour).UnixMilli()}.Uint64()
	require.NoError(t, admin.Regions{Scheduler: kv.Scheduler()}.AdvanceTimestamps(step(t), inAnHour))
	loading := loadBulk(t, kv)

	// Back up under load, and compare the printed checksum with a scan at the same timestamp.
	busy, stop := context.WithCancel(ctx)
	var actors sync.WaitGroup
	for seed := range uint64(2) {
		actors.Go(func() { transferAndSplit(busy, kv, rand.New(rand.NewPCG(seed, 0))) })
	}
	victim := leader(t, source)
	killAfterFirstFile := func(p *launcher.Process) {
		var files []string
		for len(files) == 0 && p.Running() {
			files, _ = filepath.Glob(filepath.Join(dir, "*.pairs"))
			time.Sleep(time.Millisecond)
		}
		require.NoError(t, source.Kill(victim))
	}
	saving, out := measure(t, source, victim, []string{"backup", dir}, killAfterFirstFile)
	stop()
	actors.Wait()
	printed := regexp.MustCompile(`at timestamp (\d+)`).FindStringSubmatch(out)
	ts, err := strconv.ParseUint(printed[1], 10, 64)
	require.NoError(t, err)
	want, _ := checksumAndTotal(t, kv, ts)
	assert.Contains(t, out, fmt.Sprintf("txn: %d pairs, %d bytes, crc64xor %016x", want.Pairs, want.Bytes, want.XOR))
	source.Close()

	// Restore, and check the target's pairs against the same checksum.
	target := newCluster(t, slowTicks)
	_, err = target.AddStore(step(t))
	require.NoError(t, err)
	const noStore = 0 // no store is excluded from the measurement
	restoring, _ := measure(t, target, noStore, []string{"restore", dir}, func(*launcher.Process) {})
	kv = connectClient(t, target)
	now, err := kv.Scheduler().Timestamp(step(t))
	require.NoError(t, err)
	assert.Greater(t, now.Uint64(), ts)
	got, total := checksumAndTotal(t, kv, now.Uint64())
	assert.Equal(t, want, got)
	assert.EqualValues(t, bulkPairs()+backupAccounts, got.Pairs)
	assert.Equal(t, backupAccounts*backupBalance, total)
	regions, err := kv.Scheduler().AllRegions(step(t))
	require.NoError(t, err)
	assert.Greater(t, len(regions), 1, "regions that were split in advance")
	assertRefused(t, "the cluster is not empty", "restore", dir, "--scheduler", target.SchedulerAddr())

	rate := func(d time.Duration) float64 { return float64(*backupMiB) / d.Seconds() }
	t.Logf("%d MiB: loading %.1f MiB/s; backup %.1f MiB/s (%.2f times that); restore %.1f MiB/s (%.2f times)",
		*backupMiB,
		rate(loading), rate(saving), rate(saving)/rate(loading), rate(restoring), rate(restoring)/rate(loading))
}

func connectClient(t *testing.T, c *play.Cluster) *client.Client {
	kv, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	t.Cleanup(func() { kv.Close() })
	return kv
}

// loadBulk writes the data with the same concurrency and batching as a restore and returns how long
// it took.
func loadBulk(t *testing.T, kv *client.Client) time.Duration {
	const workers = backup.DefaultConcurrency
	begun := time.Now()
	batches := bulkPairs() / bulkBatchPairs
	var g errgroup.Group
	for worker := range workers {
		first := worker * batches / workers
		end := (worker + 1) * batches / workers
		random := rand.New(rand.NewPCG(uint64(worker), 1))
		g.Go(func() error {
			for n := first; n < end; n++ {
				if err := writeBulkBatch(step(t), kv, random, n); err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(t, g.Wait())
	took := time.Since(begun)

	require.NoError(t, kv.Run(step(t), func(txn *client.Txn) error {
		for i := range backupAccounts {
			require.NoError(t, txn.Set(backupAccount(i), fmt.Append(nil, backupBalance)))
		}
		return nil
	}))
	// A small data set may not have split yet.
	_, _, err := kv.Scheduler().SplitRegions(step(t), [][]byte{backupAccount(backupAccounts / 2)})
	require.NoError(t, err)
	return took
}

const bulkBatchPairs = 512

// writeBulkBatch writes batch n of the data in one transaction.
func writeBulkBatch(ctx context.Context, kv *client.Client, random *rand.Rand, n int) error {
	return kv.Run(ctx, func(txn *client.Txn) error {
		for i := range bulkBatchPairs {
			key := bulkKey(n*bulkBatchPairs + i)
			if err := txn.Set(key, randomBytes(random, 1024-len(key))); err != nil {
				return err
			}
		}
		return nil
	})
}

// transferAndSplit transfers money and splits regions until ctx is done. Errors don't matter: the
// total must be correct regardless.
func transferAndSplit(ctx context.Context, kv *client.Client, random *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		if n%50 == 5 { // split soon after the start, then every 50 transfers
			_, _, _ = kv.Scheduler().SplitRegions(ctx, [][]byte{backupAccount(random.IntN(backupAccounts))})
		}
		_ = kv.Run(ctx, func(txn *client.Txn) error {
			txn.Mode = client.CommitMode(random.IntN(3)) // any of the three modes
			for _, amount := range []int{-7, 7} {        // from one random account to another
				key := backupAccount(random.IntN(backupAccounts))
				value, _, err := txn.Get(ctx, key)
				if err != nil {
					return err
				}
				balance, _ := strconv.Atoi(string(value))
				if err := txn.Set(key, fmt.Append(nil, balance+amount)); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// measure runs tinykv with args against a cluster and returns the command's duration and output. It
// checks the command's peak memory and each store's memory growth.
//
// The meanwhile callback is called while the command is running and may kill one store. except is
// the id of that store, whose memory is not checked.
func measure(
	t *testing.T, c *play.Cluster, except uint64, args []string, meanwhile func(*launcher.Process),
) (time.Duration, string) {
	before := map[int]float64{} // resident memory in MiB, by process id
	for _, id := range c.Stores() {
		if id != except {
			store := pid(t, c, id)
			resetPeakMemory(t, store)
			before[store] = memory(t, store, "VmRSS")
		}
	}
	begun := time.Now()
	p := run(t, loggingOutput(t), append(args, "--scheduler", c.SchedulerAddr())...)
	meanwhile(p)
	status, err := p.Wait(t.Context())
	took := time.Since(begun)
	require.NoError(t, err)
	require.Zero(t, status, p.Log())

	own := float64(p.State().SysUsage().(*syscall.Rusage).Maxrss) / 1024 // Maxrss is the peak in KiB
	t.Logf("%s: the command took %.0f MiB at most", args[0], own)
	assert.Less(t, own, float64(maxBackupMemory))
	for pid, rss := range before {
		peak := memory(t, pid, "VmHWM") // peak resident memory
		t.Logf("%s: a store had %.0f MiB before, and %.0f MiB at most", args[0], rss, peak)
		assert.Less(t, peak-rss, float64(maxBackupMemory))
	}
	return took, p.Log()
}

// checksumAndTotal returns the checksum of all pairs at timestamp ts and the sum of all balances.
func checksumAndTotal(t *testing.T, kv *client.Client, ts uint64) (sum backupfile.Checksum, total int) {
	for p, err := range kv.AllAt(t.Context(), ts, client.ScanOptions{}) {
		require.NoError(t, err)
		sum.Add(p.Key, p.Value)
		isAccount := len(p.Key) > len(bulkKey(0))
		if isAccount {
			balance, err := strconv.Atoi(string(p.Value))
			require.NoError(t, err)
			total += balance
		}
	}
	return sum, total
}
