// Backup and restore of real processes, with the commands that a person types.
//
//	make stress NAME=backup MIB=1024

package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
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

	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/sys/launcher"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/backup"
	"tinykv/kv/tools/play"
)

var backupMiB = flag.Int("backup-mib", 4, "size of the data of TestBackupOfABusyClusterIsRestoredIntoAnother, in MiB")

const (
	backupAccounts, backupBalance = 100, 1000
	// maxBackupMemory is how much each process may grow during a backup or a restore, in MiB.
	maxBackupMemory = 512
)

// bulkKey is the key of a pair of 1 KiB. Accounts lie between these keys.
func bulkKey(i int) []byte { return fmt.Appendf(nil, "%09d", i) }

func backupAccount(i int) []byte {
	return append(bulkKey(i*(*backupMiB<<10)/backupAccounts), "/account"...)
}

func TestBackupOfABusyClusterIsRestoredIntoAnother(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seven stores: run make stress NAME=backup")
	}
	ctx := t.Context()
	dir := filepath.Join(t.TempDir(), "backup")
	source := newCluster(t, slowTicks, fmt.Sprintf("--region-max-size=%dKiB", *backupMiB<<10/8))
	kv := connectClient(t, source)
	// Its clock is ahead of the next cluster's.
	inAnHour := uint64(time.Now().Add(time.Hour).UnixMilli()) << 18
	require.NoError(t, admin.Regions{Scheduler: kv.Scheduler()}.AdvanceTimestamps(step(t), inAnHour))
	loading := loadBulk(t, kv)

	busy, stop := context.WithCancel(ctx)
	var actors sync.WaitGroup
	for seed := range uint64(2) {
		actors.Go(func() { transferAndSplit(busy, kv, rand.New(rand.NewPCG(seed, 0))) })
	}
	victim := leader(t, source)
	saving, out := measure(t, source, victim, []string{"backup", dir}, func(p *launcher.Process) {
		for files := []string(nil); len(files) == 0 && p.Running(); time.Sleep(time.Millisecond) {
			files, _ = filepath.Glob(filepath.Join(dir, "*.pairs"))
		}
		require.NoError(t, source.Kill(victim))
	})
	stop()
	actors.Wait()
	ts, err := strconv.ParseUint(regexp.MustCompile(`at timestamp (\d+)`).FindStringSubmatch(out)[1], 10, 64)
	require.NoError(t, err)
	want, _ := checksumAndTotal(t, kv, ts)
	assert.Contains(t, out, fmt.Sprintf("txn: %d pairs, %d bytes, crc64xor %016x", want.Pairs, want.Bytes, want.XOR))
	source.Close()

	target := newCluster(t, slowTicks)
	_, err = target.AddStore(step(t))
	require.NoError(t, err)
	restoring, _ := measure(t, target, 0, []string{"restore", dir}, func(*launcher.Process) {})
	kv = connectClient(t, target)
	now, err := kv.Scheduler().Timestamp(step(t))
	require.NoError(t, err)
	assert.Greater(t, now.Uint64(), ts)
	got, total := checksumAndTotal(t, kv, now.Uint64())
	assert.Equal(t, want, got)
	assert.EqualValues(t, *backupMiB<<10+backupAccounts, got.Pairs)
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

// loadBulk writes the data, with the concurrency and the batches of a restore, and returns how long
// that took.
func loadBulk(t *testing.T, kv *client.Client) time.Duration {
	const batch = 512
	begun, batches := time.Now(), *backupMiB<<10/batch
	var g errgroup.Group
	for worker := range backup.DefaultConcurrency {
		g.Go(func() (err error) {
			random := rand.New(rand.NewPCG(uint64(worker), 1))
			for n := worker * batches / backup.DefaultConcurrency; n < (worker+1)*batches/backup.DefaultConcurrency &&
				err == nil; n++ {
				err = kv.Run(step(t), func(txn *client.Txn) (err error) {
					for i := n * batch; i < (n+1)*batch && err == nil; i++ {
						err = txn.Set(bulkKey(i), randomBytes(random, 1<<10-len(bulkKey(i))))
					}
					return err
				})
			}
			return err
		})
	}
	require.NoError(t, g.Wait())
	took := time.Since(begun)
	require.NoError(t, kv.Run(step(t), func(txn *client.Txn) (err error) {
		for i := 0; i < backupAccounts && err == nil; i++ {
			err = txn.Set(backupAccount(i), fmt.Append(nil, backupBalance))
		}
		return err
	}))
	// small data may not have split yet
	_, _, err := kv.Scheduler().SplitRegions(step(t), [][]byte{backupAccount(backupAccounts / 2)})
	require.NoError(t, err)
	return took
}

// transferAndSplit moves money and splits regions until ctx ends. Errors don't matter: the total
// must be right anyway.
func transferAndSplit(ctx context.Context, kv *client.Client, random *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		if n%50 == 5 {
			_, _, _ = kv.Scheduler().SplitRegions(ctx, [][]byte{backupAccount(random.IntN(backupAccounts))})
		}
		_ = kv.Run(ctx, func(txn *client.Txn) error {
			txn.Mode = client.CommitMode(random.IntN(3))
			for _, amount := range []int{-7, 7} {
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

// measure runs a command on a cluster, checks the memory of the command and all stores but one, and
// returns its time and output.
func measure(
	t *testing.T, c *play.Cluster, except uint64, args []string, meanwhile func(*launcher.Process),
) (time.Duration, string) {
	before := map[int]float64{}
	for _, id := range c.Stores() {
		if id != except {
			// forgets the peak
			require.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid(t, c, id)), []byte("5"), 0))
			before[pid(t, c, id)] = memory(t, pid(t, c, id), "VmRSS")
		}
	}
	begun := time.Now()
	p := run(t, loggingOutput(t), append(args, "--scheduler", c.SchedulerAddr())...)
	meanwhile(p)
	status, err := p.Wait(t.Context())
	took := time.Since(begun)
	require.NoError(t, err)
	require.Zero(t, status, p.Log())
	own := float64(p.State().SysUsage().(*syscall.Rusage).Maxrss) / 1024
	t.Logf("%s: the command took %.0f MiB at most", args[0], own)
	assert.Less(t, own, float64(maxBackupMemory))
	for pid, rss := range before {
		peak := memory(t, pid, "VmHWM")
		t.Logf("%s: a store had %.0f MiB before, and %.0f MiB at most", args[0], rss, peak)
		assert.Less(t, peak-rss, float64(maxBackupMemory))
	}
	return took, p.Log()
}

func checksumAndTotal(t *testing.T, kv *client.Client, ts uint64) (sum backupfile.Checksum, total int) {
	for p, err := range kv.IterateAt(t.Context(), ts, client.ScanOptions{}) {
		require.NoError(t, err)
		sum.Add(p.Key, p.Value)
		if len(p.Key) > len(bulkKey(0)) {
			balance, err := strconv.Atoi(string(p.Value))
			require.NoError(t, err)
			total += balance
		}
	}
	return sum, total
}
