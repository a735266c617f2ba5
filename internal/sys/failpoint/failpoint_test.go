package failpoint

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

// newSet returns a Set with the points "a" and "b". Point "a" has the given action, and point "b"
// is off. The task "crash" only increments *crashes.
func newSet(t *testing.T, action string) (s *Set, crashes *int) {
	t.Helper()
	crashes = new(int)
	s = NewSet([]string{"a", "b"}, slog.New(slog.DiscardHandler), func() { *crashes++ })
	require.NoError(t, s.Enable("a", action))
	return s, crashes
}

// failures hits a point the given number of times and returns how many hits failed.
func failures(s *Set, name string, hits int) (n int) {
	for range hits {
		if s.Hit(name) != nil {
			n++
		}
	}
	return n
}

func TestActionsChooseTheHits(t *testing.T) {
	for action, want := range map[string]int{
		"fail":      1000,
		"3*fail":    3,
		"0*fail":    0,
		"0%fail":    0,
		"100%fail":  1000,
		"50%7*fail": 7,
		"off":       0,
	} {
		s, _ := newSet(t, action)
		assert.Equal(t, want, failures(s, "a", 1000), action)
		assert.Equal(t, want, s.States()[0].Fired, action)
		assert.Zero(t, failures(s, "b", 10), "a point that doesn't have the action %s", action)
	}
	s, _ := newSet(t, "20%fail")
	assert.InDelta(t, 2000, failures(s, "a", 10000), 400) // ten standard deviations
}

func TestCrashEndsTheProcess(t *testing.T) {
	s, crashes := newSet(t, "crash")
	require.NoError(t, s.Hit("a"))
	assert.Equal(t, 1, *crashes)
}

// All points are cleared after one second, which interrupts any longer wait.
func TestWaitsEndWithTheirTimeOrTheirAction(t *testing.T) {
	for action, want := range map[string]time.Duration{
		"sleep(30)":   30 * time.Millisecond,
		"sleep(5000)": time.Second,
		"pause":       time.Second,
	} {
		virtualtime.Test(t, func(t *testing.T) {
			s, _ := newSet(t, action)
			timer := time.AfterFunc(time.Second, s.Clear)
			defer timer.Stop()
			begun := time.Now()
			require.NoError(t, s.Hit("a"))
			assert.Equal(t, want, time.Since(begun), action)
		})
	}
}

func TestInvalidActionChangesNothing(t *testing.T) {
	s, _ := newSet(t, "fail")
	for _, action := range []string{
		"", "die", "101%fail", "-1*fail", "3*20%fail", "sleep", "sleep(1s)", "sleep(99999999999999999999)",
	} {
		assert.ErrorContains(t, s.Enable("a", action), "use crash, pause", action)
	}
	assert.ErrorContains(t, s.Enable("c", "fail"), "use one of a, b")
	assert.ErrorIs(t, s.Hit("a"), ErrInjected)
}

func TestNilSetHasNoPoints(t *testing.T) {
	var s *Set
	s.Clear()
	assert.NoError(t, s.Hit("a"))
}

func TestPointsAreSetOverHTTP(t *testing.T) {
	s, _ := newSet(t, "pause")
	mux := http.NewServeMux()
	s.Register(mux)
	send := func(method, path, body string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
		return w
	}
	assert.Equal(t, http.StatusOK, send("DELETE", "/fail/a", "").Code)
	assert.Equal(t, http.StatusOK, send("PUT", "/fail/b", "2*fail\n").Code)
	assert.Equal(t, http.StatusBadRequest, send("PUT", "/fail/b", "die").Code)
	assert.ErrorIs(t, s.Hit("b"), ErrInjected)
	assert.JSONEq(t, `[{"name":"a","action":"off","fired":0},{"name":"b","action":"2*fail","fired":1}]`,
		send("GET", "/fail", "").Body.String())
}
