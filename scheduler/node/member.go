// member: the scheduler's records and its election, in etcd.
//
//	/tinykv/scheduler/leader       the id of the member that leads; deleted when its lease expires
//	/tinykv/scheduler/record/NAME  the records of package server, in JSON

package node

import (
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

	"tinykv/kv/sys/clock"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

const (
	leaderKey    = "/tinykv/scheduler/leader"
	recordPrefix = "/tinykv/scheduler/record/"

	// leaseSeconds is how long a leader that has crashed blocks the next election. etcd has no
	// shorter leases.
	leaseSeconds = 2
	// aloneLeaseSeconds lets a standalone scheduler stay leader when its machine is very busy. It
	// blocks no election: a member replaces its own key.
	aloneLeaseSeconds = 60
	// A lease is renewed when a third of it has passed, and after a failure every renewPause until
	// it has expired.
	renewPause = 100 * time.Millisecond
	// resignLimit bounds a resignation. If it fails, the lease expires.
	resignLimit = time.Second
)

// member implements server.Member.
type member struct {
	etcd       *etcdserver.EtcdServer
	client     *clientv3.Client
	name       string // the value of leaderKey while this member leads
	ttlSeconds int64
	now        func() time.Duration       // the clock of leases
	leadership atomic.Pointer[leadership] // the last one
}

// newMember returns the member of a scheduler. The schedulers are the members of etcd, and have
// their ids.
func newMember(etcd *etcdserver.EtcdServer, client *clientv3.Client, alone bool) *member {
	name := memberID(uint64(etcd.MemberID()))
	m := &member{etcd: etcd, client: client, name: name, ttlSeconds: leaseSeconds, now: clock.Now}
	if alone {
		m.ttlSeconds = aloneLeaseSeconds
	}
	return m
}

// ttl is how long a lease lasts, and the limit for each request to etcd. A request may get no
// answer if etcd's leader changes.
func (m *member) ttl() time.Duration { return time.Duration(m.ttlSeconds) * time.Second }

func (m *member) get(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	select {
	case <-m.etcd.ReadyNotify():
	case <-ctx.Done():
		return nil, m.noMajority()
	}
	res, err := m.client.Get(ctx, key, options...)
	switch {
	case err != nil && m.etcd.Leader() == 0:
		return nil, m.noMajority()
	case err != nil:
		return nil, etcdError("read from etcd", err)
	}
	return res, nil
}

// noMajority returns the error of a member whose etcd has no leader.
func (m *member) noMajority() error {
	var all []string
	for _, e := range m.etcd.Cluster().Members() {
		all = append(all, hostOf(e.PeerURLs[0]))
	}
	slices.Sort(all)
	return fmt.Errorf("scheduler %s reaches no majority of %s: start the others, or check the network%s",
		m.etcd.Cfg.Name, strings.Join(all, ", "), recoveryAdvice(m.etcd))
}

// recoveryAdvice returns the end of a message about missing schedulers, or "" if there is no
// cluster yet.
func recoveryAdvice(etcd *etcdserver.EtcdServer) string {
	id := localMeta(etcd).ClusterID
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("; if they are lost for good, restart this scheduler with --recover-cluster %d", id)
}

// localMeta returns this member's copy of the cluster's record, or zero. It needs no majority.
func localMeta(etcd *etcdserver.EtcdServer) (meta cluster.Meta) {
	req := &etcdserverpb.RangeRequest{Key: []byte(recordPrefix + server.RecordCluster), Serializable: true}
	if res, err := etcd.Range(context.Background(), req); err == nil && len(res.Kvs) > 0 {
		_ = json.Unmarshal(res.Kvs[0].Value, &meta) // the leader reports a damaged record
	}
	return meta
}

// hasTiDB implements server.Options.HasTiDB. TiDB writes this key at its first start, and never
// removes it.
func (m *member) hasTiDB(ctx context.Context) (bool, error) {
	res, err := m.get(ctx, "/tidb/ddl/global_schema_version")
	return err == nil && res.Count > 0, err
}

// etcdError adds the remedy to an error of etcd.
func etcdError(what string, err error) error {
	remedy := "check that a majority of its members runs"
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		remedy = "delete the keys that fill it, then run etcdctl compact, " +
			"etcdctl defrag and etcdctl alarm disarm at this scheduler's address"
	case errors.Is(err, rpctypes.ErrCorrupt):
		remedy = "replace the member that etcdctl alarm list names, " +
			"then run etcdctl alarm disarm at this scheduler's address"
	}
	return fmt.Errorf("%s (%w): %s", what, err, remedy)
}

// memberID returns an id as etcdctl prints it.
func memberID(id uint64) string { return strconv.FormatUint(id, 16) }

// Load implements server.Member.
func (m *member) Load(ctx context.Context, prefix string) (map[string][]byte, error) {
	res, err := m.get(ctx, recordPrefix+prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	records := make(map[string][]byte, len(res.Kvs))
	for _, kv := range res.Kvs {
		records[strings.TrimPrefix(string(kv.Key), recordPrefix)] = kv.Value
	}
	return records, nil
}

// Members implements server.Member. A member without a majority returns an error, so that clients
// ask another one.
func (m *member) Members(ctx context.Context) (all []server.MemberInfo, leader *server.MemberInfo, err error) {
	if m.etcd.Leader() == 0 {
		return nil, nil, m.noMajority() // at once, so that the client hears it before its deadline
	}
	res, err := m.get(ctx, leaderKey)
	if err != nil {
		return nil, nil, err
	}
	leads := ""
	if len(res.Kvs) > 0 {
		leads = string(res.Kvs[0].Value)
	}
	if l := m.leadership.Load(); leads == m.name && (l == nil || !l.Valid()) {
		leads = "" // the key is from before a restart, or this member has lost its lease
	}
	for _, e := range m.etcd.Cluster().Members() {
		info := server.MemberInfo{ID: uint64(e.ID), Name: e.Name, ClientURLs: e.ClientURLs, PeerURLs: e.PeerURLs}
		all = append(all, info)
	}
	for i := range all {
		if memberID(all[i].ID) == leads {
			leader = &all[i]
		}
	}
	return all, leader, nil
}

// Campaign implements server.Member.
func (m *member) Campaign(ctx context.Context) (server.Leadership, error) {
	for {
		res, err := m.get(ctx, leaderKey)
		if err != nil {
			return nil, err
		}
		revision := int64(0) // the revision of the leader key; 0: there is no key
		if len(res.Kvs) > 0 {
			if string(res.Kvs[0].Value) != m.name {
				m.awaitDeletion(ctx, res.Header.Revision+1)
				continue
			}
			// Only one process has this id, so an earlier leadership of this member has ended.
			revision = res.Kvs[0].ModRevision
		}
		l, err := m.lead(ctx, revision)
		if err != nil {
			return nil, err
		}
		if l != nil { // nil means that another member was faster
			return l, nil
		}
	}
}

// awaitDeletion returns when the key of the leader is deleted at or after a revision, and at the
// latest after the duration of a lease: the watch may be on a member of etcd that is cut off.
func (m *member) awaitDeletion(ctx context.Context, from int64) {
	ctx, cancel := context.WithTimeout(ctx, m.ttl())
	defer cancel()
	<-m.client.Watch(ctx, leaderKey, clientv3.WithRev(from), clientv3.WithFilterPut())
}

// lead writes the leader key if the key still has the given revision, where 0 means no key.
// Otherwise it returns nil.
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
		return nil, nil // another member was faster; the lease expires
	}
	l := &leadership{
		client: m.client, lease: lease.ID, ttl: m.ttl(), revision: res.Header.Revision,
		now: m.now, done: make(chan struct{}),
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
//  1. The lease expires in this member before it expires in etcd: the member counts from before it
//     sent the renewal, and also while its machine sleeps.
//  2. A write succeeds only while the key of the leader is the one that this leadership has
//     written.
type leadership struct {
	client   *clientv3.Client
	lease    clientv3.LeaseID
	ttl      time.Duration
	revision int64 // the revision of leaderKey
	now      func() time.Duration

	expires atomic.Int64 // when the lease ends, by the clock l.now
	end     sync.Once
	done    chan struct{} // closed by end
}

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
	pause := l.ttl / 3
	for l.Valid() {
		select {
		case <-time.After(pause):
		case <-l.done:
			return
		}
		start := l.now()
		ctx, cancel := context.WithTimeout(context.Background(), l.ttl/3)
		_, err := l.client.KeepAliveOnce(ctx, l.lease)
		cancel()
		switch {
		case err == nil:
			l.extend(start)
			pause = l.ttl / 3
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return
		default:
			pause = renewPause
		}
	}
}

// Save implements server.Leadership. If the outcome is unknown, the leadership ends: the write may
// still take effect, and must not overwrite a later write.
func (l *leadership) Save(records map[string][]byte) error {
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
	ctx, cancel := context.WithTimeout(ctx, resignLimit)
	defer cancel()
	_, _ = l.client.Revoke(ctx, l.lease) // deletes the key
}
