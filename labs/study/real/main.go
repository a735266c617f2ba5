// Command real runs the experiments of package study on three processes of tinykv serve, and
// reports their CPU time. "labs study --real" builds and starts it.
package main

import (
	"context"
	"errors"
	"os"

	"tinykv/kv/sim"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
)

func main() { realMode().Main() }

// pairs is the number of pairs of runs. If an optimization changes nothing, all six pairs still
// agree on a direction in one comparison of 32.
const pairs = 6

// realMode returns the experiments that need no simulator: the experiments of package study that
// real stores can run, and two that exist only here.
func realMode() study.Mode {
	mode := study.Mode{
		Measure: measure,
		Metrics: []study.Metric{
			study.Throughput, study.P50, study.P99, study.Messages, study.Bytes, study.Syncs, study.DataWrites,
			storeCPU, busiestCPU,
		},
		Runs:           pairs,
		RunsForVerdict: pairs,
		Workers:        1,
	}
	for _, e := range study.Experiments {
		if e.RunsOnRealStores() {
			mode.Experiments = append(mode.Experiments, e)
		}
	}
	mode.Experiments = append(mode.Experiments, segmentedLog, separation)
	return mode
}

// segmentedLog has no counterpart in virtual time, because the simulator does not model the CPU
// time of a log.
var segmentedLog = study.Experiment{
	Name: "segmented-log", What: "puts to 16 regions",
	Workload: sim.Workload{Operation: sim.OpPut, Clients: 64, Regions: 16, ValueBytes: 256},
	Off:      switchedByMeasure,
}

// switchedByMeasure stands for a switch that is no part of a workload.
func switchedByMeasure(*sim.Workload) {}

// measure runs a variant once, in an empty directory.
func measure(ctx context.Context, r *request.Request, v study.Variant) (_ study.Figures, err error) {
	dir, err := os.MkdirTemp("", "tinykv-study")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	switch {
	case v.Experiment == separation.Name:
		return measureEngine(ctx, dir, v.On)
	case v.Experiment == segmentedLog.Name && !v.On:
		return measureCluster(ctx, r.Server, dir, &v.Workload, "--without="+v.Experiment)
	}
	return measureCluster(ctx, r.Server, dir, &v.Workload)
}
