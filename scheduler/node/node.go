// Node: how its parts are started, and then stopped in reverse order.

package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"

	"tinykv/internal/sys/filelock"
	"tinykv/internal/sys/listener"
	"tinykv/kv/security"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/httpapi"
	"tinykv/scheduler/node/etcdcheck"
	"tinykv/scheduler/server"
)

// Config configures a scheduler. Errors refer to the flags of "tinykv scheduler".
type Config struct {
	Listener net.Listener     // required: where clients connect; Close closes it
	TLS      *security.TLS    // secures all connections; nil means plaintext
	Recover  *server.Recovery // set after losing the records; nil means a normal start
	API      cluster.API      // the API of a new cluster: see server.Options
	Balance  balance.Options
	Logger   *slog.Logger // nil disables logging

	// AllowedHosts lists the names that HTTP clients may use to reach Listener and PeerAddr, in
	// addition to the advertised hosts.
	AllowedHosts []string

	DataDir             string    // required; created if it doesn't exist
	AdvertiseClientURLs []url.URL // required: how clients reach Listener

	// Advice says what to do if the files in DataDir are corrupt. The default is the advice for a
	// scheduler that runs in its own process.
	Advice string

	// The addresses used within a scheduler group, each as HOST:PORT. A standalone scheduler has
	// none.
	PeerAddr          string   // where this scheduler listens for the others; the host is an IP address
	AdvertisePeerAddr string   // how the other schedulers reach PeerAddr
	Peers             []string // the AdvertisePeerAddr of each scheduler in the group
}

// alone reports whether no other scheduler can join.
func (c *Config) alone() bool { return len(c.Peers) == 0 }

// name returns this scheduler's name within its group.
func (c *Config) name() string { return cmp.Or(c.AdvertisePeerAddr, "scheduler") }

// advice returns what to do about corrupt files.
func (c *Config) advice() string { return cmp.Or(c.Advice, damagedAdvice) }

func (c *Config) peerURL(addr string) *url.URL { return &url.URL{Scheme: c.TLS.Scheme(), Host: addr} }

// checkAddresses returns an error if clients or other schedulers can't use an address.
func (c *Config) checkAddresses() error {
	for _, u := range c.AdvertiseClientURLs {
		if err := server.CheckURL(u.String()); err != nil {
			return err
		}
		if err := c.TLS.CheckHost(u.Hostname()); err != nil {
			return err
		}
	}
	for i, addr := range c.Peers {
		switch err := listener.CheckDialable(addr); {
		case err != nil:
			return fmt.Errorf("--peers %q: %w; use HOST:PORT, such as 10.0.0.1:2380", addr, err)
		case slices.Contains(c.Peers[:i], addr):
			return fmt.Errorf("--peers lists %s twice: name each scheduler once", addr)
		case listener.IsLoopback(addr) != listener.IsLoopback(c.AdvertiseClientURLs[0].Host):
			return fmt.Errorf(
				"other machines can reach only one of %s and %s: don't use loopback addresses in --addr or --peers",
				c.AdvertiseClientURLs[0].Host, addr)
		}
	}
	if !c.alone() && !slices.Contains(c.Peers, c.AdvertisePeerAddr) {
		return fmt.Errorf("--peers is missing this scheduler, %s: add it, or fix --addr, --peer-addr or "+
			"--advertise-host", c.AdvertisePeerAddr)
	}
	return nil
}

// checkCertificate reports a problem with the TLS files, such as a certificate that is about to
// expire. It is a server.Check.
func (c *Config) checkCertificate(context.Context) cluster.Health {
	what, remedy, critical := c.TLS.Check()
	if what == "" {
		return nil
	}
	return cluster.Health{
		{Kind: cluster.Certificate, Critical: critical, Scheduler: c.name(), What: what, Remedy: remedy},
	}
}

// Node is a running scheduler. Create one with Start. It is safe for concurrent use.
type Node struct {
	lock   *filelock.Lock // keeps other processes out of the data directory
	etcd   *etcd
	client *clientv3.Client // client for the embedded etcd
	sums   *etcdcheck.Checksummer
	server *server.Server
	http   *http.Server

	err         chan error // holds the first fatal error: see Err
	cancelStart context.CancelFunc
	closing     sync.Once
}

// Start starts a scheduler and returns once it is serving and there is a leader. With several
// members, it blocks until a majority of them are running or ctx is done; ctx has no effect after
// Start returns. Any error is a single line that says what to do.
func Start(ctx context.Context, cfg Config) (_ *Node, err error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := &Node{err: make(chan error, 1), cancelStart: cancel}
	defer func() {
		if err != nil {
			_ = n.Close(context.WithoutCancel(ctx)) // err is the cause
		}
	}()
	if err := cfg.checkAddresses(); err != nil {
		return nil, err
	}
	if err := n.openEtcd(ctx, &cfg); err != nil {
		return nil, err
	}

	// Register the scheduler's service on etcd's gRPC server, because TiKV clients expect both
	// services at the same address.
	m := newMember(n.etcd.Server, n.client, cfg.alone())
	n.guardDatabase(&cfg, m)
	options := append(server.GRPCOptions(), grpc.ConnectionTimeout(listener.HandshakeTimeout))
	grpcServer := v3rpc.Server(n.etcd.Server, nil, nil, options...) // no TLS config, no extra interceptor
	reflection.Register(grpcServer)
	n.server = server.Start(server.Options{
		Name:        cfg.name(),
		Member:      m,
		GRPC:        grpcServer,
		Logger:      cfg.Logger,
		Recover:     cfg.Recover,
		API:         cfg.API,
		Balance:     cfg.Balance,
		DialOptions: cfg.TLS.DialOptions(),
		HasTiDB:     m.hasTiDB,
		Checks:      []server.Check{httpapi.CheckOthers(m, cfg.name(), cfg.TLS.Transport()), cfg.checkCertificate},
	})

	// Start serving before a leader is elected. While there is no leader, this port tells clients
	// why, and an administrator can use it to clear etcd's alarms.
	n.serve(&cfg)

	// If etcd stops, now or after Start returns, the node has failed.
	go func() {
		<-n.etcd.Server.StopNotify()
		n.fail(errStopped)
	}()
	if err = n.server.AwaitLeader(ctx); err == nil {
		err = n.etcd.updatePeerAddr(ctx, &cfg)
	}
	if err != nil {
		select {
		case err = <-n.err: // a node failure is the real cause
		default:
		}
		return nil, err
	}
	return n, nil
}

// openEtcd locks the data directory, starts this scheduler's etcd member, and connects to it.
func (n *Node) openEtcd(ctx context.Context, cfg *Config) (err error) {
	if n.lock, err = lockDir(cfg.DataDir); err != nil {
		return err
	}
	if n.etcd, err = startEtcd(ctx, cfg); err != nil {
		return err
	}
	n.client = v3client.New(n.etcd.Server)
	return nil
}

// fail sends err on the Err channel, unless err is nil or the channel still holds an earlier error.
// It also ends Start's wait for a leader.
func (n *Node) fail(err error) {
	if err == nil {
		return
	}
	select {
	case n.err <- err:
	default: // the first error is the cause
	}
	n.cancelStart()
}

// ClusterID returns the cluster id, which is never 0.
func (n *Node) ClusterID() uint64 { return n.server.ClusterID() }

// Operators returns the operators that this scheduler started most recently, oldest first. It
// returns none unless this scheduler is the leader.
func (n *Node) Operators() (started []server.StartedOperator) {
	_ = n.server.Inspect(func(s server.State) error {
		started = slices.Clone(s.History)
		return nil
	})
	return started
}

// Err returns a channel that delivers the first error that leaves the scheduler unable to serve.
// The program should then exit.
func (n *Node) Err() <-chan error { return n.err }

// Close stops the scheduler. If it is the leader, another one is elected immediately. In-flight
// calls have up to a second to finish, or less if ctx is done first. Calling Close again has no
// effect.
func (n *Node) Close(ctx context.Context) (err error) {
	n.closing.Do(func() {
		if n.server != nil {
			n.server.Close(ctx)
			_ = n.http.Close() // the error says that the listener is already closed
			n.finishChecksum()
		}
		if n.client != nil {
			_ = n.client.Close() // always returns an error, because its context is done
		}
		if n.etcd != nil {
			n.etcd.stop()
		}
		if n.lock != nil {
			err = n.lock.Close()
		}
	})
	return err
}
