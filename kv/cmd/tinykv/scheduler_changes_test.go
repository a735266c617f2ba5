// Tests of planned changes to a scheduler group, as described in doc/operations/deployment.md.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// connect returns a new client for the group's current addresses.
func (g *group) connect(t *testing.T) *client.Client {
	t.Helper()
	pd, err := client.New(client.Options{Addrs: g.addrs})
	require.NoError(t, err)
	t.Cleanup(func() { _ = pd.Close() })
	return pd
}

// memberIDs returns the member ids by peer address, as listed by "shell members".
func (g *group) memberIDs(t *testing.T) map[string]uint64 {
	t.Helper()
	members, err := g.connect(t).Members(step(t))
	require.NoError(t, err)
	ids := map[string]uint64{}
	for _, m := range members.Members {
		ids[m.Name] = m.ID
	}
	return ids
}

// removeMember does the equivalent of "etcdctl member remove" against the first scheduler. It
// retries because etcd may refuse the change for five seconds after a member connects.
func (g *group) removeMember(t *testing.T, peer string) {
	t.Helper()
	id := g.memberIDs(t)[peer]
	etcd := connectToEtcd(t, g.addrs[0])
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := etcd.MemberRemove(step(t), id)
		assert.NoError(c, err)
	}, stepTimeout, 250*time.Millisecond)
}

// assertSurvivesAFailure checks that the members are exactly g.peers and that they all respond. It
// then kills the leader and checks that the others still serve timestamps.
func (g *group) assertSurvivesAFailure(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		health := problemsAt(c, nil, g.addrs[0])
		assert.False(c, health.Has(cluster.SchedulerDown) || health.Has(cluster.NoScheduler), health)
	}, stepTimeout, 250*time.Millisecond)
	assert.ElementsMatch(t, g.peers, slices.Collect(maps.Keys(g.memberIDs(t))))
	pd := g.connect(t)
	g.killLeader(t, pd)
	_, err := pd.Timestamp(step(t))
	assert.NoError(t, err)
}

func TestPlannedReplacementRemovesTheStoppedScheduler(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel() // it mostly waits
	g := launchGroup(t, 3)
	require.NoError(t, g.processes[2].Stop(step(t)))
	g.place(t, 2)
	awaitAddress(t, g.launch(t, 2))
	g.assertSurvivesAFailure(t)
}

// The replacement starts while the old scheduler is still running, so the group has four members.
func TestPlannedReplacementInTheWrongOrderIsRepaired(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel() // it mostly waits
	g := launchGroup(t, 3)
	retired, retiredPeer := g.processes[2], g.peers[2]
	g.place(t, 2)
	awaitAddress(t, g.launch(t, 2))
	require.NoError(t, retired.Stop(step(t)))
	awaitRemedy(t, nil, g.addrs[0], "scheduler-down", "etcdctl member remove")
	require.Len(t, g.memberIDs(t), 4)
	g.removeMember(t, retiredPeer)
	g.assertSurvivesAFailure(t)
}

func TestPlannedShrinkFromFiveSchedulersToThree(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel() // it mostly waits
	g := launchGroup(t, 5)
	for _, i := range []int{4, 3} {
		require.NoError(t, g.processes[i].Stop(step(t)))
		g.removeMember(t, g.peers[i])
		g.addrs, g.peers = g.addrs[:i], g.peers[:i]
	}
	require.NoError(t, g.processes[1].Stop(step(t)))
	awaitAddress(t, g.launch(t, 1)) // with the shorter --peers list
	g.assertSurvivesAFailure(t)
}

// All schedulers get new addresses at the same time. The cluster must keep its data, and its
// timestamps must keep increasing.
func TestPlannedMoveOfAllSchedulers(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel() // it mostly waits
	g := launchGroup(t, 3)
	storeDir := t.TempDir()
	startStore := func() *launcher.Process {
		return run(t, program, "serve", "--data-dir", storeDir, "--addr", anyPort, "--status-addr", anyPort,
			"--scheduler", strings.Join(g.addrs, ","))
	}
	store := startStore()
	_, err := store.AwaitReady(step(t))
	require.NoError(t, err, store.Log())
	require.NoError(t, connect(t, g.addrs[0]).Put(step(t), []byte("k"), []byte("v")))
	pd := g.connect(t)
	before, err := pd.Timestamp(step(t))
	require.NoError(t, err)

	// Stop everything. Only the first scheduler keeps its directory.
	require.NoError(t, store.Stop(step(t)))
	kept := g.dirs[0]
	for i, p := range g.processes {
		require.NoError(t, p.Stop(step(t)))
		g.place(t, i)
	}
	g.dirs[0] = kept

	// Recover the first scheduler, have the others join it, and restart it without the flag.
	awaitAddress(t, g.launch(t, 0, "--recover-cluster", fmt.Sprint(pd.ClusterID())))
	startStore()
	awaitAddress(t, g.launch(t, 1))
	awaitAddress(t, g.launch(t, 2))
	after, err := g.connect(t).Timestamp(step(t)) // waits for recovery to finish
	require.NoError(t, err)
	assert.Greater(t, after.Uint64(), before.Uint64())
	require.NoError(t, g.processes[0].Stop(step(t)))
	awaitAddress(t, g.launch(t, 0))

	value, _, err := connect(t, g.addrs[0]).Get(step(t), []byte("k"))
	require.NoError(t, err)
	assert.Equal(t, "v", string(value))
	g.assertSurvivesAFailure(t)
}
