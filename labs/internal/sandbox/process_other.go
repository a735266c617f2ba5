// Systems without /proc, such as macOS. process_linux.go describes what each function is for.

//go:build !linux

package sandbox

import "os"

var system = byPS

func limitFiles(*os.Process, uint64) {}
func killMarked(string)              {}

// Allocate assumes that there is enough disk space.
func Allocate(*os.File, int64) error { return nil }
