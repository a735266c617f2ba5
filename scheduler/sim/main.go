// Flags and output.

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"time"

	"tinykv/internal/sys/memlimit"
)

func main() {
	isFull := flag.Bool("full", false, "simulate 1,000 stores and 100,000 regions for two days; takes minutes")
	seed := flag.Uint64("seed", 1, "seed for all random choices")
	svg := flag.String("svg", "", "write the charts to this `file`")
	flag.Parse()
	size := small
	if *isFull {
		size = full
	} else {
		memlimit.Enforce(memlimit.DefaultMiB, nil) // "make balance" runs a student's code
	}
	r := newRun(exitOnFailure{}, size, *seed)
	err := r.play(os.Stdout)
	if *isFull {
		r.printCosts(os.Stdout)
	}
	if *svg != "" {
		err = errors.Join(err, os.WriteFile(*svg, r.draw(), 0o644))
	}
	r.Must("the simulation failed", err)
}

// exitOnFailure implements balancetest.Test for the command. It discards log output and exits the
// process on the first failure.
type exitOnFailure struct{}

func (exitOnFailure) Logf(string, ...any) {}

func (e exitOnFailure) Broken(invariant, want, got string) {
	e.Must("the invariant "+invariant+" is broken", fmt.Errorf("want: %s, got: %s", want, got))
}

func (exitOnFailure) Must(operation string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "sim: %s: %v\n", operation, err)
		os.Exit(1)
	}
}

// printCosts measures and prints three costs: the live heap per region (including the simulation's
// own records), the time per region heartbeat, and the time per balancer patrol.
func (r *run) printCosts(out io.Writer) {
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	regions := r.Regions()

	// Each region sends one heartbeat, in random order.
	r.Random.Shuffle(len(regions), func(i, j int) { regions[i], regions[j] = regions[j], regions[i] })
	begun := time.Now()
	for _, info := range regions {
		r.Report(info)
		r.Balancer.Order(r.View, info.Region.ID, r.Now)
	}
	heartbeat := time.Since(begun) / time.Duration(len(regions))

	const patrols = 100
	begun = time.Now()
	for range patrols {
		r.Balancer.Patrol(r.View, r.Now)
	}
	patrol := (time.Since(begun) / patrols).Round(10 * time.Microsecond)

	regionBytes := memory.HeapAlloc / uint64(len(regions))
	fmt.Fprintf(out, "\n%d bytes per region, %v per heartbeat, %v per patrol\n", regionBytes, heartbeat, patrol)
}
