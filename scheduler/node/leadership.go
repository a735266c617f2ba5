// What a member does while it is the leader: it renews its lease, saves records, and resigns.

package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"tinykv/scheduler/server"
)

const (
	// A lease is renewed a third of the way through. A failed renewal is retried every
	// renewRetryInterval until the lease expires.
	renewRetryInterval = 100 * time.Millisecond
	// resignTimeout is the time limit for resigning. If resigning fails, the lease expires.
	resignTimeout = time.Second

	// The values of leaseKey.
	renewed, resigned = "renewed", "resigned"
)

// leadership implements server.Leadership.
//
// Invariants:
//
//  1. A write succeeds only if leaderKey has not changed since this leadership wrote it.
//  2. The lease counts from before the latest successful claim or renewal was sent, on a clock that
//     keeps running while the machine is asleep.
type leadership struct {
	member   *member
	revision int64 // the revision at which this leadership wrote leaderKey

	expires atomic.Int64 // when the lease expires, according to member.now
	end     sync.Once
	done    chan struct{} // closed by end
}

// Valid implements server.Leadership.
func (l *leadership) Valid() bool {
	return !l.hasStopped() && int64(l.member.now()) < l.expires.Load()
}

// Done implements server.Leadership.
func (l *leadership) Done() <-chan struct{} { return l.done }

func (l *leadership) stop() { l.end.Do(func() { close(l.done) }) }

func (l *leadership) hasStopped() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// write applies ops atomically and returns their revision. It returns server.ErrNotLeader, without
// writing, if leaderKey has changed.
func (l *leadership) write(ctx context.Context, ops ...clientv3.Op) (revision int64, _ error) {
	stillLeads := clientv3.Compare(clientv3.ModRevision(leaderKey), "=", l.revision)
	res, err := l.member.client.Txn(ctx).If(stillLeads).Then(ops...).Commit()
	if err != nil {
		return 0, etcdError("write to etcd", err)
	}
	if !res.Succeeded {
		return 0, server.ErrNotLeader
	}
	return res.Header.Revision, nil
}

// keepRenewing renews the lease until the leadership ends.
//
// The renewals also keep etcd's log moving, even in an idle cluster. etcd needs that: a member that
// has caught up from a snapshot rejects all proposals, including the one that makes it ready, until
// it has applied a later entry.
func (l *leadership) keepRenewing() {
	defer l.stop()
	delay := l.member.lease / 3
	for {
		select {
		case <-time.After(delay):
		case <-l.done:
			return
		}
		switch err := l.renew(); {
		case err == nil:
			delay = l.member.lease / 3
		case errors.Is(err, server.ErrNotLeader):
			return
		default:
			delay = renewRetryInterval
		}
	}
}

// renew extends the lease. It returns server.ErrNotLeader if the leadership has ended.
func (l *leadership) renew() error {
	start := l.member.now()
	if !l.Valid() {
		return server.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.member.lease/3)
	defer cancel()
	if _, err := l.write(ctx, clientv3.OpPut(leaseKey, renewed)); err != nil {
		return err
	}
	l.expires.Store(int64(start + l.member.lease))
	return nil
}

// Save implements server.Leadership. A failed write ends the leadership, because the write may
// still take effect later. If the leadership continued, that late write could overwrite one of its
// newer writes.
func (l *leadership) Save(records map[string][]byte) error {
	if l.hasStopped() { // leaderKey may still be in place, so etcd would accept the write
		return server.ErrNotLeader
	}
	var ops []clientv3.Op
	for name, value := range records {
		if value == nil {
			ops = append(ops, clientv3.OpDelete(recordPrefix+name))
		} else {
			ops = append(ops, clientv3.OpPut(recordPrefix+name, string(value)))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.member.lease)
	defer cancel()
	revision, err := l.write(ctx, ops...)
	if err == nil {
		err = l.member.protect(ctx, revision)
	}
	if err != nil {
		l.stop()
	}
	return err
}

// Resign implements server.Leadership.
func (l *leadership) Resign(ctx context.Context) {
	l.stop() // first, because a successor doesn't wait for a leader that has resigned
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	_, _ = l.write(ctx, clientv3.OpDelete(leaderKey), clientv3.OpPut(leaseKey, resigned))
}
