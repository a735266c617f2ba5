// Leader changes in a group whose elections are controlled by the test.

package server_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/virtualtime"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/server"
	"tinykv/scheduler/tso"
)

// candidate is a member that becomes leader when the test sends it a leadership, a value of type
// term. All members of a group share one Memory.
type candidate struct {
	*server.Memory
	elected chan *term
}

func (c *candidate) Campaign(ctx context.Context) (server.Leadership, error) {
	select {
	case t := <-c.elected:
		return t, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// term is a server.Leadership that ends when the test closes its ended channel.
type term struct {
	*server.Memory
	ended chan struct{}
}

func (t *term) Done() <-chan struct{} { return t.ended }

func (t *term) Valid() bool {
	select {
	case <-t.ended:
		return false
	default:
		return true
	}
}

func (t *term) Save(records map[string][]byte) error {
	if !t.Valid() {
		return server.ErrNotLeader
	}
	return t.Memory.Save(records)
}

// group has two servers. The first is the leader.
type group struct {
	records *server.Memory
	members [2]*candidate
	servers [2]*running
	term    *term // the latest leadership
}

func runGroup(t *testing.T) *group {
	t.Helper()
	g := &group{records: newMember()}
	for i := range g.members {
		g.members[i] = &candidate{Memory: g.records, elected: make(chan *term, 1)}
		if i == 0 {
			g.elect(0)
		}
		g.servers[i] = run(t, g.members[i])
	}
	return g
}

// elect makes the member with the given index the leader. It doesn't end the previous term.
func (g *group) elect(member int) {
	g.term = &term{Memory: g.records, ended: make(chan struct{})}
	g.members[member].elected <- g.term
}

// allocID allocates an id, retrying until the server is the leader.
func allocID(t *testing.T, r *running) (id uint64) {
	t.Helper()
	require.Eventually(t, func() bool {
		res, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
		id = res.GetId()
		return err == nil
	}, time.Minute, time.Millisecond)
	return id
}

// timestamp requests one timestamp and returns it as an integer.
func timestamp(t *testing.T, r *running) (int64, error) {
	t.Helper()
	stream, err := r.Tso(t.Context())
	require.NoError(t, err)
	_ = stream.Send(&pdpb.TsoRequest{Header: header(), Count: 1})
	res, err := stream.Recv()
	return res.GetTimestamp().GetPhysical()<<tso.LogicalBits + res.GetTimestamp().GetLogical(), err
}

func assertNotLeader(t *testing.T, err error) {
	t.Helper()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.ErrorContains(t, err, "not leader") // TiKV's clients look for these words
}

func TestFollowerSendsClientsToTheLeader(t *testing.T) {
	g := runGroup(t)
	follower := g.servers[1]
	_, err := follower.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	assertNotLeader(t, err)
	_, err = follower.GetRegion(t.Context(), &pdpb.GetRegionRequest{Header: header()})
	assertNotLeader(t, err)
	_, err = timestamp(t, follower)
	assertNotLeader(t, err)
	members, err := follower.GetMembers(t.Context(), &pdpb.GetMembersRequest{})
	require.NoError(t, err)
	assert.Equal(t, []string{url}, members.GetLeader().GetClientUrls())
	assert.Equal(t, uint64(testClusterID), members.GetHeader().GetClusterId())
}

// The two servers take turns as leader. Each new leader knows about the store and allocates higher
// ids and timestamps than the previous one.
func TestNextLeaderContinues(t *testing.T) {
	g := runGroup(t)
	bootstrap(t, g.servers[0])
	id := allocID(t, g.servers[0])
	last := int64(0)
	for round := range 4 {
		current, next := round%2, (round+1)%2
		deposed := g.servers[current]
		leader := g.servers[next]
		at, err := timestamp(t, deposed)
		require.NoError(t, err)
		assert.Greater(t, at, last)
		last = at

		close(g.term.ended)
		_, err = timestamp(t, deposed)
		assertNotLeader(t, err)
		g.elect(next)
		newer := allocID(t, leader)
		assert.Greater(t, newer, id)
		id = newer
		store, err := leader.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 1})
		require.NoError(t, err)
		assert.Equal(t, "kv:1", store.GetStore().GetAddress())
	}
}

// Store 1 takes over the address of store 7, which is a tombstone. The next leader loads the stores
// in id order, so the address is already in use when it reaches the tombstone.
func TestNextLeaderAcceptsAStoreAtTheAddressOfATombstone(t *testing.T) {
	member := newMember()
	r := run(t, member)
	bootstrap(t, r)
	require.Nil(t, putStore(t, r, &metapb.Store{Id: 7, Address: "kv:7"}))
	require.Nil(t, putStore(t, r, &metapb.Store{Id: 7, State: metapb.StoreState_Tombstone}))
	require.Nil(t, putStore(t, r, &metapb.Store{Id: 1, Address: "kv:7"}))
	r.server.Close(t.Context())

	store, err := run(t, member).GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 1})
	require.NoError(t, err)
	assert.Equal(t, "kv:7", store.GetStore().GetAddress())
}

func TestTemporarySettingsOutliveTheExpiryOfAnEarlierLeadership(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		g := runGroup(t)
		r := g.servers[0]
		allocID(t, r)
		bootstrap(t, r)
		require.NoError(t, r.server.ConfigureFor(server.Settings{"max-replicas": "5"}, time.Minute))

		// The same server becomes leader again and receives longer-lasting settings.
		close(g.term.ended)
		g.elect(0)
		allocID(t, r)
		require.NoError(t, r.server.ConfigureFor(server.Settings{"max-replicas": "7"}, time.Hour))

		time.Sleep(2 * time.Minute)
		require.NoError(t, r.server.Inspect(func(s server.State) error {
			assert.Equal(t, 7, s.Balancer.Options().Replicas)
			return nil
		}))
	})
}

// placementWith starts a scheduler with the given flags and returns the options it uses.
func placementWith(t *testing.T, member server.Member, flags balance.Options) (used balance.Options) {
	t.Helper()
	r := runWith(t, server.Options{Member: member, Balance: flags})
	require.NoError(t, r.server.Inspect(func(s server.State) error {
		used = s.Balancer.Options()
		return nil
	}))
	r.server.Close(t.Context())
	return used
}

// bootstrappedWith creates a cluster whose first scheduler has the given flags, then stops it.
func bootstrappedWith(t *testing.T, flags balance.Options) server.Member {
	t.Helper()
	member := newMember()
	r := runWith(t, server.Options{Member: member, Balance: flags, ClusterID: testClusterID})
	bootstrap(t, r)
	r.server.Close(t.Context())
	return member
}

func TestLeaderWithDefaultFlagsKeepsThePlacement(t *testing.T) {
	member := bootstrappedWith(t, balance.Options{Replicas: 5, LocationLabels: []string{"zone", "host"}})
	used := placementWith(t, member, server.DefaultBalance())
	assert.Equal(t, 5, used.Replicas)
	assert.Equal(t, []string{"zone", "host"}, used.LocationLabels)
}

func TestFlagsStrengthenThePlacement(t *testing.T) {
	member := bootstrappedWith(t, server.DefaultBalance())
	used := placementWith(t, member, balance.Options{Replicas: 5, LocationLabels: []string{"zone"}})
	assert.Equal(t, 5, used.Replicas)
	assert.Equal(t, []string{"zone"}, used.LocationLabels)
}

func TestChangeOfAnotherSettingKeepsThePlacement(t *testing.T) {
	member := bootstrappedWith(t, balance.Options{Replicas: 5})
	r := runWith(t, server.Options{Member: member, Balance: server.DefaultBalance()})
	require.NoError(t, r.server.Configure(server.Settings{"max-snapshot-count": "4"}))
	require.NoError(t, r.server.Inspect(func(s server.State) error {
		assert.Equal(t, 5, s.Balancer.Options().Replicas)
		return nil
	}))
}

func TestWarningNamesTheWayToWeakenThePlacement(t *testing.T) {
	member := bootstrappedWith(t, balance.Options{Replicas: 5})
	var log strings.Builder
	r := runWith(t, server.Options{
		Member:  member,
		Balance: server.DefaultBalance(),
		Logger:  slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, r.server.Configure(server.Settings{"max-replicas": "3"}))
	r.server.Close(t.Context())

	assert.Regexp(t, "WARN .*POST /pd/api/v1/config.* flag=3 replicas=5", log.String())
	assert.Equal(t, 3, placementWith(t, member, server.DefaultBalance()).Replicas)
}

// logOfStart returns what a leader with the given flags logs.
func logOfStart(t *testing.T, member server.Member, flags balance.Options) string {
	var log strings.Builder
	r := runWith(t, server.Options{Member: member, Balance: flags, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	r.server.Close(t.Context())
	return log.String()
}

func TestLeaderWarnsIfASettingIsWeakerThanItsFlag(t *testing.T) {
	member := bootstrappedWith(t, server.DefaultBalance())
	r := runWith(t, server.Options{Member: member, Balance: server.DefaultBalance()})
	require.NoError(t, r.server.Configure(server.Settings{"max-replicas": "5", "location-labels": "host"}))
	r.server.Close(t.Context())
	assert.NotContains(t, logOfStart(t, member, server.DefaultBalance()), "WARN")

	log := logOfStart(t, member, balance.Options{Replicas: 7, LocationLabels: []string{"zone"}})
	assert.Regexp(t, "WARN .* flag=7 replicas=5", log)
	assert.Regexp(t, `WARN .* flag=\[zone\] labels=\[host\]`, log)
}

func TestLeaderWarnsOnceIfItsFlagReplacesTheLocationLabels(t *testing.T) {
	member := bootstrappedWith(t, balance.Options{LocationLabels: []string{"zone"}})
	flags := balance.Options{Replicas: 3, LocationLabels: []string{"host"}}
	assert.Regexp(t, `WARN .* flag=\[host\] previous=\[zone\]`, logOfStart(t, member, flags))
	assert.NotContains(t, logOfStart(t, member, flags), "WARN")
}
