//go:build !unix

// Without process groups, ctrl-C reaches every command.

package workspace

import "os/exec"

func detach(*exec.Cmd) {}
