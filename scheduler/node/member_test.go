// Tests for member and leadership, which keep the scheduler's records in etcd. Each test runs a
// single-member etcd.

package node

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

// newTestMember starts etcd and returns a member that uses it.
func newTestMember(t *testing.T) *member {
	t.Helper()
	cfg := config(t, t.TempDir())
	c, err := startConfig(step(t), &cfg)
	require.NoError(t, err)
	c.UnsafeNoFsync = true // no test here stops the machine
	e, err := launchEtcd(&cfg, c)
	require.NoError(t, err)
	t.Cleanup(e.stop)
	require.NoError(t, e.awaitReady(step(t)))
	client := v3client.New(e.Server)
	t.Cleanup(func() { _ = client.Close() })
	const alone = false // the member gets the short lease that schedulers use in a group
	return newMember(e.Server, client, alone)
}

// records returns a map with one record, in the form that Save takes and Load returns.
func records(name, value string) map[string][]byte { return map[string][]byte{name: []byte(value)} }

func TestErrorNamesTheRemedyForEtcdAuthentication(t *testing.T) {
	m := newTestMember(t)
	_, err := m.client.UserAdd(step(t), "root", "secret")
	require.NoError(t, err)
	_, err = m.client.UserGrantRole(step(t), "root", "root")
	require.NoError(t, err)
	_, err = m.client.AuthEnable(step(t))
	require.NoError(t, err)
	_, err = m.Campaign(step(t))
	assert.ErrorContains(t, err, "auth disable")
}

func TestRecordsAreWrittenAndDeleted(t *testing.T) {
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	defer l.Resign(step(t))
	require.NoError(t, l.Save(map[string][]byte{"a": []byte("1"), "b/1": []byte("2"), "b/2": []byte("3")}))
	require.NoError(t, l.Save(map[string][]byte{"a": []byte("4"), "b/1": nil})) // nil deletes
	got, err := m.Load(step(t), "b/")
	require.NoError(t, err)
	assert.Equal(t, records("b/2", "3"), got)
	got, err = m.Load(step(t), "a")
	require.NoError(t, err)
	assert.Equal(t, records("a", "4"), got)
}

// etcd must accept the largest writes that package server may make: MaxRecords regions with the
// longest keys and the most peers, and MaxSaveBytes bytes.
func TestRegionsWithLongKeysAreWrittenTogether(t *testing.T) {
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	defer l.Resign(step(t))
	key := make([]byte, engine.MaxKeySize) // the size limit for a split key
	peers := slices.Repeat([]region.Peer{{ID: math.MaxUint64, StoreID: math.MaxUint64}}, cluster.MaxPeers)
	record, err := json.Marshal(region.Region{Range: region.Range{Start: key, End: key}, Peers: peers})
	require.NoError(t, err)
	regions := map[string][]byte{}
	for i := range server.MaxRecords {
		regions[fmt.Sprint(i)] = record
	}
	assert.NoError(t, l.Save(regions))
	assert.NoError(t, l.Save(map[string][]byte{"a": make([]byte, server.MaxSaveBytes)}))
}

// A leader may not notice that it has been replaced, because it is cut off from etcd or its process
// was paused. Here a second campaign by the same member replaces the first leadership.
func TestDeposedLeaderWritesNothing(t *testing.T) {
	m := newTestMember(t)
	deposed, err := m.Campaign(step(t))
	require.NoError(t, err)
	next, err := m.Campaign(step(t))
	require.NoError(t, err)
	defer next.Resign(step(t))
	require.NoError(t, next.Save(records("k", "new")))
	assert.ErrorIs(t, deposed.Save(records("k", "old")), server.ErrNotLeader)
	assert.False(t, deposed.Valid())
	<-deposed.Done()
	got, err := m.Load(step(t), "k")
	require.NoError(t, err)
	assert.Equal(t, records("k", "new"), got)
}

// A failed write ends the leadership but leaves the leader key in place. That write may still take
// effect, so it could overwrite any later one.
func TestEndedLeadershipWritesNothing(t *testing.T) {
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	defer l.Resign(step(t))
	l.(*leadership).stop()
	assert.ErrorIs(t, l.Save(records("k", "v")), server.ErrNotLeader)
	got, err := m.Load(step(t), "k")
	require.NoError(t, err)
	assert.Empty(t, got)
}

func TestLeaderWithoutItsKeyWritesNothing(t *testing.T) {
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	_, leader, err := m.Members(step(t))
	require.NoError(t, err)
	assert.Equal(t, m.name, memberID(leader.ID))
	_, err = m.client.Delete(step(t), leaderKey)
	require.NoError(t, err)
	assert.ErrorIs(t, l.Save(records("k", "v")), server.ErrNotLeader)
	_, leader, err = m.Members(step(t))
	require.NoError(t, err)
	assert.Nil(t, leader)
}

func TestLeadershipLastsWhileItsLeaseIsRenewed(t *testing.T) {
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	firstExpiry := l.(*leadership).expires.Load()
	require.Eventually(t, func() bool { return int64(m.now()) > firstExpiry }, stepTimeout, 10*time.Millisecond)
	assert.True(t, l.Valid())
	l.Resign(step(t))
	assert.False(t, l.Valid())
}

func TestLeaseIsNotExtendedWithoutAQuorum(t *testing.T) {
	t.Parallel() // it mostly waits
	m := newTestMember(t)
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	_, err = m.client.MemberAdd(step(t), []string{"http://" + peerAddr(t)}) // a voter that never starts
	require.NoError(t, err)
	quorumLost := m.now()
	select {
	case <-l.Done():
	case <-step(t).Done():
	}
	assert.LessOrEqual(t, time.Duration(l.(*leadership).expires.Load()), quorumLost+m.lease)
}

// Go's monotonic clock stops while the machine is asleep, so a member measures its lease with
// m.now, a clock that includes time spent asleep. In the meantime, another member may have been
// elected and allocated higher timestamps.
func TestLeadershipEndsWhileTheMachineSleeps(t *testing.T) {
	m := newTestMember(t)
	var slept atomic.Int64
	m.now = func() time.Duration { return time.Duration(slept.Load()) }
	l, err := m.Campaign(step(t))
	require.NoError(t, err)
	defer l.Resign(step(t))
	require.True(t, l.Valid())
	slept.Store(int64(time.Hour))
	assert.False(t, l.Valid())
}

func TestMemberThatHasNotStartedIsNamedByItsAddress(t *testing.T) {
	m := newTestMember(t)
	_, err := m.client.MemberAddAsLearner(step(t), []string{"http://127.0.0.1:1"})
	require.NoError(t, err)
	all, _, err := m.Members(step(t))
	require.NoError(t, err)
	require.Len(t, all, 2)
	assert.ElementsMatch(t, []string{"scheduler", "127.0.0.1:1"}, []string{all[0].Name, all[1].Name})
}
