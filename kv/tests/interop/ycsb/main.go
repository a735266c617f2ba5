// Command ycsb runs the Yahoo! Cloud Serving Benchmark against our server, using unmodified go-ycsb
// and the unmodified TiKV client, and checks every result.
//
// By default it starts its own server in a temporary directory. Run it in kv/tests/interop:
//
//	go run ./ycsb
//	go run ./ycsb -engine badger -records 100000 -operations 100000
//
// With -stores 3, it starts a cluster. With -scheduler 127.0.0.1:2379, it uses a running server and
// empties usertable first. With -api txn, each operation is a transaction, and with -api raw,txn, a
// raw client and a transactional client run concurrently. The following command only loads the
// data, splitting regions as they grow:
//
//	go run ./ycsb -stores 3 -split-mib 32 -records 1000000 -workloads ""
//
// The exit status is 0 only if every operation succeeded with the correct result (checked.go).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/pingcap/log"
	"go.uber.org/zap"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// settings holds the flag values.
type settings struct {
	scheduler  string // address of a running scheduler; if empty, start a server
	engine     string // the engine for a single store
	api        string // raw, txn, or raw,txn
	stores     int    // the number of stores to start; 1 means a single store without replicas
	programs   string // directory containing the server executables; if empty, build them
	records    int    // rows to load
	operations int    // per workload
	threads    int    // concurrent clients
	workloads  string // one letter per workload, such as "abcdef"
	splitMiB   int    // size of the parts a large region splits into; 0 means the store's default
}

func main() {
	var s settings
	flag.StringVar(&s.scheduler, "scheduler", "", "address of a running scheduler; if empty, start a scheduler "+
		"and stores")
	flag.StringVar(&s.engine, "engine", "pebble", "engine for a single store")
	flag.StringVar(&s.api, "api", "raw", "client API: raw or txn; raw,txn runs both clients concurrently")
	flag.IntVar(&s.stores, "stores", 1, "number of stores to start; with three, each row has three replicas")
	flag.StringVar(&s.programs, "programs", "", "directory with the tinykv binary; if empty, build it")
	flag.IntVar(&s.records, "records", 100_000, "number of rows to load, 1 KB each")
	flag.IntVar(&s.operations, "operations", 100_000, "operations per workload; a tenth as many for E, which scans")
	flag.IntVar(&s.threads, "threads", 64, "number of concurrent clients")
	flag.StringVar(&s.workloads, "workloads", "abcdef", "workloads to run, in this order")
	flag.IntVar(&s.splitMiB, "split-mib", 0,
		"size of the parts that a cluster's regions split into, in MiB; their sizes are then checked")
	flag.Parse()

	log.ReplaceGlobals(zap.NewNop(), &log.ZapProperties{Level: zap.NewAtomicLevel()}) // discards the client's log
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, s, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "ycsb:", err)
		os.Exit(1)
	}
}

// run runs the benchmark against the scheduler in s, or against servers it starts and stops itself.
func run(ctx context.Context, s settings, out io.Writer) error {
	if err := s.check(); err != nil {
		return err
	}
	if s.scheduler != "" {
		return bench(ctx, s, out)
	}
	dir, err := os.MkdirTemp("", "ycsb-")
	if err != nil {
		return fmt.Errorf("create a directory for the servers: %w", err)
	}
	defer os.RemoveAll(dir)
	kv := launcher.Program{Command: []string{filepath.Join(s.programs, "tinykv")}}
	if s.programs == "" {
		if kv, err = launcher.BuildKV(ctx, dir); err != nil {
			return err
		}
	}
	cluster, err := launcher.StartCluster(ctx, s.clusterConfig(kv, filepath.Join(dir, "data")))
	if err != nil {
		return err
	}
	defer cluster.Close()
	s.scheduler = cluster.SchedulerAddr()
	if err := bench(ctx, s, out); err != nil {
		return fmt.Errorf("%w\nthe servers' logs end with:\n%s", err, cluster.Log())
	}
	if err := cluster.Shutdown(ctx); err != nil {
		return err
	}
	cpu, memoryKiB := usage(cluster)
	fmt.Fprintf(out, "servers: %.1f s of CPU, at most %d MiB of memory each\n", cpu.Seconds(), memoryKiB>>10)
	return nil
}

// clusterConfig describes the servers that run starts.
func (s settings) clusterConfig(kv launcher.Program, dir string) launcher.ClusterConfig {
	cfg := launcher.ClusterConfig{Dir: dir, Program: kv, Stores: s.stores}
	if s.stores == 1 {
		cfg.Standalone = true
		cfg.StoreFlags = []string{"--engine", s.engine}
		return cfg
	}
	if s.api == "raw" {
		cfg.SchedulerFlags = []string{"--api", "raw"} // its regions can split between any two rows
	}
	if s.splitMiB > 0 {
		cfg.StoreFlags = []string{
			fmt.Sprintf("--region-max-size=%dMiB", s.maxRegionMiB()),
			fmt.Sprintf("--region-split-size=%dMiB", s.splitMiB),
		}
	}
	return cfg
}

// usage returns the stores' total CPU time and the highest peak memory usage of any store. The
// stores must have exited.
func usage(cluster *launcher.Cluster) (cpu time.Duration, maxMemoryKiB int64) {
	for _, id := range cluster.Stores() {
		state := cluster.Process(id).State()
		cpu += state.UserTime() + state.SystemTime()
		if used, ok := state.SysUsage().(*syscall.Rusage); ok {
			maxMemoryKiB = max(maxMemoryKiB, used.Maxrss)
		}
	}
	return cpu, maxMemoryKiB
}

// maxRegionMiB is the size above which a region splits: 1.5 times the split size, as in a store's
// defaults.
func (s settings) maxRegionMiB() int { return s.splitMiB * 3 / 2 }

// check returns an error if the flags are invalid or incompatible.
func (s settings) check() error {
	if s.threads < 1 || s.records < s.threads || s.operations < 10*s.threads {
		return fmt.Errorf("need at least as many records as threads and ten times as many operations; got %d, %d, %d",
			s.records, s.threads, s.operations)
	}
	if s.api != "raw" && s.api != "txn" && s.api != "raw,txn" {
		return fmt.Errorf("unknown API %q: use raw, txn or raw,txn", s.api)
	}
	if s.splitMiB > 0 && s.api != "raw" {
		return errors.New("-split-mib measures regions by their raw pairs: use -api raw")
	}
	if s.stores < 1 || s.stores%2 == 0 {
		return fmt.Errorf("need an odd number of stores; got %d", s.stores)
	}
	startsSingleStore := s.stores == 1 && s.scheduler == ""
	if s.splitMiB > 0 && startsSingleStore {
		return errors.New("a single store has one region, which doesn't split: use -stores 3")
	}
	for _, letter := range s.workloads {
		if _, known := workloads[letter]; !known {
			return fmt.Errorf("unknown workload %q: use a to f", letter)
		}
	}
	return nil
}
