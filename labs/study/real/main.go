// Command real runs the experiments of package study on three processes of kv serve, and reports
// their processor time. "labs study --real" builds and starts it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"tinykv/kv/sim"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
)

func main() { realMode().Main() }

// realMode returns the experiments that need no simulator: the experiments of package study that
// have no faults, and two that exist only here.
func realMode() study.Mode {
	mode := study.Mode{Compare: compare}
	for _, e := range study.Experiments {
		if len(e.Workload.Faults) == 0 {
			mode.Experiments = append(mode.Experiments, e)
		}
	}
	mode.Experiments = append(mode.Experiments, segmentedLog, study.Experiment{Name: separation})
	return mode
}

// segmentedLog has no counterpart in virtual time, because the simulator does not model the
// processor time of a log.
var segmentedLog = study.Experiment{
	Name: "segmented-log", What: "puts to 16 regions",
	Workload: sim.Workload{Operation: sim.OpPut, Clients: 64, Regions: 16}, Off: func(*sim.Workload) {},
}

// figures are the results of one side of a comparison: without the optimization, or with it.
type figures = map[study.Metric]float64

// compare runs an experiment on two clusters, one after the other.
func compare(ctx context.Context, e *study.Experiment, r *request.Request) (study.Comparison, error) {
	if e.Name == separation {
		return compareSeparation(ctx)
	}
	off, on := e.Workloads(r.Setting)
	c := study.Comparison{Name: e.Name, Setting: fmt.Sprintf("%s; clients %d, real processes", e.What, on.Clients)}
	both, err := measureBoth(func(side int, dir string) (figures, error) {
		if side == sideOn {
			return measureCluster(ctx, r.Server, dir, &on)
		}
		if e.Name == segmentedLog.Name {
			return measureCluster(ctx, r.Server, dir, &off, "--without="+e.Name)
		}
		return measureCluster(ctx, r.Server, dir, &off)
	})
	c.Add(both, study.Throughput, study.P50, study.P99, study.Messages, study.Bytes, study.Syncs, study.DataWrites,
		storeCPU, busiestCPU)
	return c, err
}

// sideOn is the number of the side with the optimization. Side 0 is without it.
const sideOn = 1

// measureBoth calls measure for side 0, and then for sideOn. Each call gets an empty directory.
func measureBoth(measure func(side int, dir string) (figures, error)) (both [2]figures, err error) {
	for side := range both {
		dir, err := os.MkdirTemp("", "tinykv-study")
		if err != nil {
			return both, err
		}
		both[side], err = measure(side, dir)
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			return both, err
		}
	}
	return both, nil
}
