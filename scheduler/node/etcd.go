// The etcd server embedded in a scheduler: its configuration, startup and shutdown.

package node

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap/zapcore"

	"tinykv/scheduler/node/etcdcheck"
)

const (
	// electionMillis is etcd's election timeout, half the default. When the leading scheduler
	// fails, it may also have been etcd's leader. In that case it takes two elections in a row,
	// first etcd's and then the schedulers', before a scheduler can serve again.
	electionMillis = 500
	// A standalone member has no competitors, so the election timeout only delays startup and
	// should be short. But a short timeout requires short ticks, which use more CPU time.
	aloneTickMillis, aloneElectionMillis = 20, 100
	// slowRequest is how long a request may take before etcd logs it.
	slowRequest = time.Second
	// maxRequestBytes is large enough for server.MaxSaveBytes plus the record names. etcd's default
	// is 1.5 MB.
	maxRequestBytes = 4 << 20
	// transferTimeout is how long a stopping member may take to transfer etcd leadership. Without a
	// limit, etcd tries for six seconds, even if the other members have just stopped.
	transferTimeout = time.Second
	// history is how long etcd keeps overwritten values.
	history = "1h"
	// damagedAdvice is the default for Config.Advice.
	damagedAdvice = "start with an empty --data-dir, and add --recover-cluster unless a majority of the schedulers " +
		"is running: see doc/operations/recovery.md"
)

var errStopped = errors.New("etcd has stopped: if the disk has failed, repair the disk and restart; if this " +
	"scheduler was removed from its group, it can rejoin with an empty --data-dir")

// init reduces the size of etcd's write-ahead log files. With etcd's default, even a new directory
// takes up 64 MB, although a scheduler writes very little.
func init() { wal.SegmentSizeBytes = 4 << 20 }

// etcd is a running embedded etcd server.
type etcd struct {
	*embed.Etcd
	log       *etcdLog
	stopPeers func() // closes the peer port; nil for a standalone scheduler
}

// startEtcd starts this scheduler's etcd member, as described in group.go. Clients reach the member
// through the scheduler's gRPC server. For a standalone scheduler, startEtcd waits until etcd is
// ready. In a group, it may return before the member has reached a majority.
func startEtcd(ctx context.Context, cfg *Config) (*etcd, error) {
	c, err := startConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	e, err := launchEtcd(cfg, c)
	if err != nil {
		return nil, err
	}
	if !cfg.alone() {
		return e, nil // the caller starts serving while this member waits for a majority
	}

	// The scheduler was started without peers. If etcd's data directory lists other members, the
	// scheduler could never reach a majority. The exception is a recovery, in which etcd forgets
	// them.
	if others := otherVoters(e.Server); len(others) > 0 && !c.ForceNewCluster {
		err = fmt.Errorf("%s belongs to a group with schedulers %s: set --peers%s",
			cfg.DataDir, strings.Join(others, ", "), recoveryAdvice(e.Server))
	} else {
		err = inTime(cfg, func() error { return e.awaitReady(ctx) })
	}
	if err != nil {
		e.stop()
		return nil, err
	}
	return e, nil
}

// startConfig returns the etcd configuration for this start. The member may resume from its data,
// recover the cluster, join a group, or found one.
func startConfig(ctx context.Context, cfg *Config) (*embed.Config, error) {
	hasData, err := checkFiles(cfg)
	if err != nil {
		return nil, err
	}
	c := etcdConfig(cfg)
	switch {
	case cfg.Recover != nil && hasData: // recover from this member's data, as a group of one
		hadOthers, err := checkSurvivor(ctx, cfg)
		if err != nil {
			return nil, err
		}
		c.ForceNewCluster = hadOthers
	case hasData: // resume
	case cfg.Recover != nil: // recover without data, as a new group of one
		if err := cfg.checkLost(ctx, cfg.Peers); err != nil {
			return nil, err
		}
		c.ClusterState = embed.ClusterStateFlagNew
	case cfg.alone(): // found a group of one
		c.ClusterState = embed.ClusterStateFlagNew
	default: // join the peers' group, or found it
		members, err := cfg.join(ctx)
		if err != nil {
			return nil, err
		}
		if members == nil { // there is no group yet
			members = cfg.Peers
			c.ClusterState = embed.ClusterStateFlagNew
		}
		c.InitialCluster = initialCluster(cfg, members)
	}
	return c, nil
}

// checkSurvivor returns an error unless this scheduler is allowed to recover the cluster from its
// own data. It reports whether the data directory lists other members, which etcd must then forget.
func checkSurvivor(ctx context.Context, cfg *Config) (hadOthers bool, err error) {
	// Start etcd just to read its member list and the cluster record.
	e, err := launchEtcd(cfg, etcdConfig(cfg))
	if err != nil {
		return false, err
	}
	others := otherVoters(e.Server)
	meta := localMeta(e.Server)
	e.stop()
	if err := cfg.Recover.Check(meta); err != nil {
		return false, err
	}
	return len(others) > 0, cfg.checkLost(ctx, slices.Concat(others, cfg.Peers))
}

// initialCluster returns the members in etcd's NAME=URL notation, such as
// "a:2380=http://a:2380,b:2380=http://b:2380". A member's name is its peer address.
func initialCluster(cfg *Config, peers []string) string {
	var members []string
	for _, addr := range peers {
		members = append(members, addr+"="+cfg.peerURL(addr).String())
	}
	return strings.Join(members, ",")
}

// etcdConfig returns the member's base configuration. With it, a member resumes from its data and
// never founds a group. If etcd can't list its log, it assumes that it has none. A founder would
// then replace the log with an empty one, whereas this member fails to start.
func etcdConfig(cfg *Config) *embed.Config {
	c := embed.NewConfig()
	c.Dir = cfg.DataDir
	c.Name = cfg.name()
	c.ListenClientUrls = nil // clients connect through the scheduler's gRPC server
	c.AdvertiseClientUrls = cfg.AdvertiseClientURLs
	c.ListenPeerUrls = nil // see peer_port.go
	if !cfg.alone() {
		c.AdvertisePeerUrls = []url.URL{*cfg.peerURL(cfg.AdvertisePeerAddr)}
	}
	if cfg.TLS != nil { // for the connections that etcd dials
		files := cfg.TLS.Files()
		peer := &c.PeerTLSInfo
		peer.TrustedCAFile = files.CAPath
		peer.CertFile = files.CertPath
		peer.KeyFile = files.KeyPath
	}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	c.ClusterState = embed.ClusterStateFlagExisting
	c.ElectionMs = electionMillis
	if cfg.alone() {
		c.TickMs = aloneTickMillis
		c.ElectionMs = aloneElectionMillis
	}
	c.AutoCompactionMode = embed.CompactorModePeriodic
	c.AutoCompactionRetention = history
	c.MaxRequestBytes = maxRequestBytes
	c.WarningApplyDuration = slowRequest
	c.WarningUnaryRequestDuration = slowRequest
	return c
}

// launchEtcd starts etcd with configuration c and, in a group, serves its peer port. It doesn't
// wait for etcd to become ready.
func launchEtcd(cfg *Config, c *embed.Config) (*etcd, error) {
	if cfg.alone() {
		return embedEtcd(cfg, c)
	}
	lis, err := cfg.listenForPeers() // first, so that a port in use leaves the directory unchanged
	if err != nil {
		return nil, err
	}
	e, err := embedEtcd(cfg, c)
	if err != nil {
		return nil, errors.Join(err, lis.Close())
	}
	var knownAs []string // the others dial the old address until updatePeerAddr has changed it
	if self := e.Server.Cluster().Member(e.Server.MemberID()); self != nil {
		knownAs = self.PeerURLs
	}
	handler := etcdhttp.NewPeerHandler(e.GetLogger(), etcdcheck.PeerServer{EtcdServer: e.Server})
	e.stopPeers = cfg.servePeers(lis, handler, knownAs...)
	return e, nil
}

// embedEtcd starts etcd in this process, without any ports.
func embedEtcd(cfg *Config, c *embed.Config) (*etcd, error) {
	log := newEtcdLog(cfg)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(log.zap())

	var e *embed.Etcd
	err := inTime(cfg, func() (err error) {
		e, err = embed.StartEtcd(c)
		return err
	})
	if errors.Is(err, wal.ErrCRCMismatch) {
		return nil, fmt.Errorf("the log in %s is corrupt (%w): %s", cfg.DataDir, err, cfg.advice())
	}
	if err != nil {
		return nil, fmt.Errorf("start etcd in %s: %w", cfg.DataDir, err)
	}
	log.level.SetLevel(zapcore.WarnLevel)
	return &etcd{Etcd: e, log: log}, nil
}

func (e *etcd) awaitReady(ctx context.Context) error {
	select {
	case <-e.Server.ReadyNotify():
		return nil
	case <-e.Server.StopNotify():
		return errStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// otherVoters returns the peer addresses of the other members, except learners.
func otherVoters(etcd *etcdserver.EtcdServer) (addrs []string) {
	for _, m := range etcd.Cluster().Members() {
		if m.ID != etcd.MemberID() && !m.IsLearner {
			addrs = append(addrs, hostOf(m.PeerURLs[0]))
		}
	}
	return addrs
}

// updatePeerAddr tells the group this member's address if it has changed. A scheduler first started
// without peers has no usable address, so no other scheduler could join it.
func (e *etcd) updatePeerAddr(ctx context.Context, cfg *Config) error {
	self := e.Server.Cluster().Member(e.Server.MemberID())
	want := []string{cfg.peerURL(cfg.AdvertisePeerAddr).String()}
	if cfg.alone() || self == nil || slices.Equal(self.PeerURLs, want) {
		return nil
	}
	self.PeerURLs = want
	if _, err := e.Server.UpdateMember(ctx, *self); err != nil {
		return fmt.Errorf("change the peer address to %s: %w", cfg.AdvertisePeerAddr, err)
	}
	return nil
}

func (e *etcd) stop() {
	// InvalidLevel turns logging off. Otherwise etcd would warn about every connection it closes.
	e.log.level.SetLevel(zapcore.InvalidLevel)

	// Close first tries to transfer etcd leadership. HardStop aborts the transfer if it takes too
	// long.
	hardStop := time.AfterFunc(transferTimeout, e.Server.HardStop)
	defer hardStop.Stop()
	e.Close()
	if e.stopPeers != nil {
		e.stopPeers()
	}
}
