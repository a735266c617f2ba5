//go:build !linux

// On systems other than Linux, a test that times out leaves its servers running. Kill them by hand.

package process

import "os/exec"

func endWithParent(*exec.Cmd) {}
