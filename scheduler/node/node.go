// Node: how its parts are started, and stopped in the reverse order.

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"

	"tinykv/internal/sys/listener"
	"tinykv/kv/security"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/httpapi"
	"tinykv/scheduler/server"
)

// Config of a scheduler. Errors name the flags of "tinykv scheduler".
type Config struct {
	Listener net.Listener     // required: where clients connect; Close closes it
	TLS      *security.TLS    // secures all connections; nil: plain ones
	Recover  *server.Recovery // set after a loss of records; nil: a normal start
	API      cluster.API      // the API of a new cluster: see server.Options
	Balance  balance.Options
	Logger   *slog.Logger // nil: no log

	// AllowedHosts are the names by which HTTP clients may reach Listener, in addition to the hosts
	// in AdvertiseClientURLs.
	AllowedHosts []string

	DataDir             string    // required; created if it doesn't exist
	AdvertiseClientURLs []url.URL // required: how clients reach Listener

	// Advice says what to do if the files in DataDir are corrupt. The default is the advice for a
	// scheduler that is a process of its own.
	Advice string

	// The addresses in a group of schedulers, each as HOST:PORT. A standalone scheduler has none.
	PeerAddr          string   // where this scheduler listens for the others; the host is an IP address
	AdvertisePeerAddr string   // how the other schedulers reach PeerAddr
	Peers             []string // the AdvertisePeerAddr of each scheduler of the group
}

// alone reports whether no other scheduler can join.
func (c *Config) alone() bool { return len(c.Peers) == 0 }

// name returns the name of this scheduler in its group.
func (c *Config) name() string { return cmp.Or(c.AdvertisePeerAddr, "scheduler") }

// advice returns what to do with corrupt files.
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

// checkCertificate reports a problem with the TLS files, such as a certificate that expires soon.
// It is a server.Check.
func (c *Config) checkCertificate(context.Context) cluster.Health {
	what, remedy, critical := c.TLS.Check()
	if what == "" {
		return nil
	}
	return cluster.Health{
		{Kind: cluster.Certificate, Critical: critical, Scheduler: c.name(), What: what, Remedy: remedy},
	}
}

// Node is a scheduler that serves. Make it with Start. It is safe for concurrent use.
type Node struct {
	lock   *os.File // keeps other processes out of the data directory
	etcd   *etcd
	client *clientv3.Client // calls the embedded etcd
	server *server.Server
	http   *http.Server

	err     chan error // holds the first fatal error: see Err
	closing sync.Once
}

// Start starts a scheduler, and returns when it serves and a scheduler leads. With several members,
// that takes until a majority of them runs, or ctx ends; ctx has no influence after Start. An error
// is one line that says what to do.
func Start(ctx context.Context, cfg Config) (_ *Node, err error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	n := &Node{err: make(chan error, 1)}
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

	// The scheduler's service is added to etcd's gRPC server, because TiKV's clients expect both
	// services at one address.
	m := newMember(n.etcd.Server, n.client, cfg.alone())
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

	// The node serves before a leader is elected. While no scheduler leads, clients learn the
	// reason at this port, and an administrator can clear etcd's alarms through it.
	n.serve(&cfg)

	// Wait for a leader. If etcd stops, now or after Start, the node has failed and the wait ends.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-n.etcd.Server.StopNotify()
		n.fail(errStopped)
		cancel()
	}()
	if err := n.server.AwaitLeader(ctx); err != nil {
		select {
		case err = <-n.err: // a failure of the node is the real cause
		default:
		}
		return nil, err
	}
	return n, n.etcd.updatePeerAddr(ctx, &cfg)
}

// openEtcd locks the data directory, starts this scheduler's member of etcd, and connects to it.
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

// fail sends err to the channel of Err, unless err is nil or an earlier error waits there.
func (n *Node) fail(err error) {
	if err == nil {
		return
	}
	select {
	case n.err <- err:
	default: // the first error is the cause
	}
}

// ClusterID returns the id of the cluster, which is never 0.
func (n *Node) ClusterID() uint64 { return n.server.ClusterID() }

// Operators returns the last operators that this scheduler has started, the oldest first. It
// returns none unless this scheduler leads.
func (n *Node) Operators() (started []server.StartedOperator) {
	_ = n.server.Inspect(func(s server.State) error {
		started = slices.Clone(s.History)
		return nil
	})
	return started
}

// Err returns a channel with the first error after which the scheduler can't serve. The program
// should end then.
func (n *Node) Err() <-chan error { return n.err }

// Close stops the scheduler. If it leads, another one is elected at once. Calls in flight may take
// until ctx ends. Calling Close again has no effect.
func (n *Node) Close(ctx context.Context) (err error) {
	n.closing.Do(func() {
		if n.server != nil {
			err = n.server.Close(ctx)
			_ = n.http.Close() // the error says that the listener is closed already
		}
		if n.client != nil {
			_ = n.client.Close() // it always returns an error: its context has ended
		}
		if n.etcd != nil {
			n.etcd.stop()
		}
		if n.lock != nil {
			err = errors.Join(err, n.lock.Close())
		}
	})
	return err
}
