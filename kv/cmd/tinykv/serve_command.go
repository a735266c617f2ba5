// The "serve" command.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tinykv/internal/sys/launcher"
	"tinykv/internal/sys/memlimit"
	"tinykv/kv/engine/open"
	"tinykv/kv/node"
	"tinykv/kv/node/datadir"
	"tinykv/kv/node/tuning"
	"tinykv/raft"
)

// stopTimeout is how long in-flight requests have to finish after SIGTERM. All acknowledged writes
// are already durable.
const stopTimeout = 15 * time.Second

// Flag names used more than once in this file.
const (
	schedulerFlag     = "scheduler"
	schedulerAddrFlag = "scheduler-addr"
	apiFlag           = "api"
	blockCacheFlag    = "block-cache-size"
)

// clusterFlags lists the flags that take effect only with --scheduler.
var clusterFlags = []string{
	"labels", "reads", "with", "without", "tick", "log-entries", "faults", "region-max-size", "region-max-keys",
	"region-split-size", "region-split-qps", "grpc-compression-type", "network-delay", "sync-delay",
	"raft-max-inflight-msgs", "max-turn-events",
}

// readModes are the values of --reads.
var readModes = map[string]raft.ReadMode{"lease": raft.ReadLease, "index": raft.ReadQuorum}

// engineUsage is the help text for --engine.
var engineUsage = "storage engine: " + strings.Join(open.Names, ", ") +
	"; only the default engine keeps all the promises in doc/architecture/fault-model.md"

// serveFlags holds the flags for "serve".
type serveFlags struct {
	node.Config
	process     processFlags
	reads       string
	fastCommits string
}

func newServeCommand() *cobra.Command {
	cmd, flags := serveCommand()
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		launcher.ExitWithParent()
		memlimit.Enforce(0, nil) // only if the environment sets a limit, as it does under play
		if err := flags.complete(cmd); err != nil {
			return err
		}
		// The remove-failed-stores command restarts a running store by way of ErrRestart.
		for {
			err := serve(cmd.Context(), flags.Config, cmd.OutOrStdout())
			if !errors.Is(err, node.ErrRestart) {
				return err
			}
		}
	}
	return cmd
}

// serveCommand returns the command without its RunE, and the struct that receives its flags. Tests
// use it to parse flags without running a store.
func serveCommand() (*cobra.Command, *serveFlags) {
	f := &serveFlags{Config: node.Config{
		Version:        version(),
		BlockCacheSize: open.DefaultCacheBytes,
		RegionMaxSize:  node.DefaultRegionMaxSize,
	}}
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a store: alone, or as part of a cluster",
		Long: `Run a store. Without --scheduler it is a standalone store: a cluster of its own, without replicas,
with a scheduler in the same process. With --scheduler it joins the cluster run by that scheduler
(tinykv scheduler), which replicates each region to three stores.

Once the store is serving, it prints one line to standard output, with the addresses for clients:

  ready store=HOST:PORT scheduler=HOST:PORT status=HOST:PORT cluster=ID id=ID

Clients need the scheduler's address. The status address serves /metrics, /status, /healthz, /config
and /debug/pprof. SIGTERM or SIGINT stops the store gracefully, and a second signal stops it
immediately. No acknowledged write is lost either way.

Any flag can be set by name in a TOML file: --config FILE. The command line takes precedence.`,
		Example: `  tinykv serve --data-dir /tmp/tinykv
  tinykv serve --data-dir /tmp/store1 --scheduler 127.0.0.1:2379 --addr 127.0.0.1:20161 --status-addr 127.0.0.1:20181
  tinykv serve --config store1.toml`,
		Args: cobra.NoArgs,
	}
	f.process.add(cmd, "127.0.0.1:20160")
	flags := cmd.Flags()
	flags.StringVar(&f.Engine, "engine", open.Default, engineUsage)
	flags.Var((*byteSize)(&f.BlockCacheSize), blockCacheFlag, "memory for caching data that pebble has read from disk")
	flags.StringVar(&f.StatusAddr, "status-addr", "",
		"address for metrics, profiles and status (default: port 20180 on the host of --addr)")
	flags.StringVar(&f.SchedulerAddr, schedulerAddrFlag, "",
		"address for a standalone store's scheduler (default: port 2379 on the host of --addr)")
	flags.Var(&f.API, apiFlag, "API of a new standalone store: txn (transactions and raw pairs, the default) or raw "+
		"(raw pairs only); for a cluster, set this flag on the scheduler")
	flags.DurationVar(&f.SweepInterval, "sweep-interval", 10*time.Minute,
		"how often expired pairs are removed from disk")
	flags.DurationVar(&f.GCLifeTime, "gc-life-time", node.DefaultGCLifeTime,
		"how long old MVCC versions are kept; use the same value on all stores. With TiDB, tidb_gc_life_time "+
			"applies instead")
	flags.StringVar(&f.fastCommits, "fast-commits", "own",
		"which clients get async and one-phase commit: own (TinyKV's), all (TiKV's Go client and TiDB can then "+
			"report a committed transaction as failed)")

	flags.StringSliceVar(&f.Schedulers, schedulerFlag, nil, "addresses of the cluster's scheduler")
	flags.Var((*labels)(&f.Labels), "labels",
		"the store's location, such as zone=eu1,host=h7: see the scheduler's --location-labels")
	flags.StringVar(&f.reads, "reads", "lease",
		"how a leader confirms its leadership before serving a read: lease (by the clock), index (by asking the "+
			"other replicas)")
	flags.DurationVar(&f.TickInterval, "tick", 100*time.Millisecond,
		"Raft's unit of time: heartbeats are sent every 2 ticks, and elections start after 10 to 19 ticks without "+
			"a leader")
	flags.Var((*byteSize)(&f.RegionMaxSize), "region-max-size", "split regions larger than this")
	flags.Uint64Var(&f.RegionMaxKeys, "region-max-keys", node.DefaultRegionMaxKeys, "split regions with more keys "+
		"than this")
	flags.Var((*byteSize)(&f.RegionSplitSize), "region-split-size",
		"size of split parts (default 2/3 of --region-max-size)")
	flags.Uint64Var(&f.RegionSplitQPS, "region-split-qps", node.DefaultRegionSplitQPS,
		"split a region that gets this many requests per second, and far more than the others; 0 means never")
	flags.Uint64Var(&f.LogEntries, "log-entries", 0,
		"entries a region's log may hold before it is compacted (65536); a store that is behind by four times as "+
			"many gets a snapshot")
	flags.StringSliceVar(&f.With, "with", nil, "optimizations to turn on: "+tuning.Extras.String())
	flags.StringSliceVar(&f.Without, "without", nil,
		"optimizations to turn off, for measurements: "+tuning.Defaults.String())
	flags.IntVar(&f.MaxInflightMessages, "raft-max-inflight-msgs", 0, "appends in flight to a follower (256)")
	flags.IntVar(&f.MaxTurnEvents, "max-turn-events", 0,
		"requests and messages in one batch, for measurements; 0 means no limit")
	flags.StringVar(&f.Compression, "grpc-compression-type", "none",
		"compression for messages and snapshots sent to other stores: none, gzip")
	flags.BoolVar(&f.Faults, "faults", false,
		"allow cutting connections to other stores and setting fail points via the status address")
	flags.DurationVar(&f.NetworkDelay, "network-delay", 0,
		"with --faults: delay added to each round trip to this store")
	flags.DurationVar(&f.SyncDelay, "sync-delay", 0, "with --faults: mean duration of a raft log sync")
	return cmd, f
}

// complete reads the configuration file and derives the settings that flags don't set directly,
// such as the logger and TLS.
func (f *serveFlags) complete(cmd *cobra.Command) (err error) {
	if f.Logger, f.TLS, err = f.process.load(cmd); err != nil {
		return err
	}
	f.DataDir = f.process.dataDir
	f.Addr = f.process.addr
	f.AdvertiseHost = f.process.advertiseHost
	f.AllowedHosts = f.process.allowedHosts
	mode, ok := readModes[f.reads]
	if !ok {
		return fmt.Errorf("--reads %q: use lease or index", f.reads)
	}
	f.ReadMode = mode
	if f.fastCommits != "own" && f.fastCommits != "all" {
		return fmt.Errorf("--fast-commits %q: use own or all", f.fastCommits)
	}
	f.AllFastCommits = f.fastCommits == "all"

	if err := f.applySchedulerVariable(cmd); err != nil {
		return err
	}

	// Reject flags that would have no effect on this kind of store.
	if f.Engine != open.Default && cmd.Flags().Changed(blockCacheFlag) {
		return fmt.Errorf("--%s is for %s and can't be used with --engine %s", blockCacheFlag, open.Default, f.Engine)
	}
	if len(f.Schedulers) > 0 {
		for _, name := range []string{schedulerAddrFlag, apiFlag} {
			if cmd.Flags().Changed(name) {
				return fmt.Errorf("--%s is for a standalone store and can't be used with --%s", name, schedulerFlag)
			}
		}
		return nil
	}
	for _, name := range clusterFlags {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s is for a store in a cluster: set --%s too", name, schedulerFlag)
		}
	}
	return nil
}

// applySchedulerVariable lets the variable name the store's cluster, unless a setting or the data
// directory shows that the store is standalone. The user may have set it only for the shell.
func (f *serveFlags) applySchedulerVariable(cmd *cobra.Command) error {
	decided := slices.ContainsFunc([]string{schedulerFlag, schedulerAddrFlag, apiFlag}, cmd.Flags().Changed)
	if decided || f.Engine != open.Default || datadir.IsStandalone(f.DataDir) {
		return nil
	}
	err := applySchedulerVariable(cmd.Flags())
	if len(f.Schedulers) > 0 {
		f.Logger.Info("joining the cluster in "+schedulerVariable+": unset it to run a standalone store",
			"scheduler", f.Schedulers)
	}
	return err
}

// serve runs a store until it is stopped by a signal, a failure, or node.ErrRestart.
func serve(ctx context.Context, cfg node.Config, out io.Writer) error {
	surviveBrokenPipe()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	n, err := node.Start(ctx, cfg)
	if err != nil && ctx.Err() != nil {
		return nil // stopped before it began serving
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "ready store=%s scheduler=%s status=%s cluster=%d id=%d\n",
		n.Addr(), n.SchedulerAddr(), n.StatusAddr(), n.ClusterID(), n.StoreID())
	select {
	case err = <-n.Err():
		if !errors.Is(err, node.ErrRestart) {
			return err // skip Close, which would wait for a failed disk
		}
	case <-ctx.Done():
		cfg.Logger.Info("stopping; a second signal stops immediately")
	}
	stop() // a second signal now kills the process immediately
	limit, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if closeErr := n.Close(limit); closeErr != nil {
		return closeErr
	}
	return err // nil or node.ErrRestart
}
