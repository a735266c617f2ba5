// A process's file descriptors, on systems that limit them.

//go:build unix

package listener

import "syscall"

// MaxConnections returns how many connections the process can hold and still have file descriptors
// for its engines.
func MaxConnections() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return mostConnections
	}
	return connectionsFor(uint64(limit.Cur))
}
