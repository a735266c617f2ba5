// Systems without /proc, such as macOS. process_linux.go describes what each function is for.

//go:build !linux

package grade

import "os"

var system = byPS

func limitFiles(*os.Process, uint64) {}
func allocate(*os.File, int64) error { return nil }
func killMarked(string)              {}
