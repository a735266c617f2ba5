// A client whose cached region is outdated. Each kind of region error updates the cache
// differently.

package interop_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/pingcap/kvproto/pkg/metapb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/tikvrpc"
	pd "github.com/tikv/pd/client"
)

// outdatedPD wraps client-go's PD client to fill client-go's cache with incorrect data. The region
// function modifies the first response about a region. The store function may modify any response
// about a store.
type outdatedPD struct {
	pd.Client
	region  func(*pd.Region)    // nil means no change
	store   func(*metapb.Store) // nil means no change
	regions atomic.Int64        // counts the responses about regions
}

func (l *outdatedPD) GetRegion(ctx context.Context, key []byte, options ...pd.GetRegionOption) (*pd.Region, error) {
	region, err := l.Client.GetRegion(ctx, key, options...)
	if err != nil || l.region == nil {
		return region, err
	}
	if answers := l.regions.Add(1); answers == 1 {
		l.region(region)
	}
	return region, err
}

func (l *outdatedPD) GetStore(ctx context.Context, id uint64) (*metapb.Store, error) {
	store, err := l.Client.GetStore(ctx, id)
	if err == nil && l.store != nil {
		l.store(store)
	}
	return store, err
}

// sender sends individual requests, using the same region cache and RPC client as the raw client.
// Unlike the raw client, it exposes the region errors that a request encountered.
type sender struct {
	cache *tikv.RegionCache
	rpc   tikv.Client
	errs  map[string]int // counts region errors, keyed by client-go's name for each kind
}

func newSender(t *testing.T, scheduler string, l *outdatedPD) *sender {
	t.Helper()
	plain, err := tikv.NewPDClient([]string{scheduler})
	check(t, err)
	l.Client = plain
	encoded := tikv.NewCodecPDClient(tikv.ModeRaw, l)
	s := &sender{
		cache: tikv.NewRegionCache(encoded),
		rpc:   tikv.NewRPCClient(tikv.WithCodec(encoded.GetCodec())),
		errs:  map[string]int{},
	}
	t.Cleanup(func() {
		s.cache.Close()
		s.rpc.Close()
		plain.Close()
	})
	return s
}

// send routes a request to the region containing a key and retries after region errors.
func (s *sender) send(ctx context.Context, key []byte, request *tikvrpc.Request) (*tikvrpc.Response, error) {
	b := tikv.NewBackofferWithVars(ctx, int(prompt.Milliseconds()), nil)
	for {
		at, err := s.cache.LocateKey(b, key)
		if err != nil {
			return nil, err
		}
		regionSender := tikv.NewRegionRequestSender(s.cache, s.rpc, oracle.NoopReadTSValidator{})
		regionSender.Stats = tikv.NewRegionRequestRuntimeStats()
		response, _, err := regionSender.SendReq(b, request, at.Region, prompt)
		for name, n := range regionSender.Stats.ErrStats {
			s.errs[name] += n
		}
		if err != nil {
			return nil, err
		}
		refused, err := response.GetRegionError()
		if err != nil {
			return nil, err
		}
		if refused == nil {
			return response, nil
		}
		if err := b.Backoff(tikv.BoRegionMiss(), fmt.Errorf("%v", refused)); err != nil {
			return nil, err
		}
	}
}

func (s *sender) put(ctx context.Context, key, value []byte) error {
	request := tikvrpc.NewRequest(tikvrpc.CmdRawPut, &kvrpcpb.RawPutRequest{Key: key, Value: value})
	response, err := s.send(ctx, key, request)
	if err != nil {
		return err
	}
	if text := response.Resp.(*kvrpcpb.RawPutResponse).Error; text != "" {
		return fmt.Errorf("%s", text)
	}
	return nil
}

// Each case gives the client one incorrect fact. The first put must hit the expected region error
// and still succeed. The next ten puts must not hit any errors, which shows that the cache is
// correct.
func TestRegionErrorsUpdateTheCache(t *testing.T) {
	cluster := startCluster(t)
	leader := leaderOf(t, cluster)
	follower := othersOf(cluster, leader)[0]
	peerOn := func(r *pd.Region, id uint64) *metapb.Peer {
		i := slices.IndexFunc(r.Meta.Peers, func(p *metapb.Peer) bool { return p.StoreId == id })
		return r.Meta.Peers[i]
	}
	var moved atomic.Bool // set once the leader's store has been reported with the follower's address
	for name, test := range map[string]struct {
		region func(*pd.Region)
		store  func(*metapb.Store)
		want   string // the client's name for the error
	}{
		"another_leader":       {region: func(r *pd.Region) { r.Leader = peerOn(r, follower) }, want: "not_leader"},
		"an_old_epoch":         {region: func(r *pd.Region) { r.Meta.RegionEpoch.Version-- }, want: "epoch_not_match"},
		"an_old_configuration": {region: func(r *pd.Region) { r.Meta.RegionEpoch.ConfVer-- }, want: "epoch_not_match"},
		"a_future_epoch": {
			region: func(r *pd.Region) { r.Meta.RegionEpoch.Version += 5 },
			want:   "epoch_not_match",
		},
		"another_region": {region: func(r *pd.Region) { r.Meta.Id += 1000 }, want: "region_not_found"},
		"peers_that_were_replaced": {
			region: func(r *pd.Region) {
				for _, p := range r.Meta.Peers {
					p.Id += 1000
				}
				r.Leader = peerOn(r, leader)
			},
			want: "mismatch_peer_id",
		},
		"a_store_at_another's_address": {
			region: func(r *pd.Region) { r.Leader = peerOn(r, leader) },
			store: func(s *metapb.Store) {
				if s.Id == leader && moved.CompareAndSwap(false, true) {
					s.Address = cluster.Addr(follower)
				}
			},
			want: "store_not_match",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSender(t, cluster.SchedulerAddr(), &outdatedPD{region: test.region, store: test.store})
			ctx, cancel := context.WithTimeout(t.Context(), prompt)
			defer cancel()
			begun := time.Now()
			require.NoError(t, s.put(ctx, []byte("k"), []byte(name)), "after %v, errors %v", time.Since(begun), s.errs)
			assert.NotZero(t, s.errs[test.want], "want %s among it", test.want)
			s.errs = map[string]int{}
			for range 10 {
				check(t, s.put(ctx, []byte("k"), []byte(name)))
			}
			assert.Empty(t, s.errs)
			t.Logf("corrected after %v", time.Since(begun).Round(time.Millisecond))
		})
	}
}

// A 10 MiB batch is too large for a raft entry. The test builds the request itself because the raw
// client never sends batches this large.
func TestTooLargeBatchIsRefusedWithoutRetries(t *testing.T) {
	for _, test := range []struct {
		name      string
		scheduler string
		accepted  bool // a single store has no raft log, so only the engine limits the size
	}{
		{"three_stores", startCluster(t).SchedulerAddr(), false},
		{"one_store", start(t, "pebble").SchedulerAddr(), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSender(t, test.scheduler, &outdatedPD{})
			put := &kvrpcpb.RawBatchPutRequest{}
			for i := range 2 {
				put.Pairs = append(put.Pairs, &kvrpcpb.KvPair{
					Key:   fmt.Appendf(nil, "half%d", i),
					Value: make([]byte, 5<<20),
				})
			}
			ctx, cancel := context.WithTimeout(t.Context(), prompt)
			defer cancel()
			_, err := s.send(ctx, put.Pairs[0].Key, tikvrpc.NewRequest(tikvrpc.CmdRawBatchPut, put))
			if test.accepted {
				check(t, err)
				return
			}
			require.Error(t, err)
			require.NoError(t, ctx.Err())
			assert.ErrorContains(t, err, "raft_entry_too_large")
			assert.ErrorContains(t, err, "entry_size:104") // the leading digits of 10 MiB in bytes
			assert.Equal(t, 1, s.errs["raft_entry_too_large"])
			check(t, s.put(ctx, []byte("after"), []byte("v")))
		})
	}
}
