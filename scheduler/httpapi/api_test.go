// Tests for the HTTP API. Each test starts from newHarness: stores 1 to 4, and regions 10, 20 and
// 30, which start at "", "g" and "p q". Each region has replicas on stores 1 to 3 and its leader on
// store 1. Region 20 has peers 21, 22 and 23, and so on.

package httpapi

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/virtualtime"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

func TestStoreHasTheShapeOfPD(t *testing.T) {
	// The scheduler's clock advances even while the wall clock is frozen, so the seconds in
	// last_heartbeat_ts vary. The pattern matches a time such as "T01:46:40.003Z".
	seconds := regexp.MustCompile(`T01:46:[\d.]+Z`)
	store := seconds.ReplaceAllString(newHarness(t).ok("GET /store/1"), "T01:46:40Z")
	assert.JSONEq(t, `{
		"store": {"id": 1, "address": "kv:1", "status_address": "", "version": "", "state": 0, "state_name": "Up"},
		"status": {"capacity": "1TiB", "available": "1.5GiB", "used_size": "0B", "leader_count": 3, "region_count": 3, "region_size": 60,
			"last_heartbeat_ts": "2001-09-09T01:46:40Z"}}`, store)
}

func TestDrainCanBeUndone(t *testing.T) {
	h := newHarness(t)
	h.ok("DELETE /store/3")
	assert.Equal(t, balance.Offline, get[storeJSON](h, "/store/3").Store.StateName)
	assert.Contains(t, h.ok("GET /stores?state=1"), `"count": 1`)
	assert.Contains(t, h.ok("GET /regions/check/offline-peer"), `"count": 3`)
	h.ok("POST /store/3/state?state=Up")
	assert.Equal(t, balance.Up, get[storeJSON](h, "/store/3").Store.StateName)
}

func TestRegionsAreSelected(t *testing.T) {
	h := newHarness(t)
	// Region 20 now has a pending peer and a size of 0. In hexadecimal, "h" is 68.
	h.heartbeat(20, cluster.RegionInfo{Pending: []uint64{22}})
	for path, want := range map[string][]uint64{
		"/regions":                           {10, 20, 30},
		"/regions/key?key=h&limit=1":         {20},
		"/regions/key?end_key=68&format=hex": {10, 20},
		"/regions/key?key=z&end_key=a":       nil,
		"/regions/store/4":                   nil,
		"/regions/size?limit=2":              {30, 10},
		"/regions/check/pending-peer":        {20},
		"/regions/check/empty-region":        {20},
		"/regions/check/miss-peer":           nil,
	} {
		var got []uint64
		for _, r := range get[struct{ Regions []regionJSON }](h, path).Regions {
			got = append(got, r.ID)
		}
		assert.Equal(t, want, got, path)
	}
}

// "p+a" means "p a", which sorts before "p q", the start of region 30. "p%2Ba" means "p+a", which
// sorts after it.
func TestKeyInThePathIsEscapedAsInAQuery(t *testing.T) {
	h := newHarness(t)
	for key, want := range map[string]uint64{"": 10, "p+a": 20, "p%2Ba": 30, "h%2F%2F%00": 20, "FF?format=hex": 30} {
		assert.Equal(t, want, get[regionJSON](h, "/region/key/"+key).ID, key)
	}
}

func TestHotWritesCountForAllReplicas(t *testing.T) {
	h := newHarness(t)
	for range 3 { // a single heartbeat doesn't make a region hot
		h.heartbeat(20, cluster.RegionInfo{
			Flow: cluster.Flow{Written: cluster.Rate{Bytes: 1 << 20, Keys: 9}, Measured: true},
		})
	}
	hot := get[map[string]hotStores](h, "/hotspot/regions/write")
	leader := hotPeerJSON{StoreID: 1, RegionID: 20, IsLeader: true, Bytes: 1 << 20, Keys: 9}
	want := hotStores{1: {Bytes: 1 << 20, Keys: 9, Count: 1, Peers: []hotPeerJSON{leader}}}
	assert.Equal(t, want, hot["as_leader"])
	assert.Len(t, hot["as_peer"], 3)
	assert.Empty(t, get[map[string]hotStores](h, "/hotspot/regions/read")["as_leader"])
}

func TestOperatorsStartOnRequest(t *testing.T) {
	for request, want := range map[string]string{
		`"transfer-leader", "to_store_id": 2`: "transfer leadership to store 2",
		`"add-peer", "store_id": 4`:           "add a learner on store 4, promote the learner on store 4",
		`"remove-peer", "store_id": 1`:        "transfer leadership to store 2, remove the replica on store 1",
		`"transfer-peer", "from_store_id": 3, "to_store_id": 4`: "promote the learner on store 4, " +
			"remove the replica on store 3",
	} {
		h := newHarness(t)
		h.ok(`POST /operators {"region_id": 10, "name": ` + request + `}`)
		assert.Contains(t, h.ok("GET /operators/10"), want)
	}
}

func TestMergeToTheRightNamesTheMergeThatWorks(t *testing.T) {
	h := newHarness(t)
	refusal := h.send(`POST /operators {"name": "merge-region", "source_region_id": 10, "target_region_id": 20}`)
	assert.Equal(t, 400, refusal.Code)
	assert.Contains(t, refusal.Body.String(), "merge 20 10")

	h.ok(`POST /operators {"name": "merge-region", "source_region_id": 20, "target_region_id": 10}`)
	assert.Contains(t, h.ok("GET /operators/20"), "merge into the neighbour")
}

const transferLeader = `POST /operators {"name": "transfer-leader", "region_id": 10, "to_store_id": 2}`

func TestRegionHasOneOperator(t *testing.T) {
	h := newHarness(t)
	h.ok(transferLeader)
	assert.Contains(t, h.send(transferLeader).Body.String(), "cancel its operator")
}

func TestCancelledOperatorStaysInTheHistory(t *testing.T) {
	h := newHarness(t)
	h.ok(transferLeader)
	h.ok("DELETE /operators/10")
	assert.Empty(t, get[[]string](h, "/operators"))
	assert.Len(t, get[[]string](h, "/operators/records"), 1)
	assert.Empty(t, get[[]string](h, "/operators/records?from=2000000000")) // far in the future
}

func TestLeaderPoliciesAreSchedulers(t *testing.T) {
	h := newHarness(t)
	h.ok(`POST /schedulers {"name": "evict-leader-scheduler", "store_id": 1}`)
	h.ok(`POST /scheduler-config/evict-leader-scheduler/config {"store_id": 2}`)
	h.ok("DELETE /scheduler-config/evict-leader-scheduler/delete/1")
	assert.JSONEq(t, `{"store-id-ranges": {"2": [{"start-key": "", "end-key": ""}]}}`,
		h.ok("GET /scheduler-config/evict-leader-scheduler/list"))
	assert.Contains(t, get[[]string](h, "/schedulers"), "evict-leader-scheduler")
	h.ok("DELETE /schedulers/evict-leader-scheduler")
	assert.Equal(t, builtIn, get[[]string](h, "/schedulers"))
}

func TestLeadersOfARangeAreScattered(t *testing.T) {
	h := newHarness(t)
	h.ok(`POST /schedulers {"name": "scatter-range-scheduler", "start_key": "g"}`)
	assert.Equal(t, []string{"region 20: scatter leaders (transfer leadership to store 2)"},
		get[[]string](h, "/operators"))
}

// The harness has paused balancing. Store 1 leads all regions and store 4 is empty, so operators
// must start as soon as a delay of 0 ends the pause.
func TestPauseStopsBalancing(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		time.Sleep(time.Second)
		assert.Empty(t, get[[]string](h, "/operators"))
		h.ok(`POST /schedulers/all {"delay": 0}`)
		time.Sleep(time.Second)
		assert.NotEmpty(t, get[[]string](h, "/operators"))
	})
}

// The store is silent for 15, 30 and 45 seconds. It counts as disconnected after 20 seconds and as
// down after 40.
func TestSilentStoreIsDisconnectedAndThenDown(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.ok(`POST /config {"max-store-down-time": "40s"}`)
		for _, want := range []balance.StoreStatus{balance.Up, balance.Disconnected, balance.Down} {
			h.seconds.Add(15)
			time.Sleep(time.Second) // wait for a patrol
			assert.Equal(t, want, get[storeJSON](h, "/store/1").Store.StateName)
		}
	})
}

func TestNextLeaderHasTheSettings(t *testing.T) {
	h := newHarness(t)
	h.ok(`POST /config {"max-replicas": 5, "location-labels": "rack"}`)
	h.ok(`POST /config {"replication.location-labels": "zone,host"}`)
	h.server.Close(t.Context())
	h.start()
	assert.JSONEq(t, `{"max-replicas": 5, "location-labels": "zone,host"}`, h.ok("GET /config/replicate"))
}

func TestConfigShowsEverySetting(t *testing.T) {
	shown := newHarness(t).ok("GET /config")
	settings := server.BalanceFlags(&balance.Options{})
	settings.VisitAll(func(f *pflag.Flag) { assert.Contains(t, shown, `"`+f.Name+`"`) })
}

func TestBadRequestsSayWhatToDoAndChangeNothing(t *testing.T) {
	h := newHarness(t)
	// Region 20's replica on store 2 is behind, so it can't become leader, and the region needs
	// both of its other replicas. No store or region has id 9.
	h.heartbeat(20, cluster.RegionInfo{Pending: []uint64{22}})
	state := func() string {
		return h.ok("GET /stores") + h.ok("GET /operators") + h.ok("GET /schedulers") + h.ok("GET /config")
	}
	before := state()
	for _, c := range []struct {
		request string
		status  int
		advice  string
	}{
		{"GET /config/rules", 404, "doc/operations/pd-api.md"},
		{"GET /store/x", 400, "use a number"},
		{"DELETE /store/9", 404, "invalid store ID"},
		{"POST /store/1/state?state=Tombstone", 400, "use Up or Offline"},
		{"GET /region/id/9", 404, "lists them all"},
		{"GET /region/key/x?format=hex", 400, "hexadecimal"},
		{"GET /regions/check/x", 404, "miss-peer"},
		{"DELETE /operators/10", 404, "earlier ones"},
		{"POST /operators {", 400, "send a JSON object"},
		{`POST /operators {"name": "x"}`, 400, "use transfer-leader"},
		{`POST /operators {"name": "add-peer", "region_id": 9, "store_id": 4}`, 400, "check the id"},
		{`POST /operators {"name": "add-peer", "region_id": 10}`, 400, "name one store"},
		{`POST /operators {"name": "add-peer", "region_id": 10, "store_id": 2}`, 400, "doesn't have one yet"},
		{`POST /operators {"name": "add-peer", "region_id": 10, "store_id": 9}`, 400, "that is up"},
		{`POST /operators {"name": "remove-peer", "region_id": 20, "store_id": 3}`, 503, "not have a majority"},
		{`POST /operators {"name": "remove-peer", "region_id": 20, "store_id": 1}`, 503, "not have a majority"},
		{`POST /operators {"name": "transfer-peer", "region_id": 10, "from_store_id": 2}`, 400, "to_store_id"},
		{`POST /operators {"name": "transfer-leader", "region_id": 20, "to_store_id": 2}`, 503, "healthy voter"},
		{`POST /operators {"name": "merge-region", "source_region_id": 30, "target_region_id": 10}`,
			400, "not neighbours"},
		{`POST /operators {"name": "split-region", "region_id": 10, "keys": ["7A"]}`, 400, "outside region 10"},
		{`POST /schedulers {"name": "evict-leader-scheduler", "store_id": 9}`, 404, "invalid store ID"},
		{"DELETE /schedulers/balance-leader-scheduler", 400, "pause all"},
		{`POST /config {"max-replicas": 4, "location-labels": "zone"}`, 400, "odd number"},
		{`POST /config {"max-replicas": 5, "x": 1}`, 400, "no setting"},
		{`POST /config {"max-snapshot-count": 0}`, 400, "at least 1"},
		{`POST /config {"max-store-down-time": 5}`, 400, "duration"},
		{`POST /config {"location-labels": ["zone"]}`, 400, "zone,host"},
	} {
		w := h.send(c.request)
		assert.Equal(t, c.status, w.Code, c.request)
		assert.Contains(t, w.Body.String(), c.advice, c.request)
		assert.Equal(t, 1, strings.Count(w.Body.String(), "\n"), "%s: want one line", c.request)
	}
	assert.Equal(t, before, state())
}

func TestFollowerRedirectsToTheLeader(t *testing.T) {
	h := newHarness(t)
	h.member = follower{h.member} // the next scheduler is never elected
	h.start()
	w := h.send("POST /store/1/state?state=Up")
	assert.Equal(t, http.StatusTemporaryRedirect, w.Code)
	assert.Equal(t, "http://127.0.0.1:1/pd/api/v1/store/1/state?state=Up", w.Header().Get("Location"))
}

func TestOnlyTheLeaderHasMetricsOfTheCluster(t *testing.T) {
	h := newHarness(t)
	h.heartbeat(20, cluster.RegionInfo{Pending: []uint64{22}})
	metrics := h.metrics()
	for _, want := range []string{
		`pd_cluster_status{type="store_up_count"} 4`,
		`pd_cluster_status{type="region_count"} 9`,
		`pd_scheduler_store_status{address="kv:1",store="1",type="leader_count"} 3`,
		`pd_regions_status{type="pending-peer-region-count"} 1`,
	} {
		assert.Contains(t, metrics, want+"\n")
	}
	h.member = follower{h.member} // the next scheduler is never elected
	h.start()
	assert.NotContains(t, h.metrics(), "pd_cluster_status")
}

func TestSchedulerServesProfiles(t *testing.T) {
	res := newHarness(t).serve(httptest.NewRequest("GET", "/debug/pprof/goroutine?debug=1", nil))
	assert.Contains(t, res.Body.String(), "goroutine profile: total")
}
