// Command virtual runs the experiments of package study in virtual time. "labs study" builds and
// starts it.
package main

import (
	"runtime/debug"

	"tinykv/internal/sys/memlimit"
	"tinykv/labs/study"
)

func main() {
	// Most runs have a small heap and make much garbage, so fewer collections save time.
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(1 << 30)
	memlimit.Enforce(2*memlimit.DefaultMiB, nil)
	study.Virtual.Main()
}
