// Systems without process groups: only the test's own process is killed. process_unix.go describes
// what each function is for.

//go:build !unix

package sandbox

import (
	"os"
	"os/exec"
)

func ownGroup(*exec.Cmd)                    {}
func killGroup(p *os.Process)               { p.Kill() }
func bindGroup(*os.Process) (func(), error) { return func() {}, nil }
func requestStackTraces(*os.Process)        {}
func limitOwnFiles()                        {}
func exitSignal(*os.ProcessState) string    { return "" }
