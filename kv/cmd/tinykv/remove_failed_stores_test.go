// Tests of the "remove-failed-stores" command in a cluster of real processes that has lost its
// majority.

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
)

// The leader and followers[0] are killed, and followers[1] survives. After the command runs, the
// survivor must serve the last write and replicate it to new stores.
func TestSurvivorOfThreeServesAfterTheOthersAreRemoved(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=recovery")
	c := newCluster(t, slowTicks)
	kv := connect(t, c.SchedulerAddr())
	first := leader(t, c)
	require.NoError(t, kv.Put(step(t), []byte("a"), []byte("1")))
	followers := slices.DeleteFunc(c.Stores(), func(id uint64) bool { return id == first })
	// remove returns the command's arguments.
	remove := func(ids string, more ...string) []string {
		return append([]string{"remove-failed-stores", ids, "--scheduler", c.SchedulerAddr()}, more...)
	}
	both := fmt.Sprint(first, ",", followers[0])

	// The command rejects a list that names a live store, omits one of the dead stores, or names an
	// unknown store.
	require.NoError(t, c.Kill(followers[0]))
	assertRefused(t, fmt.Sprintf("store %d has not failed", first), remove(both, "--yes")...)
	// The survivor has this write but may not know that it is committed.
	require.NoError(t, kv.Put(step(t), []byte("a"), []byte("2")))
	require.NoError(t, c.Kill(first))
	assertRefused(t, fmt.Sprintf("store %d isn't responding", followers[0]), remove(fmt.Sprint(first), "--yes")...)
	assertRefused(t, "there is no store 99", remove(both+",99", "--yes")...)

	// Without --yes, the command shows its plan and changes nothing if the answer is no.
	question := newRootCommand()
	var shown strings.Builder
	question.SetArgs(remove(both))
	question.SetIn(strings.NewReader("no\n"))
	question.SetOut(&shown)
	require.ErrorContains(t, question.Execute(), "no data was changed")
	assert.Contains(t, shown.String(),
		fmt.Sprintf("on store %d: writes that never reached it are lost", followers[1]))

	// With --yes, the survivor serves requests and a removed store can't rejoin.
	p := run(t, loggingOutput(t), remove(both, "--yes")...)
	require.Zero(t, awaitExit(t, p), p.Log())
	t.Log(p.Log())
	value, _, err := kv.Get(step(t), []byte("a"))
	require.NoError(t, err)
	assert.Equal(t, "2", string(value))
	assert.ErrorContains(t, c.Restart(step(t), first), "removed")

	// Two new stores receive replicas and then serve without the survivor.
	for range 2 {
		_, err := c.AddStore(step(t))
		require.NoError(t, err)
	}
	require.NoError(t, c.AwaitReplicas(step(t)))
	require.NoError(t, c.Kill(followers[1]))
	value, _, err = kv.Get(step(t), []byte("a"))
	require.NoError(t, err)
	assert.Equal(t, "2", string(value))
}
