// On systems without flock, only the engine's lock excludes other processes.

//go:build !unix

package datadir

// Lock does nothing on this system.
func Lock(path string) (unlock func() error, err error) {
	return func() error { return nil }, nil
}
