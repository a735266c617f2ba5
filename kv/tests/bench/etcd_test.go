// The baseline: three etcd members, each a separate process running this test binary.

package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
)

// memberEnv tells this program to run as an etcd member. Its value is a JSON-encoded member.
const memberEnv = "TINYKV_BENCH_ETCD_MEMBER"

// member configures one etcd member. Everything else, including syncing, uses etcd's defaults.
type member struct{ Name, Dir, Client, Peer, Cluster string }

// serve runs the member until it receives SIGTERM.
func (m member) serve() error {
	cfg := embed.NewConfig()
	cfg.Name = m.Name
	cfg.Dir = m.Dir
	cfg.InitialCluster = m.Cluster
	cfg.ListenClientUrls = urls(m.Client)
	cfg.AdvertiseClientUrls = urls(m.Client)
	cfg.ListenPeerUrls = urls(m.Peer)
	cfg.AdvertisePeerUrls = urls(m.Peer)
	cfg.LogLevel = "fatal"
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer e.Close()
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGTERM)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(time.Minute):
		return fmt.Errorf("member %s is not ready after a minute", m.Name)
	}
	fmt.Println("ready name=" + m.Name)
	<-ended
	return nil
}

func urls(addr string) []url.URL { return []url.URL{{Scheme: "http", Host: addr}} }

// beMember checks whether memberEnv is set. If so, it runs an etcd member and then exits. Otherwise
// it returns immediately.
func beMember() {
	text := os.Getenv(memberEnv)
	if text == "" {
		return
	}
	launcher.ExitWithParent()
	var m member
	err := json.Unmarshal([]byte(text), &m)
	if err == nil {
		err = m.serve()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// startEtcd runs three members until the benchmark ends, and loads the keys.
func startEtcd(b *testing.B) *system { return startEtcdOf(b, 3) }

// startEtcdOf is like startEtcd, but with any number of members.
func startEtcdOf(b *testing.B, size int) *system {
	sys := startEmptyEtcd(b, size)
	sys.load(b)
	return sys
}

func startEmptyEtcd(b *testing.B, size int) *system {
	b.Helper()
	dir := b.TempDir()
	addrs := freeAddrs(b, 2*size)
	clientAddrs, peerAddrs := addrs[:size], addrs[size:]
	var peers []string
	for i := range size {
		peers = append(peers, fmt.Sprintf("m%d=http://%s", i, peerAddrs[i]))
	}

	// Start all members before waiting for any, because none is ready until a majority is running.
	sys := &system{addrs: clientAddrs}
	for i := range size {
		m := member{
			Name:    fmt.Sprintf("m%d", i),
			Dir:     filepath.Join(dir, fmt.Sprint(i)),
			Client:  clientAddrs[i],
			Peer:    peerAddrs[i],
			Cluster: strings.Join(peers, ","),
		}
		text, err := json.Marshal(m)
		if err != nil {
			b.Fatal(err)
		}
		program := launcher.Program{Env: []string{memberEnv + "=" + string(text)}}
		sys.members = append(sys.members, start(b, program))
	}
	for _, m := range sys.members {
		if _, err := m.AwaitReady(b.Context()); err != nil {
			b.Fatal(err)
		}
		sys.pids = append(sys.pids, m.PID())
	}

	// The clients call the leader, as ours do. A follower would have to forward each request.
	leader := etcdLeader(b, clientAddrs)
	clients := make([]*clientv3.Client, connections)
	for i := range clients {
		clients[i] = dialEtcd(b, leader)
	}

	ctx, cancel := context.WithTimeout(context.Background(), benchTimeout)
	b.Cleanup(cancel)
	sys.put = func(c int, key, value []byte) error {
		_, err := clients[c%connections].Put(ctx, string(key), string(value))
		return err
	}
	sys.putAll = func(pairs []client.Pair) error {
		var puts []clientv3.Op
		for _, p := range pairs {
			puts = append(puts, clientv3.OpPut(string(p.Key), string(p.Value)))
		}
		_, err := clients[0].Txn(ctx).Then(puts...).Commit()
		return err
	}
	sys.get = func(c int, key []byte) error { return found(clients[c%connections].Get(ctx, string(key))) }
	sys.getStale = func(c int, key []byte) error {
		return found(clients[c%connections].Get(ctx, string(key), clientv3.WithSerializable()))
	}
	sys.transact = func(c int, w workload, keys [][]byte) (bool, error) {
		return etcdTransact(ctx, clients[c%connections], w, keys)
	}
	sys.etcd = clients
	return sys
}

// dialEtcd returns a client for one member. The client is closed when the benchmark ends.
func dialEtcd(b *testing.B, addr string) *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{addr}, DialTimeout: 10 * time.Second,
		Logger: zap.NewNop(), // it would log each retry
	})
	require.NoError(b, err)
	b.Cleanup(func() { c.Close() })
	return c
}

// etcdLeader returns the leader's address.
func etcdLeader(b *testing.B, addrs []string) string {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	c := dialEtcd(b, addrs[0])
	at := slices.IndexFunc(addrs, func(addr string) bool {
		status, err := c.Status(ctx, addr)
		require.NoError(b, err)
		return status.Leader == status.Header.MemberId
	})
	require.NotEqual(b, -1, at, "etcd is ready, but has no leader")
	return addrs[at]
}

// etcdTransact implements system.transact for etcd. If the workload reads, one Txn reads the keys
// and a second writes them unless they have changed since. Otherwise a single Txn writes them.
func etcdTransact(ctx context.Context, c *clientv3.Client, w workload, keys [][]byte) (committed bool, err error) {
	var gets, puts []clientv3.Op
	for _, k := range keys {
		gets = append(gets, clientv3.OpGet(string(k)))
		puts = append(puts, clientv3.OpPut(string(k), string(value())))
	}
	if !w.reads {
		_, err := c.Txn(ctx).Then(puts...).Commit()
		return err == nil, err
	}
	read, err := c.Txn(ctx).Then(gets...).Commit()
	if err != nil {
		return false, err
	}
	var unchanged []clientv3.Cmp
	for _, k := range keys {
		unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(string(k)), "<", read.Header.Revision+1))
	}
	written, err := c.Txn(ctx).If(unchanged...).Then(puts...).Commit()
	return err == nil && written.Succeeded, err
}

// found returns a get's error, or an error if the get didn't find exactly one value.
func found(resp *clientv3.GetResponse, err error) error {
	if err == nil && len(resp.Kvs) != 1 {
		err = fmt.Errorf("%d values for a key that was loaded", len(resp.Kvs))
	}
	return err
}
