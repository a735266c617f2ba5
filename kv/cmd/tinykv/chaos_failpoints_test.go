// Fail points in the chaos test: stores crash, pause and fail at named points, and clients die
// between the phases of a commit.

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/node"
	"tinykv/kv/sim/workload"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
)

// failPoints injects faults at a cluster's fail points.
type failPoints struct {
	admin.FailPoints
	cluster *play.Cluster
	dir     string // holds the stores' logs
	client  *workload.Client
	random  *rand.Rand
	next    []func(*testing.T) (fault string) // planned faults that have not been injected yet
}

// inject injects the next fault and returns its kind. Every planned fault occurs once before any is
// repeated.
func (f *failPoints) inject(t *testing.T) (fault string) {
	if len(f.next) == 0 {
		f.plan()
	}
	next := f.next[0]
	f.next = f.next[1:]
	return next(t)
}

// plan fills f.next with faults in random order. Each fail point is paired with each task, which is
// what a store does at that point: crash, pause or fail. Six more faults make a client die: three
// after the prewrite and three after committing the primary key.
func (f *failPoints) plan() {
	for _, name := range node.FailPoints {
		for _, task := range []string{"crash", "pause", "fail"} {
			if name == "before-read" && task == "fail" {
				continue // that would fail a call, and all calls must succeed
			}
			f.next = append(f.next, func(t *testing.T) string {
				f.fire(t, name, task)
				return task + " at a fail point"
			})
		}
	}
	for _, after := range slices.Repeat([]client.CrashPoint{client.AfterPrewrite, client.AfterPrimary}, 3) {
		f.next = append(f.next, func(t *testing.T) string {
			require.NoError(t, f.client.Die(step(t), after))
			return "dead client"
		})
	}
	f.random.Shuffle(len(f.next), func(i, j int) { f.next[i], f.next[j] = f.next[j], f.next[i] })
}

// fire makes the named fail point run a task and clears the fault after a while. Not every store
// reaches every point quickly (for example, only some stores receive a snapshot), so fire sets the
// point on one store after another until it fires somewhere.
func (f *failPoints) fire(t *testing.T, name, task string) {
	stores := f.cluster.Stores()
	before := f.fired(t, name)
	limit := step(t)
	f.random.Shuffle(len(stores), func(i, j int) { stores[i], stores[j] = stores[j], stores[i] })
	set := 0 // the point is set on stores[:set]
	for f.fired(t, name) == before {
		require.NoError(t, limit.Err(), "the fail point %s has not fired", name)
		if set < len(stores) {
			err := f.Set(limit, stores[set], name, "1*"+task) // "1*" runs the task only once
			if task == "pause" {                              // "crash" and "fail" may kill the store before it replies
				require.NoError(t, err)
			}
			set++
		}
		time.Sleep(chaosFault)
	}

	if task == "crash" {
		hasEnded := func(s play.Store) bool { return strings.HasPrefix(s.State, "ended") }
		anyHasEnded := func() bool { return slices.ContainsFunc(f.cluster.List(limit), hasEnded) }
		assert.Eventually(t, anyHasEnded, stepTimeout, chaosInterval, "no store has crashed at %s", name)
	}

	// Leave the fault in place. The loop above has already slept for chaosFault.
	time.Sleep(faultDuration(f.random) - chaosFault)
	for _, id := range stores[:set] {
		if task == "pause" {
			require.NoError(t, f.Set(step(t), id, name, "off"))
		} else {
			require.NoError(t, f.cluster.Restart(step(t), id), "after %s at %s", task, name)
		}
	}
}

// fired returns how many times the stores have logged that a point fired. It reads their log files
// because a crashed store can't be queried.
func (f *failPoints) fired(t *testing.T, name string) (n int) {
	for i := range f.cluster.Stores() {
		log, err := os.ReadFile(filepath.Join(f.dir, fmt.Sprintf("store%d.log", i+1)))
		require.NoError(t, err)
		n += strings.Count(string(log), "name="+name+" ")
	}
	return n
}
