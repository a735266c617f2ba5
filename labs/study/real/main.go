// Command real runs the experiments in package study on three tinykv serve processes and reports
// their CPU time. "labs study --real" builds and starts it.
package main

import (
	"context"
	"errors"
	"os"

	"tinykv/internal/load"
	"tinykv/kv/sim"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
	"tinykv/raft"
)

func main() { realMode().Main() }

// pairs is the number of pairs of runs. Even if an optimization changes nothing, all six pairs
// agree on a direction in one comparison out of 32.
const pairs = 6

// clustersAtOnce is how many clusters start concurrently. Startup takes longer than a measurement
// but is mostly spent waiting. Only one cluster is under load at a time.
const clustersAtOnce = 6

// realMode has the experiments from package study, plus three that exist only here.
func realMode() study.Mode {
	return study.Mode{
		Experiments: append(study.RealExperiments(), segmentedLog, separation, requestBatching),
		Measure:     measure,
		Metrics: []study.Metric{
			study.Throughput, study.P50, study.P99, study.Messages, study.Bytes, study.Syncs, study.DataWrites,
			storeCPU, busiestCPU,
		},
		Runs:           pairs,
		RunsForVerdict: pairs,
		Batch:          clustersAtOnce,
		Workers:        1,
	}
}

// segmentedLog has no counterpart in virtual time, because the simulator does not model a log's CPU
// time.
var segmentedLog = study.Experiment{
	Name: "segmented-log", What: "puts to 16 regions",
	Workload: sim.Workload{Operation: sim.OpPut, Pattern: load.Pattern{Clients: 64}, Regions: 16, ValueBytes: 256},
	Off:      switchedByMeasure,
}

// requestBatching has none either, because the simulator has no frames, and its snapshots cost
// nothing.
var requestBatching = study.Experiment{
	Name: "request-batching", What: "gets",
	Workload: sim.Workload{
		Operation: sim.OpGet, Pattern: load.Pattern{Clients: 100}, Regions: 1, ValueBytes: 256,
		Raft: raft.Config{ReadMode: raft.ReadLease},
	},
	Off: switchedByMeasure,
}

// switchedByMeasure is a placeholder for a switch that is not part of a workload.
func switchedByMeasure(*sim.Workload) {}

// measure runs each variant once, in an empty directory. All variants belong to one experiment.
func measure(ctx context.Context, r *request.Request, variants []study.Variant) (_ []study.Run, err error) {
	dir, err := os.MkdirTemp("", "tinykv-study")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if variants[0].Experiment != separation.Name {
		return measureClusters(ctx, r.Server, dir, variants)
	}
	one := func(ctx context.Context, _ *request.Request, v study.Variant) (study.Run, error) {
		figures, err := measureEngine(ctx, dir, v.On)
		return study.Run{Figures: figures}, errors.Join(err, os.RemoveAll(dir))
	}
	return study.OneByOne(one)(ctx, r, variants)
}
