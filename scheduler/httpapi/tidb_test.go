// Tests for the requests that TiDB and its tools send.

package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

// Several clients pause balancing, either with a label rule or by pausing a scheduler. Balancing
// stays paused until the last of these pauses ends.
func TestBalancingResumesWhenTheLastImportEnds(t *testing.T) {
	h := newHarness(t)
	// The handler tracks the pauses, so all requests that change a pause must use the same handler.
	handler := New(h.server, http.DefaultTransport)
	pausedAfter := func(method, path, body string) bool {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(method, prefix+path, strings.NewReader(body)))
		require.Equal(t, http.StatusOK, w.Code, w.Body)
		return len(get[[]string](h, "/schedulers?status=paused")) > 0
	}
	const deny = `{"id": %q, "labels": [{"key": "schedule", "value": "deny", "ttl": "5m0s"}]}`
	assert.False(t, pausedAfter("POST", "/schedulers/all", `{"delay": 0}`)) // ends the harness's pause

	// Two pauses begin, then end one after the other.
	assert.True(t, pausedAfter("POST", "/config/region-label/rule", fmt.Sprintf(deny, "a")))
	assert.True(t, pausedAfter("POST", "/schedulers/balance-leader-scheduler", `{"delay": 300}`))
	assert.True(t, pausedAfter("PATCH", "/config/region-label/rules", `{"deletes": ["a"]}`))
	assert.False(t, pausedAfter("POST", "/schedulers/balance-leader-scheduler", `{"delay": 0}`))

	// A pause that no one ends expires after its time to live, which is 300 seconds.
	assert.True(t, pausedAfter("POST", "/config/region-label/rule", fmt.Sprintf(deny, "of a client that dies")))
	h.seconds.Add(400)
	assert.Empty(t, get[[]string](h, "/schedulers?status=paused"))
}

func TestRulesThatWouldHaveNoEffectAreRefused(t *testing.T) {
	h := newHarness(t)
	for request, want := range map[string]int{
		`POST /config/placement-rule?partial=true [{"group_id": "TiDB_DDL_7"}]`:                          200,
		`POST /config/placement-rule?partial=true [{"group_id": "TiDB_DDL_7", "rules": [{"count": 5}]}]`: 400,
		`POST /config/rules/batch [{"id": "r", "action": "del"}]`:                                        200,
		`POST /config/rules/batch [{"id": "r", "action": "add"}]`:                                        400,
		`POST /config/region-label/rule {"labels": [{"key": "merge_option", "value": "deny"}]}`:          400,
		`POST /config/region-label/rule {"labels": [{"key": "schedule", "value": "deny"}]}`:              400,
		`PATCH /config/region-label/rules {"sets": [{"id": "r"}]}`:                                       400,
	} {
		assert.Equal(t, want, h.send(request).Code, request)
	}
}

func TestSettingWithATimeToLiveEndsByItself(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		count := func() any { return get[map[string]any](h, "/config/schedule")["max-snapshot-count"] }
		h.ok(`POST /config {"max-snapshot-count": 3}`)
		h.ok(`POST /config?ttlSecond=5 {"schedule.max-snapshot-count": 9}`)
		assert.EqualValues(t, 9, count())
		time.Sleep(6 * time.Second)
		assert.EqualValues(t, 3, count())
	})
}

func TestResetRaisesTheSavedBoundOfTimestamps(t *testing.T) {
	h := newHarness(t)
	const (
		inAnHour    = (startSeconds + 3600) * 1000 // in milliseconds since 1970
		logicalBits = 18                           // a timestamp is milliseconds<<logicalBits, plus a counter
		timestamp   = uint64(inAnHour) << logicalBits
	)
	h.ok(fmt.Sprintf(`POST /admin/reset-ts {"tso": "%d"}`, timestamp))
	h.ok(`POST /admin/reset-ts {"tso": "1"}`) // an old timestamp must not lower the bound

	tooFarAhead := fmt.Sprintf(`POST /admin/reset-ts {"tso": "%d"}`, 2*timestamp) // about 30 years ahead
	assert.Equal(t, http.StatusBadRequest, h.send(tooFarAhead).Code)

	records, err := h.member.Load(t.Context(), "timestamp")
	require.NoError(t, err)
	var saved struct{ Bound int64 }
	require.NoError(t, json.Unmarshal(records["timestamp"], &saved))
	assert.Greater(t, saved.Bound, int64(inAnHour))
}
