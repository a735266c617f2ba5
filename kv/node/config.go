// A node's configuration, its defaults, and the checks that Start performs before it opens a port
// or accesses the disk.

package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/encoding/gzip"

	"tinykv/internal/sys/listener"
	"tinykv/kv/engine/open"
	"tinykv/kv/node/tuning"
	"tinykv/kv/security"
	"tinykv/raft"
	"tinykv/scheduler/client"
)

// Config describes the node that Start starts. "tinykv serve" has a flag for each field; errors
// refer to the flags.
type Config struct {
	DataDir string // created if it doesn't exist
	Engine  string // one of open.Names; "" means open.Default

	BlockCacheSize uint64 // the size of pebble's block cache in bytes; 0 means pebble.DefaultCacheBytes

	// Addr, StatusAddr and SchedulerAddr are the addresses to listen on, as host:port. Port 0 means
	// any free port. By default, StatusAddr uses port 20180 and SchedulerAddr uses port 2379, both
	// on the same host as Addr.
	Addr       string
	StatusAddr string

	// AdvertiseHost is the host that clients and other stores dial. "" means the hosts in the
	// listen addresses.
	AdvertiseHost string
	// AllowedHosts lists additional names that HTTP clients use to reach the node.
	AllowedHosts []string

	TLS *security.TLS // secures all connections; if nil, they are not encrypted

	// Schedulers lists the addresses of the cluster's scheduler. If it is empty, the node is a
	// standalone store: an unreplicated cluster of its own, whose scheduler listens on
	// SchedulerAddr.
	Schedulers    []string
	SchedulerAddr string
	// API selects which clients a new standalone store serves; "" means client.TxnAPI. In a
	// cluster, the scheduler decides.
	API client.API

	// AllFastCommits allows async and one-phase commit for other clients than TinyKV's own,
	// although TiKV's Go client can then report a committed transaction as failed.
	AllFastCommits bool

	SweepInterval time.Duration // how often expired pairs are removed from disk; 0 means never
	GCLifeTime    time.Duration // how long to keep old versions, unless the cluster has TiDB; 0 means DefaultGCLifeTime
	Version       string        // the program's version, for the status page
	Logger        *slog.Logger  // nil disables logging

	// The remaining fields are for a store in a cluster.

	Labels map[string]string // the store's location, such as zone: eu1
	// TickInterval is the length of a Raft tick; 0 means 100 ms. A leader sends a heartbeat every
	// two ticks. A follower starts an election after 10 to 19 ticks without a heartbeat.
	TickInterval time.Duration
	ReadMode     raft.ReadMode // how the leader confirms its leadership before serving a read
	LogEntries   uint64        // how many entries a region's log may hold before it is compacted; 0 means 65536
	With         []string      // optimizations to turn on; see tuning.Extras
	Without      []string      // optimizations to turn off; see tuning.Defaults
	Compression  string        // for messages and snapshots sent to other stores: "gzip", or "none" or "" for off
	Faults       bool          // lets the status page cut connections to other stores and set fail points

	// Limits on pipelining and batching, for measurements. 0 means 256 appends in flight to a
	// follower, and any number of requests and messages in a turn of the store's loop.
	MaxInflightMessages, MaxTurnEvents int

	// Injected delays, for measurements. They require Faults. NetworkDelay is added to each round
	// trip to Addr, and SyncDelay is the mean duration of a raft log sync.
	NetworkDelay, SyncDelay time.Duration

	// A region with more than RegionMaxSize bytes or RegionMaxKeys keys splits into parts of about
	// RegionSplitSize bytes, or a proportional number of keys. 0 selects a field's default: 144 MiB
	// for RegionMaxSize, 1,440,000 for RegionMaxKeys, and two thirds of RegionMaxSize for
	// RegionSplitSize. Older versions of TiKV had the same defaults; in v8.5 its maximum size is
	// 384 MiB.
	RegionMaxSize, RegionMaxKeys, RegionSplitSize uint64
	// A region splits in two if it receives RegionSplitQPS requests per second and many more than
	// other regions do. 0 disables load-based splitting.
	RegionSplitQPS uint64

	system system // the node's access to the operating system; tests replace it
}

const (
	defaultTick = 100 * time.Millisecond
	minTick     = time.Millisecond // shorter ticks are always late
	maxTick     = 10 * time.Second // with longer ones, an election takes minutes
)

// Region limits.
const (
	DefaultRegionMaxSize  = 144 << 20 // bytes
	DefaultRegionMaxKeys  = 1_440_000
	DefaultRegionSplitQPS = 3000 // the default for "tinykv serve", as in TiKV
)

func (c Config) withDefaults() Config {
	if c.Engine == "" {
		c.Engine = open.Default
	}
	if c.TickInterval == 0 {
		c.TickInterval = defaultTick
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.system.fs == nil {
		c.system = realSystem
	}
	c.StatusAddr = cmp.Or(c.StatusAddr, listener.WithPort(c.Addr, "20180"))
	c.SchedulerAddr = cmp.Or(c.SchedulerAddr, listener.WithPort(c.Addr, "2379"))
	c.GCLifeTime = cmp.Or(c.GCLifeTime, DefaultGCLifeTime)
	c.RegionMaxSize = cmp.Or(c.RegionMaxSize, DefaultRegionMaxSize)
	c.RegionMaxKeys = cmp.Or(c.RegionMaxKeys, DefaultRegionMaxKeys)
	c.RegionSplitSize = cmp.Or(c.RegionSplitSize, c.RegionMaxSize/3*2)
	return c
}

func (c *Config) splitLimits() splitLimits {
	return newSplitLimits(c.RegionMaxSize, c.RegionMaxKeys, c.RegionSplitSize)
}

// tuning returns the options for a store in a cluster, or an error if a flag is invalid.
func (c *Config) tuning() (tuning.Options, error) {
	o, err := tuning.New(c.With, c.Without)
	o.Raft.ReadMode = c.ReadMode
	o.Raft.ElectionTicks = electionTicks
	return o, cmp.Or(err,
		setLimit(&o.Raft.MaxInflightMessages, c.MaxInflightMessages, "--raft-max-inflight-msgs", "pipelining"),
		setLimit(&o.MaxTurnEvents, c.MaxTurnEvents, "--max-turn-events", "batching"))
}

// setLimit sets an option to a flag's value, unless that is 0. Turning the optimization off has
// already set the same option, so the two can't be combined.
func setLimit(option *int, value int, flag, optimization string) error {
	switch {
	case value < 0:
		return fmt.Errorf("%s %d: use a positive number, or 0 for the default", flag, value)
	case value > 0 && *option != 0:
		return fmt.Errorf("use either %s or --without %s", flag, optimization)
	case value > 0:
		*option = value
	}
	return nil
}

// standalone reports whether the node is a cluster of its own.
func (c *Config) standalone() bool { return len(c.Schedulers) == 0 }

// hosts returns the host names for which the HTTP server at addr accepts requests.
func (c *Config) hosts(addr string) []string {
	host, _, _ := net.SplitHostPort(addr) // can't fail, because the check method has accepted addr
	return append([]string{host, cmp.Or(c.AdvertiseHost, host)}, c.AllowedHosts...)
}

// check returns a one-line error if a node can't start with this configuration.
func (c *Config) check() error {
	if c.DataDir == "" {
		return errors.New("no data directory: set --data-dir")
	}
	if _, err := c.tuning(); err != nil {
		return err
	}
	if err := open.Check(c.Engine); err != nil {
		return fmt.Errorf("--engine %s: %w", c.Engine, err)
	}
	switch {
	case c.Engine != open.Default && !c.standalone():
		return fmt.Errorf("--engine %s: only a standalone store can use it; stores in a cluster use %s",
			c.Engine, open.Default)
	case c.SweepInterval < 0:
		return fmt.Errorf("--sweep-interval %v: use a duration such as 10m, or 0 for never", c.SweepInterval)
	case c.GCLifeTime < time.Second:
		return fmt.Errorf("--gc-life-time %v: must be at least 1s, and longer than the longest transaction",
			c.GCLifeTime)
	case c.TickInterval < minTick || c.TickInterval > maxTick:
		return fmt.Errorf("--tick %v: use %v to %v", c.TickInterval, minTick, maxTick)
	case !slices.Contains([]string{"", "none", gzip.Name}, c.Compression):
		return fmt.Errorf("--grpc-compression-type %s: use none or gzip", c.Compression)
	case c.RegionSplitSize > c.RegionMaxSize:
		return fmt.Errorf("--region-split-size %d: must not exceed --region-max-size (%d)",
			c.RegionSplitSize, c.RegionMaxSize)
	}
	return cmp.Or(c.checkDelays(), c.checkAddresses())
}

// checkDelays checks the injected delays. An election takes two round trips and two syncs. At two
// ticks each, it completes within the minimum election timeout of ten ticks.
func (c *Config) checkDelays() error {
	shorter, longer := min(c.NetworkDelay, c.SyncDelay), max(c.NetworkDelay, c.SyncDelay)
	limit := 2 * c.TickInterval
	switch {
	case shorter < 0 || longer > limit:
		return fmt.Errorf("--network-delay %v, --sync-delay %v: use 0 to %v, or a longer --tick, so that elections "+
			"finish before they time out", c.NetworkDelay, c.SyncDelay, limit)
	case longer > 0 && !c.Faults:
		return errors.New("--network-delay and --sync-delay slow the store down on purpose: set --faults too")
	}
	return nil
}

// checkAddresses checks the format of the addresses that the node dials and listens on.
func (c *Config) checkAddresses() error {
	for _, addr := range c.Schedulers {
		if err := listener.CheckDialable(addr); err != nil {
			return fmt.Errorf("--scheduler %q: %w; use HOST:PORT, such as 127.0.0.1:2379", addr, err)
		}
	}
	type listenFlag struct{ flag, addr string }
	listens := []listenFlag{{"addr", c.Addr}, {"status-addr", c.StatusAddr}}
	if c.standalone() {
		listens = append(listens, listenFlag{"scheduler-addr", c.SchedulerAddr})
	}
	for _, l := range listens {
		if _, _, err := net.SplitHostPort(l.addr); err != nil {
			return fmt.Errorf("--%s %q: use HOST:PORT, such as 127.0.0.1:20160; port 0 means any free port",
				l.flag, l.addr)
		}
	}
	return nil
}
