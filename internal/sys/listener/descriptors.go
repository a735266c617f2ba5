// How a process divides its file descriptors between connections and engines.

package listener

const (
	// mostConnections bounds the memory that connections use when the descriptor limit is high.
	mostConnections = 1 << 16
	// leastConnections is enough for a client, two other stores and a monitor. It applies no matter
	// how low the descriptor limit is.
	leastConnections = 8
	// engineFiles is the number of descriptors a store with little data needs besides its
	// connections: two engines with their logs, tables and locks, plus whatever the process itself
	// has open.
	engineFiles = 48
)

// connectionsFor returns how many accepted connections a process with the given descriptor limit
// may have: half the descriptors left after subtracting engineFiles. The other half is for
// additional engine tables and for connections to other stores.
func connectionsFor(descriptors uint64) int {
	if descriptors <= engineFiles {
		return leastConnections
	}
	half := (descriptors - engineFiles) / 2
	return int(min(max(half, leastConnections), mostConnections))
}
