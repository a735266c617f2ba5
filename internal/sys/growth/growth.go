// Package growth is the harness behind make bench NAME=growth. It measures each job at a usual size
// and at ten times that size, each time on a new system, and appends a row to a Markdown table. The
// jobs are in the modules that have the clients, in files named growth_table_test.go.
//
// It works only on Linux. The modules that can't require this one import it through a symbolic
// link, so it must not import any other package from this module.
package growth

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The environment variables that make sets.
const (
	tableVariable = "GROWTH_TABLE" // the file to which rows are appended
	seedVariable  = "GROWTH_SEED"
	jobVariable   = "GROWTH_JOB" // a part of the names of the jobs to measure
)

// factor is the ratio of the two sizes.
const factor = 10

// Input is the size of one measurement, and the source of its data.
type Input struct {
	N int
	*rand.Rand
}

// Text returns random lowercase letters.
func (in Input) Text(length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = byte('a' + in.IntN(26))
	}
	return string(text)
}

// Keys returns N distinct keys that begin with k, in random order.
func (in Input) Keys() []string {
	keys := make([]string, in.N)
	for i, number := range in.Perm(in.N) {
		keys[i] = fmt.Sprintf("k%09d", number)
	}
	return keys
}

// Job is one use of a feature of a system of type S.
type Job[S any] struct {
	Name string // n stands for the size
	Size int    // the usual n
	// Prepare loads the data, and returns the work to measure.
	Prepare func(system S, in Input) (work func())
	NoPeer  bool // the peer has no such feature
	Waits   bool // the work waits for the system's timers, so idle CPU time is subtracted
}

// Interface is one way for users to call us. T is *testing.T or *testing.B.
type Interface[T, S any] struct {
	Name string
	// Ours and Peer start a system that runs until the test ends. Peer may be nil, and may skip the
	// test if a program is missing.
	Ours, Peer func(T) S
	Jobs       []Job[S]
}

type tester[T any] interface {
	testing.TB
	Run(name string, f func(T)) bool
}

// plain returns a job's name in lower case and without Markdown, as a reader would type it.
func plain(name string) string { return strings.ToLower(strings.ReplaceAll(name, "`", "")) }

// Measure measures the jobs of an interface. A benchmark must run with -benchtime 1x.
func Measure[T tester[T], S any](t T, through Interface[T, S]) {
	if os.Getenv(tableVariable) == "" {
		t.Skip("a measurement: make bench NAME=growth runs it")
	}
	seed, err := strconv.ParseUint(os.Getenv(seedVariable), 10, 64)
	require.NoError(t, err, seedVariable)
	table, err := os.OpenFile(os.Getenv(tableVariable), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	require.NoError(t, err)
	defer func() { require.NoError(t, table.Close()) }()

	for _, job := range through.Jobs {
		if !strings.Contains(plain(job.Name), plain(os.Getenv(jobVariable))) {
			continue
		}
		costOn := func(name string, start func(T) S, n int) (c cost) {
			t.Run(job.Name+"/"+name, func(t T) {
				work := job.Prepare(start(t), Input{n, rand.New(rand.NewPCG(seed, 0))})
				debug.FreeOSMemory() // earlier garbage must not count as time or memory
				settle()
				if job.Waits {
					net := measureLessIdle(work)
					require.Positive(t, net.cpu, "the CPU time that remains after subtracting the idle time")
					c = net
				} else {
					c = measure(work)
				}
			})
			return c
		}
		small, large := costOn("1x", through.Ours, job.Size), costOn("10x", through.Ours, factor*job.Size)
		if !small.measured || !large.measured {
			continue // it has failed or was skipped
		}
		var peer cost
		if through.Peer != nil && !job.NoPeer {
			peer = costOn("peer", through.Peer, factor*job.Size)
		}
		row := fmt.Sprintf("| %s | %s | %d | %s | %s | %.1f | %d | %s |\n", through.Name, job.Name, job.Size,
			small, large, large.cpu.Seconds()/max(small.cpu, clockTick).Seconds(), large.peakMiB, peer)
		fmt.Print(row)
		_, err := table.WriteString(row)
		require.NoError(t, err)
	}
}
