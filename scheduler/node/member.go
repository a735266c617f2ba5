// member: a scheduler's view of its group and of the records in etcd.
//
//	/tinykv/scheduler/leader        the member id of the leader: see election.go
//	/tinykv/scheduler/leader-lease  what a leader last did with its lease: "renewed" or "resigned"
//	/tinykv/scheduler/started       the member that started last: see confirmHistory
//	/tinykv/scheduler/record/NAME   the records of package server, in JSON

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
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"tinykv/internal/sys/clock"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/node/etcdcheck"
	"tinykv/scheduler/server"
)

const (
	leaderKey    = "/tinykv/scheduler/leader"
	leaseKey     = leaderKey + "-lease"
	startedKey   = "/tinykv/scheduler/started"
	recordPrefix = "/tinykv/scheduler/record/"
	clusterKey   = recordPrefix + server.RecordCluster
)

// member implements server.Member.
type member struct {
	etcd   *etcdserver.EtcdServer
	client *clientv3.Client
	name   string               // the value of leaderKey while this member is leader
	now    func() time.Duration // the clock used for leases
	// lease is how long a claim or a renewal lets this member lead. It is also the timeout for each
	// etcd request, because a request may never get a response if etcd's leader changes.
	lease time.Duration
	// takeOverAfter is how long another member's claim must stay unchanged before it has expired.
	takeOverAfter time.Duration
	leadership    atomic.Pointer[leadership] // the latest leadership, which may have ended; nil before the first

	verify  func(context.Context) error                     // checks the data that Load has read
	protect func(ctx context.Context, revision int64) error // waits until the checksum covers a write

	// Only Campaign uses the remaining fields.

	// confirm checks that the group has this member's history up to a revision. It is nil if no
	// check is needed, or once one has passed.
	confirm func(ctx context.Context, revision int64) error
	seen    *claim        // the latest claim that this member has read; nil before the first
	seenAt  time.Duration // when it first read that claim
}

// newMember returns a scheduler's member. Each scheduler is also an etcd member and uses its etcd
// member id as its name.
func newMember(etcd *etcdserver.EtcdServer, client *clientv3.Client, alone bool) *member {
	m := &member{
		etcd:          etcd,
		client:        client,
		name:          memberID(uint64(etcd.MemberID())),
		now:           clock.Now,
		lease:         groupLease,
		takeOverAfter: groupLease + maxDrift,
		verify:        func(context.Context) error { return nil },
		protect:       func(context.Context, int64) error { return nil },
	}
	if alone {
		m.lease, m.takeOverAfter = aloneLease, 0
	}
	return m
}

// read waits until etcd is ready and then runs the given gets at one revision.
func (m *member) read(ctx context.Context, gets ...clientv3.Op) (*clientv3.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, m.lease)
	defer cancel()
	select {
	case <-m.etcd.ReadyNotify():
	case <-ctx.Done():
	}
	if err := m.checkReady(); err != nil {
		return nil, err
	}
	res, err := m.client.Txn(ctx).Then(gets...).Commit()
	switch {
	case err != nil && m.etcd.Leader() == 0: // etcd has no leader
		return nil, m.noMajority()
	case err != nil:
		return nil, etcdError("read from etcd", err)
	}
	return res, nil
}

// get is read for a single key or range.
func (m *member) get(ctx context.Context, key string, options ...clientv3.OpOption) ([]*mvccpb.KeyValue, error) {
	res, err := m.read(ctx, clientv3.OpGet(key, options...))
	if err != nil {
		return nil, err
	}
	return res.Responses[0].GetResponseRange().Kvs, nil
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
	etcdcheck.WhileOpen(etcd, func() {
		req := &etcdserverpb.RangeRequest{Key: []byte(clusterKey), Serializable: true}
		if res, err := etcd.Range(context.Background(), req); err == nil && len(res.Kvs) > 0 {
			_ = json.Unmarshal(res.Kvs[0].Value, &meta) // if the record is corrupt, the leader reports it
		}
	})
	return meta
}

// hasTiDB implements server.Options.HasTiDB. TiDB writes this key when it first starts and never
// removes it.
func (m *member) hasTiDB(ctx context.Context) (bool, error) {
	pairs, err := m.get(ctx, "/tidb/ddl/global_schema_version")
	return len(pairs) > 0, err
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
	pairs, err := m.get(ctx, recordPrefix+prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	if err := m.verify(ctx); err != nil {
		return nil, err
	}
	records := make(map[string][]byte, len(pairs))
	for _, kv := range pairs {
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
	pairs, err := m.get(ctx, leaderKey)
	if err != nil {
		return nil, nil, err
	}

	leaderName := ""
	if len(pairs) > 0 {
		leaderName = string(pairs[0].Value)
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

// confirmHistory compares this member's history with the group's. It writes a key first, because a
// member that has skipped the latest write would otherwise look like one that is merely behind.
func (m *member) confirmHistory(ctx context.Context) error {
	if _, err := m.get(ctx, startedKey); err != nil { // its errors explain why etcd is unavailable
		return err
	}
	writing, cancel := context.WithTimeout(ctx, m.lease)
	defer cancel()
	res, err := m.client.Put(writing, startedKey, m.name)
	if err != nil {
		return etcdError("write to etcd", err)
	}
	return m.confirm(ctx, res.Header.Revision)
}
