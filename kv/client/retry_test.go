// Tests of backoff, region error classification, and retries. They need no I/O: a scripted
// transport replaces the stores, and retries run in virtual time.

package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

// reg parses a region from "id start-end version", where "." means unbounded. For example, "1 .-.
// 1" is region 1, covering all keys, at version 1. The region has peers on stores 1 to 3, with IDs
// id*10+1 to id*10+3.
func reg(text string) region.Region {
	var bounds string
	r := region.Region{Epoch: region.Epoch{ConfVer: 1}}
	fmt.Sscan(text, &r.ID, &bounds, &r.Epoch.Version)
	start, end, _ := strings.Cut(strings.ReplaceAll(bounds, ".", ""), "-")
	r.Range = region.Range{Start: []byte(start), End: []byte(end)}
	for store := uint64(1); store <= 3; store++ {
		r.Peers = append(r.Peers, region.Peer{ID: r.ID*10 + store, StoreID: store})
	}
	return r
}

func TestBackoffDoublesWithinBoundsAndIsSeeded(t *testing.T) {
	const seed, noHint = 7, 0
	for why := range numReasons {
		bounds := backoffRanges[why]
		delays, sameSeed := newBackoff(seed), newBackoff(seed)
		full := bounds.min // each delay is between full/2 and full
		for i := range 40 {
			got := delays.next(why, noHint)
			assert.GreaterOrEqual(t, got, full/2, "reason %d, backoff %d", why, i)
			assert.LessOrEqual(t, got, full, "reason %d, backoff %d", why, i)
			assert.Equal(t, sameSeed.next(why, noHint), got)
			full = min(2*full, bounds.max)
		}
	}

	// A store's hint may exceed the bounds.
	assert.Equal(t, time.Minute, newBackoff(1).next(staleRegion, time.Minute))
}

func TestEveryRegionErrorIsClassified(t *testing.T) {
	withoutRegions := &errorpb.EpochNotMatch{}
	for _, c := range []struct {
		err  *errorpb.Error
		want errorAction
	}{
		{
			err:  &errorpb.Error{NotLeader: &errorpb.NotLeader{}},
			want: errorAction{cause: &region.NotLeaderError{}, reason: noLeader},
		},
		{
			err:  &errorpb.Error{EpochNotMatch: withoutRegions},
			want: errorAction{cause: &region.EpochNotMatchError{}, reason: staleRegion},
		},
		{
			err:  &errorpb.Error{RegionNotFound: &errorpb.RegionNotFound{}},
			want: errorAction{cause: errRegionMoved, reason: staleRegion},
		},
		{
			err:  &errorpb.Error{StoreNotMatch: &errorpb.StoreNotMatch{}},
			want: errorAction{cause: errRegionMoved, invalidateStore: true, reason: staleRegion},
		},
		{
			err:  &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{BackoffMs: 1 << 60}},
			want: errorAction{cause: errRegionMoved, reason: busy, backoffHint: maxBackoffHint},
		},
		{
			err:  &errorpb.Error{RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{}},
			want: errorAction{permanent: true},
		},
		{
			err:  &errorpb.Error{StaleCommand: &errorpb.StaleCommand{}},
			want: errorAction{reason: noLeader},
		},
		{
			err:  &errorpb.Error{Message: "new"}, // a kind the client doesn't recognize
			want: errorAction{cause: errRegionMoved, reason: staleRegion},
		},
	} {
		assert.Equal(t, c.want, classify(c.err), "%v", c.err)
	}
}

// scriptedTransport is a transport that responds to each attempt with the next region error.
type scriptedTransport struct {
	answers []*errorpb.Error // nil means success; the last answer repeats forever
	sent    []time.Duration  // when each attempt was sent, relative to began
	began   time.Time
}

func (s *scriptedTransport) send(context.Context, string, request) (Response, error) {
	s.sent = append(s.sent, time.Since(s.began))
	e := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	return &kvrpcpb.RawPutResponse{RegionError: e}, nil
}

func (s *scriptedTransport) close() error { return nil }

// newScriptedClient returns a client with a populated cache and a scripted transport.
func newScriptedClient(t *testing.T, answers ...*errorpb.Error) (*Client, *scriptedTransport) {
	// The scheduler is down. A test in virtual time must not use the real network or resolver.
	refuse := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed })
	c, err := New(Options{Scheduler: []string{"127.0.0.1:1"}, DialOptions: []grpc.DialOption{refuse}, Seed: 3})
	require.NoError(t, err)
	s := &scriptedTransport{answers: answers, began: time.Now()}
	c.stores = s
	r := reg("1 .-. 1")
	c.cache.Insert(r, r.Peers[0])
	for store := uint64(1); store <= 3; store++ {
		c.addresses[store] = fmt.Sprintf("kv%d:1", store)
	}
	return c, s
}

func TestServerIsBusyBackoffIsKept(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		busy := &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{BackoffMs: 1500}}
		c, s := newScriptedClient(t, busy, busy, nil)
		defer c.Close()
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
		require.Len(t, s.sent, 3)
		// This client's scheduler isn't responding. Only the first retry waits for it, briefly.
		assert.Equal(t, 1550*time.Millisecond, s.sent[1])
		assert.Equal(t, 1500*time.Millisecond, s.sent[2]-s.sent[1])
	})
}

// A round is the set of requests that one call sends concurrently. They may fail for different
// reasons, but they are all retried together after a single backoff.
func TestBusyStoreDeterminesTheBackoffOfItsRound(t *testing.T) {
	busyStore := outcome{err: errors.New("busy"), reason: busy}
	for reason := range numReasons {
		other := outcome{err: errors.New("other"), reason: reason}
		var busyFirst, busyLast round[string]
		busyFirst.noteRetry(busyStore)
		busyFirst.noteRetry(other)
		assert.Equal(t, busy, busyFirst.slowest.reason, "busy, then reason %d", reason)
		busyLast.noteRetry(other)
		busyLast.noteRetry(busyStore)
		assert.Equal(t, busy, busyLast.slowest.reason, "reason %d, then busy", reason)
	}
}

func TestFirstLeaderHintIsFollowedWithoutBackoff(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		r := reg("1 .-. 1")
		// moved returns an error that names the peer on the given store as the leader.
		moved := func(store int) *errorpb.Error {
			p := r.Peers[store-1]
			return &errorpb.Error{NotLeader: &errorpb.NotLeader{Leader: regionpb.FromPeer(p)}}
		}
		c, s := newScriptedClient(t, moved(2), moved(1), moved(2), nil)
		defer c.Close()
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
		require.Len(t, s.sent, 4)
		// Only the first retry is immediate.
		assert.Zero(t, s.sent[1])
		assert.NotZero(t, s.sent[2])
		assert.Greater(t, s.sent[3], s.sent[2])
	})
}

// A job sends two keys in sequence. The first key fails four times, so its delays grow (attempts 0
// to 4). The second key fails once (attempts 5 and 6) and is retried after the shortest delay.
func TestBackoffStartsAgainAfterProgress(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		electing := &errorpb.Error{StaleCommand: &errorpb.StaleCommand{}}
		c, s := newScriptedClient(t, electing, electing, electing, electing, nil, electing, nil)
		defer c.Close()
		put := job[[]byte]{
			ordered: true,
			key:     func(key []byte) []byte { return key },
			size:    func([]byte) int { return maxGroupBytes }, // each key needs its own request
			build: func([][]byte) builder {
				return func(regionLocation, *kvrpcpb.Context) request { return request{} }
			},
			done: func([][]byte, Response) error { return nil },
		}
		require.NoError(t, run(t.Context(), c, put, [][]byte{[]byte("a"), []byte("b")}))
		require.Len(t, s.sent, 7)
		assert.LessOrEqual(t, s.sent[6]-s.sent[5], backoffRanges[noLeader].min, "the first delay of the second key")
	})
}

func TestCallWithoutDeadlineUsesDefaultTimeout(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c, s := newScriptedClient(t, &errorpb.Error{StaleCommand: &errorpb.StaleCommand{}})
		defer c.Close()
		err := c.Raw().Put(t.Context(), []byte("a"), nil)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, DefaultTimeout, time.Since(s.began))
		// The client kept retrying, but with backoff.
		attempts := len(s.sent)
		assert.GreaterOrEqual(t, attempts, 20)
		assert.LessOrEqual(t, attempts, 200)
	})
}

func TestCloseInterruptsABackoff(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c, s := newScriptedClient(t, &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{BackoffMs: 3000}})
		time.AfterFunc(time.Second, func() { c.Close() })
		assert.ErrorIs(t, c.Raw().BatchPut(t.Context(), []Pair{{Key: []byte("a")}}), ErrClosed)
		assert.Equal(t, time.Second, time.Since(s.began))
	})
}

func TestTimeoutErrorNamesTheLastFailure(t *testing.T) {
	for what, call := range map[string]func(ctx context.Context, kv Raw) error{
		"put":       func(ctx context.Context, kv Raw) error { return kv.Put(ctx, []byte("a"), nil) },
		"batch put": func(ctx context.Context, kv Raw) error { return kv.BatchPut(ctx, []Pair{{Key: []byte("a")}}) },
	} {
		virtualtime.Test(t, func(t *testing.T) {
			c, _ := newScriptedClient(t, &errorpb.Error{
				Message:      "write stall",
				ServerIsBusy: &errorpb.ServerIsBusy{BackoffMs: 1 << 40},
			})
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := call(ctx, c.Raw())
			assert.ErrorIs(t, err, context.DeadlineExceeded, what)
			assert.ErrorContains(t, err, "write stall", what)
			assert.NotErrorIs(t, err, ErrUndetermined, what)
		})
	}
}
