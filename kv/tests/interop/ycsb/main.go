// Command ycsb runs the Yahoo! Cloud Serving Benchmark with the unmodified go-ycsb and the
// unmodified TiKV client against our server, and checks each result.
//
//	go run ./ycsb                                 (in kv/tests/interop: its own server in a temporary directory)
//	go run ./ycsb -stores 3                       (a cluster)
//	go run ./ycsb -api txn                        (each operation is a transaction)
//	go run ./ycsb -api raw,txn                    (a raw and a transactional client at the same time)
//	go run ./ycsb -stores 3 -split-mib 32 -records 1000000 -workloads ""      (the load alone, into regions that split)
//	go run ./ycsb -engine badger -records 100000 -operations 100000
//	go run ./ycsb -scheduler 127.0.0.1:2379       (a running server; the table usertable is emptied first)
//
// The exit status is 0 only if every operation succeeded with the right result (checked.go).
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
	"time"

	"github.com/pingcap/log"
	"go.uber.org/zap"

	"tinykv/kv/tests/interop/process"
)

// settings are the values of the flags.
type settings struct {
	scheduler  string // address of a running placement driver; empty starts a server
	engine     string // the engine of a single store
	api        string // raw, txn, or raw,txn
	stores     int    // to start; 1: a single store without replicas
	programs   string // directory of the servers' executables; empty: build them
	records    int    // rows to load
	operations int    // in each workload
	threads    int    // concurrent clients
	workloads  string // letters
	splitMiB   int    // size of the parts into which a large region splits; 0: the default of a store
}

func main() {
	var s settings
	flag.StringVar(&s.scheduler, "scheduler", "", "address of a running scheduler; empty starts one, with stores")
	flag.StringVar(&s.engine, "engine", "pebble", "engine of a single store")
	flag.StringVar(&s.api, "api", "raw", "API of the client: raw or txn; raw,txn runs both clients at the same time")
	flag.IntVar(&s.stores, "stores", 1, "number of stores to start; with three, each row has three replicas")
	flag.StringVar(&s.programs, "programs", "", "directory with the executable kv; empty builds it")
	flag.IntVar(&s.records, "records", 100_000, "number of rows to load, 1 KB each")
	flag.IntVar(&s.operations, "operations", 100_000, "operations of each workload; a tenth of it for E, which scans")
	flag.IntVar(&s.threads, "threads", 64, "number of concurrent clients")
	flag.StringVar(&s.workloads, "workloads", "abcdef", "workloads to run, in this order")
	flag.IntVar(&s.splitMiB, "split-mib", 0,
		"size of the parts into which the regions of a cluster split, in MiB; then their sizes are checked")
	flag.Parse()

	log.ReplaceGlobals(zap.NewNop(), &log.ZapProperties{Level: zap.NewAtomicLevel()}) // the client's own log
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, s, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "ycsb:", err)
		os.Exit(1)
	}
}

// run runs the benchmark against the scheduler in s, or against servers that it starts and stops.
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
	programs := process.In(s.programs)
	if s.programs == "" {
		if programs, err = process.Build(ctx, dir); err != nil {
			return err
		}
	}
	servers, scheduler, err := s.start(ctx, programs, filepath.Join(dir, "data"))
	if err != nil {
		return err
	}
	defer servers.Close()
	s.scheduler = scheduler
	if err := bench(ctx, s, out); err != nil {
		return fmt.Errorf("%w\nthe servers' logs end with:\n%s", err, servers.Log())
	}
	if err := servers.Stop(); err != nil {
		return err
	}
	cpu, memory := servers.Usage()
	fmt.Fprintf(out, "servers: %.1f s of CPU, at most %d MiB of memory each\n", cpu.Seconds(), memory>>10)
	return nil
}

// servers are running processes: a single store or a cluster.
type servers interface {
	Stop() error
	Close() // kills those that still run
	Usage() (cpu time.Duration, maxMemoryKiB int64)
	Log() string
}

// start starts the servers and returns the scheduler's address.
func (s settings) start(ctx context.Context, p process.Programs, dir string) (servers, string, error) {
	if s.stores > 1 {
		o := process.ClusterOptions{Dir: dir, Stores: s.stores, API: "txn"}
		if s.api == "raw" {
			o.API = "raw" // its regions split between any two rows
		}
		if s.splitMiB > 0 {
			o.StoreFlags = []string{
				"--region-max-size",
				fmt.Sprintf("%dMiB", s.maxRegionMiB()),
				"--region-split-size",
				fmt.Sprintf("%dMiB", s.splitMiB),
			}
		}
		cluster, err := process.StartCluster(ctx, p, o)
		if err != nil {
			return nil, "", err
		}
		return cluster, cluster.Scheduler, nil
	}
	server, err := process.Start(ctx, p, process.Options{Dir: dir, Engine: s.engine})
	if err != nil {
		return nil, "", err
	}
	return server, server.Scheduler, nil
}

// maxRegionMiB is the size above which a region splits. The default of a store has the same
// proportion.
func (s settings) maxRegionMiB() int { return s.splitMiB * 3 / 2 }

func (s settings) check() error {
	if s.threads < 1 || s.records < s.threads || s.operations < 10*s.threads {
		return fmt.Errorf("need at least as many records as threads and ten times as many operations; got %d, %d, %d",
			s.records, s.threads, s.operations)
	}
	if s.api != "raw" && s.api != "txn" && s.api != "raw,txn" {
		return fmt.Errorf("there is no API %q: use raw, txn or raw,txn", s.api)
	}
	if s.splitMiB > 0 && s.api != "raw" {
		return errors.New("-split-mib measures regions by their raw pairs: use -api raw")
	}
	if s.stores < 1 || s.stores%2 == 0 {
		return fmt.Errorf("need an odd number of stores; got %d", s.stores)
	}
	if s.splitMiB > 0 && s.stores == 1 && s.scheduler == "" {
		return errors.New("a single store has one region, which doesn't split: use -stores 3")
	}
	for _, letter := range s.workloads {
		if _, known := workloads[letter]; !known {
			return fmt.Errorf("there is no workload %q, only a to f", letter)
		}
	}
	return nil
}
