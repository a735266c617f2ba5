// member: the scheduler's records and leader election, backed by etcd.
//
//	/tinykv/scheduler/leader       the leader's member id; deleted when its lease expires
//	/tinykv/scheduler/started      the member that started last: see confirmHistory
//	/tinykv/scheduler/record/NAME  the records of package server, in JSON

package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"tinykv/internal/sys/clock"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

const (
	leaderKey    = "/tinykv/scheduler/leader"
	startedKey   = "/tinykv/scheduler/started"
	recordPrefix = "/tinykv/scheduler/record/"

	// leaseSeconds is how long a crashed leader blocks the next election.
	leaseSeconds = 2
	// aloneLeaseSeconds lets a standalone scheduler remain leader when its machine is under heavy
	// load. The long lease doesn't delay the election after a restart, because a member that finds
	// its own id in the leader key overwrites the key immediately.
	aloneLeaseSeconds = 60
	// A lease is renewed a third of the way through. A failed renewal is retried every
	// renewRetryInterval until the lease expires.
	renewRetryInterval = 100 * time.Millisecond
	// resignTimeout is the time limit for resigning. If resigning fails, the lease expires.
	resignTimeout = time.Second
)

// member implements server.Member.
type member struct {
	etcd       *etcdserver.EtcdServer
	client     *clientv3.Client
	name       string // the value of leaderKey while this member is leader
	ttlSeconds int64
	now        func() time.Duration       // the clock used for leases
	leadership atomic.Pointer[leadership] // the latest leadership, which may have ended; nil before the first

	verify func(context.Context) error // checks the data that Load has read; may be nil
	// confirm checks that the group has this member's history up to a revision. It is nil if no
	// check is needed, or once one has passed. Only Campaign uses it.
	confirm func(ctx context.Context, revision int64) error
}

// newMember returns a scheduler's member. Each scheduler is also an etcd member and uses its etcd
// member id as its name.
func newMember(etcd *etcdserver.EtcdServer, client *clientv3.Client, alone bool) *member {
	name := memberID(uint64(etcd.MemberID()))
	m := &member{etcd: etcd, client: client, name: name, ttlSeconds: leaseSeconds, now: clock.Now}
	if alone {
		m.ttlSeconds = aloneLeaseSeconds
	}
	return m
}

// ttl returns the lease duration, which is also the timeout for each etcd request. Requests need a
// timeout because they may never get a response if the etcd leader changes.
func (m *member) ttl() time.Duration { return time.Duration(m.ttlSeconds) * time.Second }

// get waits until etcd is ready and then reads from it.
func (m *member) get(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	select {
	case <-m.etcd.ReadyNotify():
	case <-ctx.Done():
	}
	if err := m.checkReady(); err != nil {
		return nil, err
	}
	res, err := m.client.Get(ctx, key, options...)
	switch {
	case err != nil && m.etcd.Leader() == 0: // etcd has no leader
		return nil, m.noMajority()
	case err != nil:
		return nil, etcdError("read from etcd", err)
	}
	return res, nil
}

// checkReady returns an error that says why etcd is not ready, or nil if it is.
func (m *member) checkReady() error {
	select {
	case <-m.etcd.ReadyNotify():
		return nil
	default:
	}
	if m.etcd.Leader() == 0 {
		return m.noMajority()
	}
	// etcd skips all new entries if a flipped bit has raised its applied index.
	return fmt.Errorf("scheduler %s has not caught up with the others: if this persists for several minutes, its "+
		"database is corrupt: see doc/operations/troubleshooting.md", m.etcd.Cfg.Name)
}

// noMajority returns the error that a member reports when its etcd has no leader.
func (m *member) noMajority() error {
	var all []string
	for _, e := range m.etcd.Cluster().Members() {
		all = append(all, hostOf(e.PeerURLs[0]))
	}
	slices.Sort(all)
	return fmt.Errorf("scheduler %s can't reach a majority of %s: start the others, or check the network%s",
		m.etcd.Cfg.Name, strings.Join(all, ", "), recoveryAdvice(m.etcd))
}

// recoveryAdvice returns the suffix for a message about missing schedulers, or "" if there is no
// cluster yet.
func recoveryAdvice(etcd *etcdserver.EtcdServer) string {
	id := localMeta(etcd).ClusterID
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("; if they are permanently lost, restart this scheduler with --recover-cluster %d", id)
}

// localMeta returns this member's copy of the cluster record, or the zero Meta if there is none. It
// doesn't need a majority, because a Serializable read uses only local data.
func localMeta(etcd *etcdserver.EtcdServer) (meta cluster.Meta) {
	whileOpen(etcd, func() {
		req := &etcdserverpb.RangeRequest{Key: []byte(recordPrefix + server.RecordCluster), Serializable: true}
		if res, err := etcd.Range(context.Background(), req); err == nil && len(res.Kvs) > 0 {
			_ = json.Unmarshal(res.Kvs[0].Value, &meta) // if the record is corrupt, the leader reports it
		}
	})
	return meta
}

// hasTiDB implements server.Options.HasTiDB. TiDB writes this key when it first starts and never
// removes it.
func (m *member) hasTiDB(ctx context.Context) (bool, error) {
	res, err := m.get(ctx, "/tidb/ddl/global_schema_version")
	return err == nil && res.Count > 0, err
}

// etcdError adds a remedy to an etcd error.
func etcdError(what string, err error) error {
	remedy := "check that a majority of its members is running"
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		remedy = "delete the keys that are filling it, then run etcdctl compact, etcdctl defrag and etcdctl alarm " +
			"disarm against this scheduler's address"
	case errors.Is(err, rpctypes.ErrUserEmpty):
		remedy = "schedulers don't work with etcd's authentication, so run etcdctl --user root auth disable against " +
			"this scheduler's address, and use TLS instead"
	case errors.Is(err, rpctypes.ErrCorrupt):
		remedy = "replace the member shown by etcdctl alarm list, then run etcdctl alarm disarm against this " +
			"scheduler's address"
	}
	return fmt.Errorf("%s (%w): %s", what, err, remedy)
}

// memberID formats an id the way etcdctl prints it.
func memberID(id uint64) string { return strconv.FormatUint(id, 16) }

// Load implements server.Member.
func (m *member) Load(ctx context.Context, prefix string) (map[string][]byte, error) {
	res, err := m.get(ctx, recordPrefix+prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	if m.verify != nil {
		if err := m.verify(ctx); err != nil {
			return nil, err
		}
	}
	records := make(map[string][]byte, len(res.Kvs))
	for _, kv := range res.Kvs {
		records[strings.TrimPrefix(string(kv.Key), recordPrefix)] = kv.Value
	}
	return records, nil
}

// Members implements server.Member. A member without a majority returns an error so that clients
// try another member.
func (m *member) Members(ctx context.Context) (all []server.MemberInfo, leader *server.MemberInfo, err error) {
	if m.etcd.Leader() == 0 {
		return nil, nil, m.noMajority() // fail fast, so the client is told before its deadline
	}
	res, err := m.get(ctx, leaderKey)
	if err != nil {
		return nil, nil, err
	}

	leaderName := ""
	if len(res.Kvs) > 0 {
		leaderName = string(res.Kvs[0].Value)
	}
	if leaderName == m.name {
		if l := m.leadership.Load(); l == nil || !l.Valid() {
			leaderName = "" // the key predates a restart, or this member has lost its lease
		}
	}

	for _, e := range m.etcd.Cluster().Members() {
		name := cmp.Or(e.Name, hostOf(e.PeerURLs[0])) // a member has no name until it has started
		info := server.MemberInfo{ID: uint64(e.ID), Name: name, ClientURLs: e.ClientURLs, PeerURLs: e.PeerURLs}
		all = append(all, info)
	}
	for i := range all {
		if memberID(all[i].ID) == leaderName {
			leader = &all[i]
		}
	}
	return all, leader, nil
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
		res, err := m.get(ctx, leaderKey)
		if err != nil {
			return nil, err
		}
		revision := int64(0) // the leader key's revision; 0 means there is no key
		if len(res.Kvs) > 0 {
			if string(res.Kvs[0].Value) != m.name {
				// Another member is leader. Wait for the key to be deleted after this read.
				m.awaitDeletion(ctx, res.Header.Revision+1)
				continue
			}
			// The key holds this member's id. Only one process has that id, so the key is left over
			// from a leadership that has ended and is safe to overwrite.
			revision = res.Kvs[0].ModRevision
		}
		l, err := m.lead(ctx, revision)
		if err != nil {
			return nil, err
		}
		if l != nil { // nil means another member won the race
			return l, nil
		}
	}
}

// confirmHistory compares this member's history with the group's. It writes a key first, because a
// member that has skipped the latest write would otherwise look like one that is merely behind.
func (m *member) confirmHistory(ctx context.Context) error {
	if _, err := m.get(ctx, startedKey); err != nil { // its errors explain why etcd is unavailable
		return err
	}
	writing, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	res, err := m.client.Put(writing, startedKey, m.name)
	if err != nil {
		return etcdError("write to etcd", err)
	}
	return m.confirm(ctx, res.Header.Revision)
}

// awaitDeletion returns when the leader key is deleted at or after the given revision. It waits for
// at most one lease duration, because the local etcd member may be cut off from the others and
// would then never see the deletion.
func (m *member) awaitDeletion(ctx context.Context, from int64) {
	ctx, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	<-m.client.Watch(ctx, leaderKey, clientv3.WithRev(from), clientv3.WithFilterPut())
}

// lead tries to make this member the leader. It writes the leader key with a new lease if the key
// is still at the given revision. A revision of 0 means that the key must not exist. If the key has
// changed, lead returns nil and no error.
func (m *member) lead(ctx context.Context, revision int64) (server.Leadership, error) {
	ctx, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	start := m.now()
	lease, err := m.client.Grant(ctx, m.ttlSeconds)
	if err != nil {
		return nil, etcdError("get a lease from etcd", err)
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(leaderKey), "=", revision)
	claim := clientv3.OpPut(leaderKey, m.name, clientv3.WithLease(lease.ID))
	res, err := m.client.Txn(ctx).If(unchanged).Then(claim).Commit()
	if err != nil {
		return nil, etcdError("write to etcd", err)
	}
	if !res.Succeeded {
		return nil, nil // another member won the race; the unused lease expires on its own
	}
	l := &leadership{
		etcd:     m.etcd,
		client:   m.client,
		lease:    lease.ID,
		ttl:      m.ttl(),
		revision: res.Header.Revision,
		now:      m.now,
		done:     make(chan struct{}),
	}
	l.extend(start)
	m.leadership.Store(l)
	go l.renew()
	return l, nil
}

// leadership implements server.Leadership.
//
// Invariants:
//
//  1. The lease expires on this member before it expires in etcd. The member measures the lease
//     from before it sent the renewal, and its clock keeps running while the machine is asleep.
//  2. A write succeeds only if the leader key has not changed since this leadership wrote it.
type leadership struct {
	etcd     *etcdserver.EtcdServer
	client   *clientv3.Client
	lease    clientv3.LeaseID
	ttl      time.Duration
	revision int64 // the revision at which this leadership wrote leaderKey
	now      func() time.Duration

	expires atomic.Int64 // when the lease expires, according to l.now
	end     sync.Once
	done    chan struct{} // closed by end
}

// extend makes the lease expire l.ttl after the given time, which is the time just before the grant
// or renewal was requested.
func (l *leadership) extend(from time.Duration) { l.expires.Store(int64(from + l.ttl)) }

// Valid implements server.Leadership.
func (l *leadership) Valid() bool {
	select {
	case <-l.done:
		return false
	default:
		return int64(l.now()) < l.expires.Load()
	}
}

// Done implements server.Leadership.
func (l *leadership) Done() <-chan struct{} { return l.done }

func (l *leadership) stop() { l.end.Do(func() { close(l.done) }) }

// renew keeps the lease alive until the leadership ends.
func (l *leadership) renew() {
	defer l.stop()
	delay := l.ttl / 3
	for l.Valid() {
		select {
		case <-time.After(delay):
		case <-l.done:
			return
		}
		start := l.now()
		if !l.Valid() {
			return // the machine has slept, and a leadership that has ended must not resume
		}
		switch err := l.keepAlive(); {
		case err == nil:
			l.extend(start)
			delay = l.ttl / 3
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return
		default:
			delay = renewRetryInterval
		}
	}
}

// keepAlive renews the lease in etcd. After a nil result, no etcd leader lets the lease expire
// sooner than l.ttl after the call began.
//
// An etcd leader renews a lease without a quorum, even if the other members have replaced it, so a
// linearizable read comes first. The read proves that any newer etcd leader was elected after the
// call began, and a new leader restarts all leases.
func (l *leadership) keepAlive() error {
	ctx, cancel := context.WithTimeout(context.Background(), l.ttl/3)
	defer cancel()
	if _, err := l.client.Get(ctx, leaderKey); err != nil {
		return err
	}
	_, err := l.client.KeepAliveOnce(ctx, l.lease)
	return err
}

// Save implements server.Leadership. A failed write ends the leadership, because the write may
// still take effect later. If the leadership continued, that late write could overwrite one of its
// newer writes.
func (l *leadership) Save(records map[string][]byte) error {
	select {
	case <-l.done: // the leader key may still be in place, so etcd would accept the write
		return server.ErrNotLeader
	default:
	}
	var writes []clientv3.Op
	for name, value := range records {
		if value == nil {
			writes = append(writes, clientv3.OpDelete(recordPrefix+name))
		} else {
			writes = append(writes, clientv3.OpPut(recordPrefix+name, string(value)))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.ttl)
	defer cancel()
	stillLeads := clientv3.Compare(clientv3.ModRevision(leaderKey), "=", l.revision)
	res, err := l.client.Txn(ctx).If(stillLeads).Then(writes...).Commit()
	if err == nil {
		err = flushIfAlone(ctx, l.etcd)
	}
	if err != nil {
		l.stop()
		return etcdError("write to etcd", err)
	}
	if !res.Succeeded {
		l.stop()
		return server.ErrNotLeader
	}
	return nil
}

// Resign implements server.Leadership.
func (l *leadership) Resign(ctx context.Context) {
	l.stop()
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	_, _ = l.client.Revoke(ctx, l.lease) // etcd deletes the leader key along with its lease
}
