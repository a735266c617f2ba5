// Waiting for operators, with a fake scheduler. The tests in package main use a real one.

package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
	scheduler "tinykv/scheduler/client"
)

// fakeScheduler knows about region 7 and one store per address in statuses. Its HTTP API responds
// to each request with the next status code in a script. If the last code is 200, store 2 becomes
// the region's leader when that response is sent.
type fakeScheduler struct {
	Scheduler // for the methods that no test calls

	url      string
	leader   atomic.Uint64 // the store that leads region 7
	methods  chan string   // the HTTP method of each request
	statuses []string      // the stores' status addresses
}

func newFakeScheduler(t *testing.T, script ...int) *fakeScheduler {
	s := &fakeScheduler{methods: make(chan string, len(script))}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := script[len(s.methods)] // methods has one element per earlier request
		s.methods <- r.Method
		if len(s.methods) == len(script) && code == http.StatusOK {
			s.leader.Store(2)
		}
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode("the reason")
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *fakeScheduler) Members(context.Context) (scheduler.Members, error) {
	return scheduler.Members{Leader: scheduler.Member{URLs: []string{s.url}}}, nil
}

func (s *fakeScheduler) RegionByID(_ context.Context, id uint64) (scheduler.RegionInfo, bool, error) {
	return scheduler.RegionInfo{
		Region: region.Region{ID: 7},
		Leader: region.Peer{StoreID: s.leader.Load()},
	}, id == 7, nil
}

func (s *fakeScheduler) Stores(context.Context) (stores []scheduler.StoreInfo, err error) {
	for _, addr := range s.statuses {
		stores = append(stores, scheduler.StoreInfo{Store: scheduler.Store{StatusAddress: addr}})
	}
	return stores, nil
}

// step returns a context for one step of a test, with a generous timeout.
func step(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Each case asks for store 2 to lead region 7. A POST requests the operator, and a GET checks
// whether it is still running. Status 503 means "try again", 404 means the region has no operator,
// and 400 means the request was rejected.
func TestRequestForAnOperator(t *testing.T) {
	for name, c := range map[string]struct {
		script     []int    // the response status codes
		methods    []string // the expected requests
		errPattern string   // a regular expression; empty if the request succeeds
	}{
		"is not repeated while the operator runs": {
			script:  []int{200, 200, 200},
			methods: []string{"POST", "GET", "GET"},
		},
		"is repeated while the region is changing": {
			script:  []int{503, 503, 200},
			methods: []string{"POST", "POST", "POST"},
		},
		"is repeated if the operator has ended early": {
			script:  []int{200, 404, 200},
			methods: []string{"POST", "GET", "POST"},
		},
		"is not repeated if it is invalid": {
			script:     []int{400},
			methods:    []string{"POST"},
			errPattern: "^the reason$",
		},
		"is not repeated if the scheduler doesn't know its path": {
			script:     []int{404},
			methods:    []string{"POST"},
			errPattern: "not found: the reason$",
		},
		"can become invalid": {
			script:     []int{200, 404, 400},
			methods:    []string{"POST", "GET", "POST"},
			errPattern: "ended early.*the reason$",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFakeScheduler(t, c.script...)
			err := Regions{Scheduler: s}.TransferLeader(step(t), 7, 2)
			if c.errPattern == "" {
				assert.NoError(t, err)
			} else {
				assert.Regexp(t, c.errPattern, err)
			}
			var methods []string
			for len(s.methods) > 0 {
				methods = append(methods, <-s.methods)
			}
			assert.Equal(t, c.methods, methods)
		})
	}
}

// An earlier check left checksums at log index 9. In each case, either a replica still reports that
// index or the two replicas report different indexes.
func TestChecksumsOfAnotherCheckAreNotCompared(t *testing.T) {
	const earlierCheck = 9
	for _, indexes := range [][2]uint64{{9, 9}, {9, 10}, {10, 11}} {
		replicas := []statusapi.RegionStatus{
			{Checksum: statusapi.Checksum{Index: indexes[0]}},
			{Checksum: statusapi.Checksum{Index: indexes[1]}},
		}
		_, err := compare([]uint64{1, 2}, replicas, earlierCheck)
		assert.ErrorIs(t, err, ErrRetry, "at %v", indexes)
	}
}

// Stores 1 and 2 both report region 7, whose leader is on store 1. Each store reports its own id as
// the region size, so the size shows whose report Status chose.
func TestStatusComesFromTheLeaders(t *testing.T) {
	s := &fakeScheduler{statuses: []string{"127.0.0.1:1"}} // an unresponsive store is skipped
	for _, id := range []uint64{1, 2} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(statusapi.Status{
				StoreID: id,
				Regions: []statusapi.RegionStatus{{ID: 7, LeaderStore: 1, Size: id}},
			})
		}))
		defer server.Close()
		s.statuses = append(s.statuses, server.Listener.Addr().String())
	}
	regions, err := Regions{Scheduler: s}.Status(step(t))
	require.NoError(t, err)
	require.Len(t, regions, 1)
	assert.Equal(t, uint64(1), regions[7].Size)
}
