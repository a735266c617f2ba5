// MaxConnections for systems with no file descriptor limit.

//go:build !unix

package listener

// MaxConnections returns how many connections the process can hold.
func MaxConnections() int { return mostConnections }
