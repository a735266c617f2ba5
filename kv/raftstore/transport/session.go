// session: the stream from one other store.

package transport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
)

// errSuperseded ends a stream when its store opens a new one, either because the store restarted or
// because the old stream is broken.
var errSuperseded = errors.New("a newer stream from the same store has replaced this one")

// session passes messages from one stream to the handler. There is at most one current session per
// sending store.
type session struct {
	t       *Transport
	from    uint64
	promise time.Duration // the sender's Options.LeasePromise
	ctx     context.Context
	cancel  context.CancelCauseFunc
	done    chan struct{} // closed once this session and all earlier ones have made their last call to Receive

	responded time.Time // when the last response arrived; guarded by the transport's lock
}

// acceptSession checks a hello and starts a session, which the caller must end. ctx and cancel
// belong to the stream. acceptSession cancels any earlier session from the same store and waits for
// that session's last call to Receive to return, so that old messages never arrive after new ones.
func (t *Transport) acceptSession(ctx context.Context, cancel context.CancelCauseFunc, h hello) (*session, error) {
	if err := t.checkHello(h); err != nil {
		return nil, err
	}
	s := &session{t: t, from: h.from, promise: h.promise, ctx: ctx, cancel: cancel, done: make(chan struct{})}
	before, err := t.registerSession(s)
	if err != nil {
		return nil, err
	}
	if before != nil {
		const warning = "a store opened a second stream, so the first one was closed; if this recurs, two processes " +
			"are running as that store: stop one of them"
		t.warnings.warn(warning, s.from, nil)
		<-before.done
	}
	return s, nil
}

// registerSession makes s the current session for its store and returns the previous one.
func (t *Transport) registerSession(s *session) (before *session, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, ErrClosed
	}
	t.running.Add(1)
	before = t.sessions[s.from]
	t.sessions[s.from] = s
	t.wakePeer(s.from)
	if before != nil {
		t.stats.Refused.Superseded++
		before.cancel(errSuperseded)
	}
	return before, nil
}

// checkHello returns the reason for refusing a hello, if any, and counts the refusal.
func (t *Transport) checkHello(h hello) error {
	err := h.check(t.options.ClusterID, t.options.StoreID)
	if err == nil && t.options.Removed != nil && t.options.Removed(h.from) {
		err = fmt.Errorf("%w: you are store %d, which was removed from the cluster; "+
			"start a new store with an empty directory", errOtherStore, h.from)
	}
	if err == nil {
		return nil
	}
	t.count(func(s *Stats) {
		switch {
		case errors.Is(err, errOtherCluster):
			s.Refused.Cluster++
		case errors.Is(err, errOtherVersion):
			s.Refused.Version++
		default:
			s.Refused.Store++
		}
	})
	t.warnings.warn("refused a store", h.from, err)
	return err
}

// receive passes a frame's messages to the handler. It returns false if the session has ended.
func (s *session) receive(messages []replica.Message) bool {
	if s.ctx.Err() != nil {
		return false
	}
	bytes := 0
	for i := range messages {
		bytes += sizeOf(&messages[i])
		messages[i].GrantsNoLease = s.promise < s.t.options.LeasePromise
	}
	accepted := s.countFrame(messages, bytes)
	if accepted && len(messages) > 0 {
		s.t.handler.Receive(s.ctx, s.from, messages)
	}
	return true
}

// countFrame counts a frame. It returns false if the store is cut off, in which case the frame must
// be dropped.
func (s *session) countFrame(messages []replica.Message, bytes int) bool {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if s.t.cut[s.from] {
		s.t.stats.Cut += uint64(len(messages))
		return false
	}
	received := &s.t.stats.Received
	received.Frames++
	received.Messages += uint64(len(messages))
	received.Bytes += uint64(bytes)
	if slices.ContainsFunc(messages, func(m replica.Message) bool { return m.IsResponse() }) {
		s.responded = time.Now()
	}
	return true
}

// end finishes the session once its stream has ended.
func (s *session) end() {
	s.t.mu.Lock()
	if s.t.sessions[s.from] == s {
		delete(s.t.sessions, s.from)
	}
	s.t.mu.Unlock()
	close(s.done)
	s.t.running.Done()
}
