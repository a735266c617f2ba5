// Systems without process groups: only the test's own process is killed. process_linux.go describes
// what each function is for.

//go:build !unix

package grade

import (
	"os"
	"os/exec"
)

func ownGroup(*exec.Cmd)                 {}
func killGroup(p *os.Process)            { p.Kill() }
func requestStackTraces(*os.Process)     {}
func limitOwnFiles(uint64)               {}
func limitFiles(*os.Process, uint64)     {}
func allocate(*os.File, int64) error     { return nil }
func exitSignal(*os.ProcessState) string { return "" }
func processMemory(int) int64            { return 0 }
func stateOf(int) groupState             { return groupState{waits: true} } // all time counts
func killMarked(string)                  {}
