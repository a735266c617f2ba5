// Orders runs two designs of an order service under the same load and faults, and prints what each
// got wrong. See doc/applications/orders.md in the guide.
//
//	service.go                  the service, and the records that both designs share
//	cluster.go                  the design on one replicated database
//	units.go, units_*.go        the design on isolated databases, after an article about WeChat Pay (InfoQ China,
//	                            2020-02-19)
//	load.go, compare.go         buyers, and the schedule of faults
//	machines.go, report.go      processes; the table and the chart
//
// # Invariants
//
//  1. In both designs, order numbers are unique, and if paying for an order races with closing it,
//     only one wins.
//  2. In both designs, no money is lost or created. With units (the isolated databases), the sum of
//     the balances is correct only while no transfer is in flight between two units.
//  3. In the cluster, a cart has at most one order. With units, it may have several.
//
// # What it leaves out
//
// The following parts of the article's system: standby replicas of each unit, data centers, a copy
// of the data for complex queries, and storage for the route table, which lists the units.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"syscall"
	"time"

	"tinykv/examples/internal/front"
)

// config holds the flags.
type config struct {
	program, scheduler string
	rate               int
	timeout            time.Duration
}

func main() {
	ctx, stop := front.Start("orders", syscall.SIGHUP)
	defer stop()
	var cfg config
	flag.StringVar(&cfg.program, "kv", "bin/tinykv", "`path` to the server binary, built by make orders")
	flag.StringVar(&cfg.scheduler, "scheduler", "",
		"`address` of a cluster to use instead of a new one; you must then inject faults yourself")
	flag.IntVar(&cfg.rate, "rate", 40, "buyers per second")
	flag.DurationVar(&cfg.timeout, "timeout", 900*time.Millisecond,
		"how long a caller waits; a unit gets a third of it")
	flag.Parse()
	validRate := 1 <= cfg.rate && cfg.rate <= 10_000
	validFlags := validRate && cfg.timeout > 0
	if flag.NArg() > 0 || !validFlags {
		log.Fatal("expected no arguments, a -rate from 1 to 10000, and a positive -timeout: see -help")
	}

	outcomes, err := run(ctx, cfg, os.Stdout)
	switch {
	case ctx.Err() != nil:
		log.Fatal("interrupted")
	case err != nil:
		log.Fatal(err)
	}
	printReport(os.Stdout, cfg.rate, outcomes)
}

// run starts the machines, runs the comparison, and removes the machines and their data. It returns
// the units' outcome followed by the cluster's. The named result none is the empty value returned
// with an error.
func run(ctx context.Context, cfg config, progress io.Writer) (none [2]outcome, _ error) {
	dir, err := os.MkdirTemp("", "tinykv-orders-")
	if err != nil {
		return none, err
	}
	defer os.RemoveAll(dir)
	m := &machines{program: cfg.program, dir: dir}
	defer m.close()
	fmt.Fprintln(progress, "starting the databases")

	// The "cluster" design runs on a new cluster, or on the one given by -scheduler.
	var db database
	if cfg.scheduler == "" {
		db, err = m.start(ctx, machineCount)
	} else if db.client, err = front.Connect(ctx, cfg.scheduler); err == nil {
		defer db.client.Close()
		fmt.Fprintln(progress, "no faults are injected into your cluster: pause and kill its leader yourself")
	}
	if err != nil {
		return none, err
	}

	units, err := m.startUnits(ctx, cfg.timeout)
	if err != nil {
		return none, err
	}
	c := comparison{rate: cfg.rate, timeout: cfg.timeout, progress: progress}
	return c.run(ctx, units, clusterDesign(db))
}
