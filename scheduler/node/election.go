// How a member becomes the leader. leadership.go describes how it stays the leader.
//
// The election needs only conditional writes and clocks that run at nearly the same rate. It
// doesn't use etcd's leases, because a deposed etcd leader can revoke one that is still being
// renewed (etcd-io/etcd#15247).
//
//	leader     ──renew──┬─────────── serves for groupLease ───────────┤
//	                    ▼
//	successor      reads the claim ├──── sees no change for groupLease + maxDrift ────┤ claims
//
// The leader counts from before it sent its write, and the successor from after it has read that
// write. Each uses only its own clock.

package node

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"tinykv/scheduler/server"
)

const (
	// groupLease is how long a crashed leader blocks the next election.
	groupLease = 2 * time.Second
	// maxDrift allows for a successor whose clock runs 10% faster than the leader's.
	maxDrift = groupLease / 10
	// aloneLease lets a standalone scheduler remain leader when its machine is under heavy load. It
	// delays no election, because there is no other member whose lease could still be running.
	aloneLease = time.Minute
)

// claimKeys are the keys that show whether a leader is active, in ascending order. The cluster
// record is among them because every leader writes it before it serves.
var claimKeys = [...]string{leaderKey, leaseKey, clusterKey}

// claim is the state of claimKeys. It changes whenever a lease begins or is renewed.
type claim struct {
	revisions [len(claimKeys)]int64 // of each key's last write; 0 if the key doesn't exist
	holder    string                // the value of leaderKey, or "" if there is none
	// free is true if no leader has served yet, or if the last one to serve has resigned. A missing
	// leaderKey is not enough, because its holder may not know that someone has deleted it.
	free bool
	// etcdRenews is true if leaderKey is attached to an etcd lease, as it is up to release 1.1.0.
	// Such a leader renews without writing, so the wait begins when etcd deletes the key.
	etcdRenews bool
}

// Campaign implements server.Member.
func (m *member) Campaign(ctx context.Context) (server.Leadership, error) {
	if m.confirm != nil {
		if err := m.confirmHistory(ctx); err != nil {
			return nil, err
		}
		m.confirm = nil
	}
	for {
		l, revision, err := m.tryToLead(ctx)
		if err != nil {
			return nil, err
		}
		if l != nil {
			go l.keepRenewing()
			return l, nil
		}
		m.awaitChange(ctx, revision)
	}
}

// tryToLead reads the claim and replaces it if it has expired. Otherwise it returns a nil
// leadership, and the revision at which it has read the claim.
func (m *member) tryToLead(ctx context.Context) (_ *leadership, revision int64, _ error) {
	c, revision, err := m.readClaim(ctx)
	if err != nil {
		return nil, 0, err
	}
	if m.seen == nil || *m.seen != c {
		m.seen, m.seenAt = &c, m.now()
	}
	if m.timeToExpiry() > 0 {
		return nil, revision, nil
	}
	l, err := m.replace(ctx, c)
	return l, revision, err
}

// readClaim returns the current claim and etcd's current revision.
func (m *member) readClaim(ctx context.Context) (c claim, revision int64, _ error) {
	var gets []clientv3.Op
	for _, key := range claimKeys {
		gets = append(gets, clientv3.OpGet(key))
	}
	res, err := m.read(ctx, gets...)
	if err != nil {
		return c, 0, err
	}
	var pairs [len(claimKeys)]*mvccpb.KeyValue // the getters return zero values for a missing key
	for i, response := range res.Responses {
		if found := response.GetResponseRange().Kvs; len(found) > 0 {
			pairs[i] = found[0]
		}
		c.revisions[i] = pairs[i].GetModRevision()
	}
	leader := pairs[0]
	lease := pairs[1]
	cluster := pairs[2]
	c.holder = string(leader.GetValue())
	c.etcdRenews = leader.GetLease() != 0
	hasResigned := string(lease.GetValue()) == resigned && lease.GetModRevision() > cluster.GetModRevision()
	c.free = leader == nil && (cluster == nil || hasResigned)
	return c, res.Header.Revision, nil
}

// timeToExpiry returns how much longer the holder of m.seen may be serving.
func (m *member) timeToExpiry() time.Duration {
	switch {
	case m.seen.free:
		return 0
	case m.seen.holder == m.name: // only one process has this name, and it is campaigning
		return 0
	case m.seen.etcdRenews:
		return m.takeOverAfter
	}
	return m.seenAt + m.takeOverAfter - m.now()
}

// awaitChange returns when the claim changes after the given revision, or when m.seen expires.
func (m *member) awaitChange(ctx context.Context, revision int64) {
	ctx, cancel := context.WithTimeout(ctx, m.timeToExpiry())
	defer cancel()
	allClaimKeys := clientv3.WithRange(clusterKey + "\x00")
	<-m.client.Watch(ctx, leaderKey, allClaimKeys, clientv3.WithRev(revision+1))
}

// replace makes this member the leader if the claim is still c. Otherwise it returns nil and no
// error.
func (m *member) replace(ctx context.Context, c claim) (*leadership, error) {
	ctx, cancel := context.WithTimeout(ctx, m.lease)
	defer cancel()
	var unchanged []clientv3.Cmp
	for i, key := range claimKeys {
		unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(key), "=", c.revisions[i]))
	}
	start := m.now()
	res, err := m.client.Txn(ctx).If(unchanged...).Then(clientv3.OpPut(leaderKey, m.name)).Commit()
	if err != nil {
		return nil, etcdError("write to etcd", err)
	}
	if !res.Succeeded {
		return nil, nil
	}
	l := &leadership{member: m, revision: res.Header.Revision, done: make(chan struct{})}
	l.expires.Store(int64(start + m.lease))
	m.leadership.Store(l)
	return l, nil
}
