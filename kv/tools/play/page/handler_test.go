// The HTTP handler, with a fake cluster. The store and regionOn helpers are in state_test.go.

package page

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/listener"
	"tinykv/kv/region"
	"tinykv/kv/tools/play"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/server"
)

// testCluster is a cluster and its scheduler. Its fields may change while the page is being served.
type testCluster struct {
	mu      sync.Mutex
	stores  []play.Store
	regions []scheduler.RegionInfo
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

// serve serves the cluster's page. The "fail" command fails; any other echoes its line.
func (c *testCluster) serve(t *testing.T) *httptest.Server {
	handler := New(Config{
		Cluster:   c,
		Scheduler: c,
		Health:    c.Health,
		Run: func(_ context.Context, line string) (string, error) {
			if line == "fail" {
				return "", errors.New("it failed")
			}
			return line + "\n", nil
		},
	})
	server := httptest.NewServer(listener.NewHTTPServer(handler, nil).Handler)
	t.Cleanup(server.Close)
	return server
}

// send sends a request with the given headers and returns the status and body.
func send(t *testing.T, method, url, body string, header map[string]string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	for name, value := range header {
		r.Header.Set(name, value)
	}
	r.Host = r.Header.Get("Host") // net/http sends this field and ignores a header of the same name
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(text)
}

var asJSON = map[string]string{"Content-Type": "application/json"}

func TestRunReturnsTheOutputOrTheError(t *testing.T) {
	server := (&testCluster{}).serve(t)
	_, answer := send(t, "POST", server.URL+"/run", `{"command": "kill 2"}`, asJSON)
	assert.JSONEq(t, `{"output": "kill 2\n", "error": ""}`, answer)
	_, answer = send(t, "POST", server.URL+"/run", `{"command": "fail"}`, asJSON)
	assert.JSONEq(t, `{"output": "", "error": "it failed"}`, answer)
}

func TestRequestsThatOtherWebsitesCauseAreRefused(t *testing.T) {
	server := (&testCluster{}).serve(t)
	for name, header := range map[string]map[string]string{
		"other origin":           {"Content-Type": "application/json", "Origin": "http://example.com"},
		"other site":             {"Content-Type": "application/json", "Sec-Fetch-Site": "cross-site"},
		"DNS rebinding":          {"Content-Type": "application/json", "Host": "example.com:80"},
		"form of another site":   {"Content-Type": "text/plain"},
		"request without a type": {},
	} {
		status, answer := send(t, "POST", server.URL+"/run", `{"command": "kill 2"}`, header)
		assert.GreaterOrEqual(t, status, http.StatusBadRequest, name)
		assert.NotContains(t, answer, "kill 2", name)
	}
	status, _ := send(t, "GET", server.URL+"/events", "", map[string]string{"Host": "example.com:80"})
	assert.Equal(t, http.StatusForbidden, status)
}

// Region 7 has replicas on stores 1 and 2. Its leader moves from store 1 to store 2.
func TestEventsSendTheStateAndThenItsChanges(t *testing.T) {
	c := &testCluster{
		stores:  []play.Store{store(1, 7), store(2)},
		regions: []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)},
	}
	response, err := http.Get(c.serve(t).URL + "/events")
	require.NoError(t, err)
	defer response.Body.Close()
	events := bufio.NewScanner(response.Body)
	next := func() (m message) {
		require.True(t, events.Scan())
		require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(events.Text(), "data: ")), &m))
		require.True(t, events.Scan()) // an empty line ends the event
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
