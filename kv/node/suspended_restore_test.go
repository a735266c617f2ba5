// Restores that are suspended, and backups that are suspended during a restore. The helpers are in
// suspended_commands_test.go.

package node

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/tools/backup"
)

// A restore into the empty cluster begins and is interrupted. The backup must either fail or save
// none of the restore's pairs.
func TestSuspendedBackupDuringARestore(t *testing.T) {
	atEachRequest(t, func(t *testing.T, p *pause) {
		withSmallCluster(t, p, func(c smallCluster) {
			c.mustBackUp()
			c.deleteAll()
			c.first.Dir += "-during"
			err := p.run(c.t, c.command(c.first.Backup), func() { c.interruptRestore(c.job, "RawBatchPut") })
			assertSaysOneOf(c.t, err, "is being restored", "a restore has begun")
			if err == nil {
				c.job.Dir = c.first.Dir
				m, err := c.job.Verify(c.ctx)
				require.NoError(c.t, err)
				assert.Empty(c.t, m.Files)
			}
		})
	})
}

// A whole restore runs while the backup is suspended. The backup must either fail, or save all of
// the restore's pairs or none.
func TestSuspendedBackupDuringAWholeRestore(t *testing.T) {
	atEachRequest(t, func(t *testing.T, p *pause) {
		withSmallCluster(t, p, func(c smallCluster) {
			all := c.content()
			c.mustBackUp()
			c.deleteAll()
			none := c.content()
			c.first.Dir += "-during"
			err := p.run(c.t, c.command(c.first.Backup), func() {
				_, err := c.job.Restore(c.ctx)
				require.NoError(c.t, err)
			})
			assertSaysOneOf(c.t, err, "a restore has begun")
			if err == nil {
				c.job.Dir = c.first.Dir
				assert.Contains(c.t, []map[string][]client.Pair{all, none}, c.restored())
			}
		})
	})
}

func TestRefusedRestoreDoesNotFailABackup(t *testing.T) {
	atEachRequest(t, func(t *testing.T, p *pause) {
		withSmallCluster(t, p, func(c smallCluster) {
			c.mustBackUp()
			c.first.Dir += "-during"
			err := p.run(c.t, c.command(c.first.Backup), func() { c.assertRestoreIsRefused("is not empty") })
			assert.NoError(c.t, err)
		})
	})
}

// The user runs the restore again on the same machine. Exactly one run must succeed, even if the
// user claims that the first one is dead.
func TestSuspendedRestore(t *testing.T) {
	atEachRequest(t, func(t *testing.T, p *pause) {
		withSmallCluster(t, p, func(c smallCluster) {
			want := c.content()
			c.mustBackUp()
			c.deleteAll()
			c.job.TakeOver = true
			var secondErr error
			err := p.run(c.t, c.command(c.first.Restore), func() {
				_, secondErr = c.job.Restore(c.ctx)
				assertSaysOneOf(c.t, secondErr, "another restore is still running", "is not empty")
				time.Sleep(longPause)
			})
			assertSaysOneOf(c.t, err, timedOut, "is not empty")
			require.False(c.t, err == nil && secondErr == nil)
			if err != nil && secondErr != nil {
				_, err = c.job.Restore(c.ctx)
				assert.NoError(c.t, err)
			}
			assert.Equal(c.t, want, c.dataOnly())
			assert.Empty(c.t, c.health())
		})
	})
}

// dataOnly is like content, but leaves out provisional marks, which an interrupted run may leave.
func (c smallCluster) dataOnly() map[string][]client.Pair {
	all := c.content()
	isProvisional := func(p client.Pair) bool { return strings.HasPrefix(string(p.Value), "provisional") }
	if all["lock"] = slices.DeleteFunc(all["lock"], isProvisional); len(all["lock"]) == 0 {
		all["lock"] = nil
	}
	return all
}

// onAnotherMachine returns a job with its own copy of the backup and its own lock files.
func (c smallCluster) onAnotherMachine() backup.Job {
	job := c.job
	job.Dir += "-copy"
	job.LockDir += "-elsewhere"
	require.NoError(c.t, os.CopyFS(job.Dir, os.DirFS(c.job.Dir)))
	return job
}

// A run on another machine must either be refused, or finish in such a way that the first run
// overwrites nothing.
func TestSuspendedRestoreOnAnotherMachine(t *testing.T) {
	for _, resumed := range []bool{false, true} {
		t.Run(fmt.Sprint("resumed=", resumed), func(t *testing.T) {
			atEachRequest(t, func(t *testing.T, p *pause) {
				withSmallCluster(t, p, func(c smallCluster) { c.restoreOnTwoMachines(p, resumed) })
			})
		})
	}
}

// restoreOnTwoMachines is one run of TestSuspendedRestoreOnAnotherMachine. If resumed is true, an
// earlier restore was interrupted before its first transaction.
func (c smallCluster) restoreOnTwoMachines(p *pause, resumed bool) {
	want := c.content()
	c.mustBackUp()
	c.deleteAll()
	if resumed {
		c.interruptRestore(c.job, "KvPrewrite")
	}
	second := c.onAnotherMachine()
	err := p.run(c.t, c.command(c.first.Restore), func() {
		_, err := second.Restore(c.ctx)
		assertSaysOneOf(c.t, err, "is not empty", "may still be running")
		if len(c.marks()) == 0 { // one of the runs has finished, so clients may write
			require.Equal(c.t, want, c.content())
			c.change()
			want = c.content()
		}
	})
	assertSaysOneOf(c.t, err, "is not empty")
	assert.Equal(c.t, want, c.content())
	assert.Empty(c.t, c.health())
}

func TestRestoreFromALostMachineIsResumedOnlyWithTakeOver(t *testing.T) {
	withSmallCluster(t, &pause{}, func(c smallCluster) {
		want := c.content()
		c.mustBackUp()
		c.deleteAll()
		c.interruptRestore(c.job, "RawBatchPut")
		c.job = c.onAnotherMachine()
		_, err := c.job.Restore(c.ctx)
		require.ErrorContains(c.t, err, "--take-over")

		c.job.TakeOver = true
		_, err = c.job.Restore(c.ctx)
		require.NoError(c.t, err)
		assert.Equal(c.t, want, c.content())
	})
}

// The test rewrites the first run's mark, as if the machine had had another name at its start.
func TestTakeOverRespectsAHeldLockAfterTheHostNameHasChanged(t *testing.T) {
	withSmallCluster(t, &pause{}, func(c smallCluster) {
		want := c.content()
		c.mustBackUp()
		c.deleteAll()
		c.job.TakeOver = true
		err := c.restoreSuspendedBefore("RawBatchPut", func() {
			for _, mark := range c.marks() {
				assert.NoError(c.t, c.kv.Raw().CF("lock").Put(c.ctx, mark.Key, append(mark.Value, "-before"...)))
			}
			_, err := c.job.Restore(c.ctx)
			assert.ErrorContains(c.t, err, "another restore is still running")
		})
		require.NoError(c.t, err)
		assert.Equal(c.t, want, c.content())
	})
}

func TestResumedRestoreLeavesNoLockFiles(t *testing.T) {
	withSmallCluster(t, &pause{}, func(c smallCluster) {
		c.mustBackUp()
		c.deleteAll()
		c.interruptRestore(c.job, "RawBatchPut")
		_, err := c.job.Restore(c.ctx)
		require.NoError(c.t, err)
		left, err := os.ReadDir(c.job.LockDir)
		require.NoError(c.t, err)
		assert.Empty(c.t, left)
	})
}

// The user wrongly declares the first run dead just before it sends a raw batch.
func TestRunThatWasDeclaredDeadSaysWhatItMayHaveOverwritten(t *testing.T) {
	withSmallCluster(t, &pause{}, func(c smallCluster) {
		c.mustBackUp()
		c.deleteAll()
		second := c.onAnotherMachine()
		second.TakeOver = true
		var out sharedText
		c.first.Out = &out
		err := c.restoreSuspendedBefore("RawBatchPut", func() {
			_, err := second.Restore(c.ctx)
			assert.NoError(c.t, err)
		})
		assert.ErrorContains(c.t, err, "another run has taken over")
		assert.Contains(c.t, out.String(), "may have overwritten")
		assert.Empty(c.t, c.health())
	})
}

// restoreSuspendedBefore runs c.first, and calls meanwhile before its first request with the given
// method.
func (c smallCluster) restoreSuspendedBefore(method string, meanwhile func()) error {
	var reached atomic.Bool
	woken := make(chan struct{})
	c.first.Client, _ = c.connect("10.0.2.3", client.Options{
		Interceptor: func(ctx context.Context, rpc client.RPC) (client.Response, error) {
			if rpc.Method == method && !reached.Swap(true) {
				meanwhile()
				close(woken)
			}
			if reached.Load() {
				<-woken // a batch is sent to several regions concurrently
			}
			return rpc.Send(context.WithoutCancel(ctx))
		},
	})
	return c.command(c.first.Restore)()
}

// The first run is suspended just before it removes its mark. The user empties the cluster, mark
// and all, and starts over. That restore is interrupted.
func TestSuspendedRestoreKeepsALaterRestoresMark(t *testing.T) {
	withSmallCluster(t, &pause{}, func(c smallCluster) {
		want := c.content()
		c.mustBackUp()
		c.deleteAll()
		second := c.onAnotherMachine()
		require.NoError(c.t, c.restoreSuspendedBefore("RawDelete", func() {
			c.deleteAll()
			c.interruptRestore(second, "RawBatchPut")
		}))
		_, err := second.Restore(c.ctx)
		require.NoError(c.t, err)
		assert.Equal(c.t, want, c.content())
	})
}

// The first run wakes after a run on another machine has tried to finish, and is killed one request
// later. Whatever it leaves behind must not let a third run overwrite the data.
func TestSuspendedRestoreThatIsKilledWhenItWakes(t *testing.T) {
	atEachRequest(t, func(t *testing.T, p *pause) {
		withSmallCluster(t, p, func(c smallCluster) {
			want := c.content()["txn"]
			c.mustBackUp()
			c.restored() // this splits the regions now, so the last request won't fail on its epoch
			c.deleteAll()
			second := c.onAnotherMachine()

			p.diesOnWaking = true
			_ = p.run(c.t, c.command(c.first.Restore), func() {
				_, err := second.Restore(c.ctx)
				assertSaysOneOf(c.t, err, "is not empty", "may still be running")
				if len(c.marks()) == 0 {
					c.change()
					want = c.content()["txn"]
				}
			})
			_, err := c.job.Restore(c.ctx)
			assertSaysOneOf(c.t, err, "is not empty")
			assert.Equal(c.t, want, c.content()["txn"])
			assert.Empty(c.t, c.health())

			later := c.job
			later.Dir += "-later"
			_, err = later.Backup(c.ctx)
			assert.NoError(c.t, err)
		})
	})
}
