// The HTTP handler, with a fake cluster. The store and regionOn helpers are in state_test.go.

package page

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/listener"
	"tinykv/kv/region"
	"tinykv/kv/tools/play"
	"tinykv/kv/tools/shell"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/server"
)

// testCluster is a cluster and its scheduler. Its fields may change while the page is being served.
type testCluster struct {
	mu      sync.Mutex
	stores  []play.Store
	regions []scheduler.RegionInfo
	values  largeValues
}

func (c *testCluster) List(context.Context) []play.Store {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stores
}

func (*testCluster) Operators() []server.StartedOperator { return nil }

func (*testCluster) Stores(context.Context) ([]scheduler.StoreInfo, error) { return nil, nil }

func (*testCluster) Health(context.Context) (scheduler.Health, error) { return nil, nil }

func (*testCluster) API(context.Context) (scheduler.API, error) { return scheduler.RawAPI, nil }

func (c *testCluster) ScanRegions(context.Context, region.Range, int) ([]scheduler.RegionInfo, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.regions, nil
}

// serve serves the cluster's page and returns its WebSocket URL. Its shell has only c.values.
func (c *testCluster) serve(t *testing.T) string {
	opts := shell.Options{KV: func(string) shell.KV { return &c.values }, Files: true}
	handler := New(Config{Cluster: c, Scheduler: c, Health: c.Health, Shell: opts})
	server := httptest.NewServer(listener.NewHTTPServer(handler, nil).Handler)
	t.Cleanup(server.Close)
	return "ws" + strings.TrimPrefix(server.URL, "http")
}

func dial(t *testing.T, url string) *websocket.Conn {
	t.Helper()
	conn, _, err := new(websocket.Dialer).DialContext(t.Context(), url, nil)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// replyTo returns the reply to a line in a new session on a new cluster.
func replyTo(t *testing.T, line string) reply { return (&testCluster{}).replyTo(t, line) }

func (c *testCluster) replyTo(t *testing.T, line string) (r reply) {
	t.Helper()
	conn := dial(t, c.serve(t)+"/session")
	require.NoError(t, conn.ReadJSON(&r))
	require.NoError(t, conn.WriteJSON(request{Line: line}))
	require.NoError(t, conn.ReadJSON(&r))
	return r
}

func TestSessionRepliesWithTheOutputOrTheError(t *testing.T) {
	assert.Equal(t, reply{Output: "lock\n", State: shell.State{Prompt: "tinykv> ", CF: "lock"}}, replyTo(t, "cf lock"))
	assert.True(t, replyTo(t, "nonsense").Failed)
}

func TestSessionHasNoAccessToFiles(t *testing.T) {
	assert.Contains(t, replyTo(t, "import index.html").Notice, "no access to files")
}

func TestLineAboveTheLimitIsNamed(t *testing.T) {
	assert.Contains(t, replyTo(t, strings.Repeat("k", shell.MaxLineBytes)).Notice, "longer than 64 MiB")
}

// largeValues has a value of 1 MiB for every key. It implements only BatchGet.
type largeValues struct {
	shell.KV
	fetched atomic.Int64
}

func (v *largeValues) BatchGet(_ context.Context, keys [][]byte) (values [][]byte, _ error) {
	v.fetched.Add(int64(len(keys)))
	for range keys {
		values = append(values, make([]byte, 1<<20))
	}
	return values, nil
}

func TestSessionFetchesOnlyTheValuesThatItShows(t *testing.T) {
	var c testCluster
	r := c.replyTo(t, "batch-get a b c d e f")
	assert.Equal(t, maxOutputBytes, len(r.Output))
	assert.Contains(t, r.Notice, "shows only the first 256 KiB")
	assert.EqualValues(t, 1, c.values.fetched.Load())
}

func TestOutputIsCutBetweenCharacters(t *testing.T) {
	var output limitedBuffer
	_, err := output.Write([]byte(strings.Repeat("键", maxOutputBytes)))
	require.Error(t, err)
	assert.Equal(t, strings.Repeat("键", maxOutputBytes/len("键")), output.take())
}

func TestRequestsThatOtherWebsitesCauseAreRefused(t *testing.T) {
	url := (&testCluster{}).serve(t)
	for name, header := range map[string]http.Header{
		"other origin":  {"Origin": {"http://example.com"}},
		"other port":    {"Origin": {"http://127.0.0.1:1"}},
		"DNS rebinding": {"Host": {"example.com:80"}, "Origin": {"http://example.com:80"}},
	} {
		for _, path := range []string{"/session", "/events"} {
			_, response, err := new(websocket.Dialer).DialContext(t.Context(), url+path, header)
			require.ErrorIs(t, err, websocket.ErrBadHandshake, name)
			assert.Equal(t, http.StatusForbidden, response.StatusCode, name)
		}
	}
}

// Region 7 has replicas on stores 1 and 2. Its leader moves from store 1 to store 2.
func TestEventsSendTheStateAndThenItsChanges(t *testing.T) {
	c := &testCluster{
		stores:  []play.Store{store(1, 7), store(2)},
		regions: []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)},
	}
	events := dial(t, c.serve(t)+"/events")
	next := func() (m message) {
		require.NoError(t, events.ReadJSON(&m))
		return m
	}
	first := next()
	assert.Equal(t, uint64(1), first.State.Regions[0].Leader)
	assert.Empty(t, first.Events)

	c.mu.Lock()
	c.stores = []play.Store{store(1), store(2, 7)}
	c.mu.Unlock()
	second := next()
	assert.Equal(t, uint64(2), second.State.Regions[0].Leader)
	assert.Equal(t, []string{"region 7: leader moves from store 1 to store 2"}, second.Events)
}

func TestStateSaysWhetherThereAreMoreRegionsThanItShows(t *testing.T) {
	for _, regions := range []int{maxRegions, maxRegions + 1} {
		c := &testCluster{regions: make([]scheduler.RegionInfo, regions)}
		w := watcher{cfg: Config{Cluster: c, Scheduler: c, Health: c.Health}}
		m, _ := w.poll(t.Context())
		assert.Equal(t, maxRegions, len(m.State.Regions))
		assert.Equal(t, regions > maxRegions, m.State.MoreRegions, "%d regions", regions)
	}
}
