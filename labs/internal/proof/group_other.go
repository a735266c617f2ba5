//go:build !unix

// Without process groups, only the script itself is killed.

package proof

import "os/exec"

func ownGroup(*exec.Cmd) {}

func endGroup(*exec.Cmd) {}
