// Command virtual runs the experiments in package study in virtual time. "labs study" builds and
// starts it.
package main

import (
	"os"
	"runtime/debug"

	"tinykv/internal/sys/memlimit"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
)

// The scale-out study keeps about 10 MiB live per store, so its large clusters raise both the
// garbage collector's limit and the limit at which the program exits.
const softMiBPerStore, hardMiBPerStore = 12, 16

func main() {
	r, _ := request.Decode(os.Args[1:]) // Main reports the error

	// Most runs have a small heap and produce a lot of garbage, so collecting less often saves
	// time.
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(int64(max(memlimit.DefaultMiB, softMiBPerStore*r.Stores)) << 20)
	memlimit.Enforce(max(2*memlimit.DefaultMiB, hardMiBPerStore*r.Stores), nil)
	study.Virtual.Main()
}
