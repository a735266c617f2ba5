// The configuration of a node, its defaults, and the checks that Start makes before it opens a port
// or looks at the disk.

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

// Config says what Start starts. "tinykv serve" has a flag for each field; errors name the flags.
type Config struct {
	DataDir string // is made if it is missing
	Engine  string // one of open.Names; "" means open.Default

	BlockCacheSize uint64 // the size of pebble's block cache in bytes; 0: pebble.DefaultCacheBytes

	// Addr, StatusAddr and SchedulerAddr are the addresses to listen on, host:port. Port 0 means
	// any free port. By default, StatusAddr is port 20180 and SchedulerAddr is port 2379, both on
	// the host of Addr.
	Addr       string
	StatusAddr string

	// AdvertiseHost is the host that clients and other stores dial. "" means the hosts of the
	// addresses.
	AdvertiseHost string
	// AllowedHosts are further names by which HTTP clients reach the node.
	AllowedHosts []string

	TLS *security.TLS // secures all connections; if nil, they are not encrypted

	// Schedulers are the addresses of the cluster's scheduler. Without any, the node is a
	// standalone store: a cluster of its own, without replicas, whose scheduler listens on
	// SchedulerAddr.
	Schedulers    []string
	SchedulerAddr string
	// API says which clients a new standalone store serves; "" means client.TxnAPI. In a cluster,
	// the scheduler decides.
	API client.API

	SweepInterval time.Duration // how often expired pairs are removed from the disk; 0: never
	GCLifeTime    time.Duration // how long old versions are kept, unless the cluster has TiDB; 0: DefaultGCLifeTime
	Version       string        // the version of the program, for the status page
	Logger        *slog.Logger  // nil: no log

	// The rest is for a store of a cluster.

	Labels map[string]string // where the store is, such as zone: eu1
	// TickInterval is Raft's tick; 0 means 100 ms. A leader sends a heartbeat every two ticks. A
	// follower starts an election after 10 to 19 ticks without a heartbeat.
	TickInterval time.Duration
	ReadMode     raft.ReadMode // how the leader makes sure that it still leads before it answers a read
	LogEntries   uint64        // entries that a region's log may have before it is compacted; 0: 65536
	With         []string      // optimizations that are turned on: see tuning.Extras
	Without      []string      // optimizations that are turned off: see tuning.Defaults
	Compression  string        // compresses messages and snapshots to other stores: "gzip"; "none" or "" for off
	Faults       bool          // let the status page cut the connections to other stores, and set fail points

	// Injected delays, for measurements. They need Faults. NetworkDelay is added to each round trip
	// to Addr, and SyncDelay is the mean time of a sync of the raft log.
	NetworkDelay, SyncDelay time.Duration

	// A region with more than RegionMaxSize bytes or RegionMaxKeys keys splits into parts of about
	// RegionSplitSize bytes, or a proportional number of keys. A field that is 0 gets its
	// default: 144 MiB for RegionMaxSize, 1,440,000 for RegionMaxKeys, and two thirds of
	// RegionMaxSize for RegionSplitSize. Older versions of TiKV had the same defaults; in v8.5 its
	// maximum size is 384 MiB.
	RegionMaxSize, RegionMaxKeys, RegionSplitSize uint64
	// A region with RegionSplitQPS requests per second, and many more than other regions, splits in
	// two. 0: no region splits by load.
	RegionSplitQPS uint64

	system system // the node's access to the operating system; tests replace it
}

const (
	defaultTick = 100 * time.Millisecond
	minTick     = time.Millisecond // shorter ticks are always late
	maxTick     = 10 * time.Second // with longer ones an election takes minutes
)

// Limits of a region.
const (
	DefaultRegionMaxSize  = 144 << 20 // bytes
	DefaultRegionMaxKeys  = 1_440_000
	DefaultRegionSplitQPS = 3000 // the default of "tinykv serve", as in TiKV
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

// tuning returns the options of a store of a cluster, or an error about an unknown name.
func (c *Config) tuning() (tuning.Options, error) {
	o, err := tuning.New(c.With, c.Without)
	o.Raft.ReadMode = c.ReadMode
	o.Raft.ElectionTicks = electionTicks
	return o, err
}

// standalone reports whether the node is a cluster of its own.
func (c *Config) standalone() bool { return len(c.Schedulers) == 0 }

// hosts returns the host names for which the HTTP server at addr accepts requests.
func (c *Config) hosts(addr string) []string {
	host, _, _ := net.SplitHostPort(addr) // no error, because the method check has accepted addr
	return append([]string{host, cmp.Or(c.AdvertiseHost, host)}, c.AllowedHosts...)
}

// check returns an error of one line if no node can start with this configuration.
func (c *Config) check() error {
	if c.DataDir == "" {
		return errors.New("no data directory: set --data-dir")
	}
	if _, err := c.tuning(); err != nil { // it checks the names in With and Without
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

// checkDelays checks the injected delays. An election takes two round trips and two syncs. With
// two ticks for each of them, it ends within the shortest election timeout of ten ticks.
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

// checkAddresses checks the form of the addresses that the node dials and listens on.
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
