// The network for package txncluster, as seen by one client.

package txntest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/sim/txncluster"
)

// maxAttempts is how many times a client sends a request or checks a lock before giving up.
const maxAttempts = 5

// Errors in addition to those in package txn.
var (
	errLost   = fmt.Errorf("no response: %w", context.DeadlineExceeded)
	errStale  = errors.New("the region has changed")
	errFailed = errors.New("an unrelated failure")
)

// Timestamp implements txncluster.Network.
func (c *client) Timestamp(context.Context) (uint64, error) {
	// As in TiKV's client, a fast commit may skip fetching a new timestamp from the scheduler (see
	// swarm.causal). It gets an already allocated timestamp, because a client may add 1 to it.
	if t := c.transaction; t != nil && t.skipsTimestamp {
		t.skipsTimestamp = false
		return t.startTS, nil
	}
	ts, err := c.timestamp()
	if c.chance(30) { // the timestamp reaches the client late
		c.pause(c.delay())
	}
	if c.stopped {
		return 0, errLost
	}
	return ts, err
}

// Now implements txncluster.Network.
func (c *client) Now() time.Time { return time.UnixMilli(c.millis) }

// Wait implements txncluster.Network.
func (c *client) Wait(_ context.Context, attempt int) error {
	if attempt >= maxAttempts {
		return context.DeadlineExceeded
	}
	c.pause(fastMillis << attempt)
	if c.stopped {
		return context.DeadlineExceeded
	}
	return nil
}

// Round implements txncluster.Network. It waits for all responses or a timeout.
func (c *client) Round(attempt int, keys [][]byte, build func([][]byte) *txncluster.Command) []txncluster.Reply {
	if c.stopped || attempt == maxAttempts {
		return []txncluster.Reply{{Keys: keys, Err: errLost}}
	}

	r := &round{client: c}
	for _, to := range c.regions {
		inRegion := slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return c.regionOf(key) != to })
		for part := range slices.Chunk(inRegion, c.requestKeys) {
			if cmd := build(part); cmd != nil {
				respond := r.expect(part)
				c.post(c.request(to, cmd, respond))
			}
		}
	}

	// The client sleeps until the last response or the timeout calls r.end.
	timeouts := []int64{3 * fastMillis, slowMillis}
	c.after(timeouts[c.random.IntN(len(timeouts))], r.end)
	c.wait()
	return r.replies
}

// round collects the responses to requests that a client sent concurrently.
type round struct {
	client  *client
	replies []txncluster.Reply
	ended   bool
}

// expect adds a request to the round and returns the function that handles its responses. The
// request counts as unanswered until its first response arrives. Later responses are ignored.
func (r *round) expect(keys [][]byte) (respond func(result any, err error)) {
	i := len(r.replies)
	r.replies = append(r.replies, txncluster.Reply{Keys: keys, Again: true, Unanswered: true})
	return func(result any, err error) {
		if r.ended || !r.replies[i].Unanswered {
			r.client.cover("late command")
			return
		}
		r.replies[i] = txncluster.Reply{Keys: keys, Result: result, Err: err, Again: err == errStale}
		isUnanswered := func(reply txncluster.Reply) bool { return reply.Unanswered }
		if !slices.ContainsFunc(r.replies, isUnanswered) {
			r.end()
		}
	}
}

// end resumes the client, unless the round has already ended.
func (r *round) end() {
	if !r.ended {
		r.ended = true
		r.client.resume()
	}
}

// oneWay is a client's network for calls made outside its coroutine. Such calls can't wait.
type oneWay struct{ *client }

// Round implements txncluster.Network for a single key. It ignores the response.
func (n oneWay) Round(_ int, keys [][]byte, build func([][]byte) *txncluster.Command) []txncluster.Reply {
	to := n.regionOf(keys[0])
	cmd := build(keys)
	ignoreResponse := func(any, error) {}
	n.post(n.request(to, cmd, ignoreResponse))
	return []txncluster.Reply{{Keys: keys}}
}

// request is a command in flight to a region.
type request struct {
	*txncluster.Command
	text    string // for the event log
	to      *region
	version uint64                      // the region's version, as known to the client
	respond func(result any, err error) // called for each response that reaches the client
}

func (c *client) request(to *region, cmd *txncluster.Command, respond func(any, error)) *request {
	text := fmt.Sprintf("client %d: %s", c.id, cmd.Text)
	return &request{Command: cmd, text: text, to: to, version: to.Version, respond: respond}
}

// post hands a request to the network, which may drop or duplicate it. The network never duplicates
// a prewrite: the client must know whether a copy of its prewrite may still take effect, and it
// can't know about copies made by the network.
func (s *simulation) post(m *request) {
	s.after(s.delay(), func() {
		if s.chance(s.lostRequest) {
			s.event("lost: %s", m.text)
			return
		}
		if m.Name() != "prewrite" && s.chance(s.repeated) {
			s.post(m)
		}
		s.serve(m)
	})
}
