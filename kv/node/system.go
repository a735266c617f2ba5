// What a node takes from the operating system. The integration test replaces all of it:
// see simulation_test.go.

package node

import (
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
	"tinykv/kv/security"
	"tinykv/proto/kvrpcpb"
)

// system is the files, the network, the clock and the process of a node. Badger and the scheduler
// of a standalone store always use the real ones.
type system struct {
	fs      vfs.FS
	listen  func(network, addr string) (net.Listener, error)
	dial    []grpc.DialOption
	http    http.RoundTripper    // nil: the transport of Config.TLS
	clock   func() time.Duration // see raftstore.Options.Clock; nil: the machine's clock
	fatal   func(error)          // see pebble.Options.Fatal; nil: a fatal error ends the process
	crash   func()               // ends the process as kill -9 does
	watcher storageWatcher       // nil: none
}

// storageWatcher sees the reads and writes that kv/server asks of a replicated store, so that a
// simulation can check them.
type storageWatcher interface {
	// The store calls this method before it takes a snapshot. If it gets the snapshot, it passes
	// the snapshot to the returned function.
	reads(rc *kvrpcpb.Context) (taken func(engine.Snapshot))
	// The store calls this method before it writes a batch. Afterwards it passes the error of the
	// write to the returned function.
	writes(rc *kvrpcpb.Context, batch *engine.Batch) (ended func(error))
}

var realSystem = system{fs: vfs.Default, listen: net.Listen, crash: killSelf}

// killSelf ends this process as kill -9 does.
func killSelf() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		os.Exit(1)
	}
	select {} // the signal may take a moment
}

// diskSpace returns the size of the disk that holds path, and its free space, in bytes; zeros if
// they are unknown.
func (s system) diskSpace(path string) (capacity, available uint64) {
	usage, _ := s.fs.GetDiskUsage(path)
	return usage.TotalBytes, usage.AvailBytes
}

// dialOptions returns the options of all gRPC connections that the node makes.
func (c *Config) dialOptions() []grpc.DialOption {
	return slices.Concat(c.TLS.DialOptions(), c.system.dial)
}

// httpTransport returns the transport of all HTTP requests that the node makes.
func (s system) httpTransport(tls *security.TLS) http.RoundTripper {
	if s.http != nil {
		return s.http
	}
	return tls.Transport()
}

// transportOptions returns the options of the connections that carry raft messages and snapshots.
// Every store can decompress what it receives, so the stores of a cluster may differ in
// Config.Compression.
func (c *Config) transportOptions() []grpc.DialOption {
	if c.Compression != gzip.Name {
		return c.dialOptions()
	}
	return append(c.dialOptions(), grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
}

// engineOptions adds what all engines of the node have in common.
func (c *Config) engineOptions(o open.Options) open.Options {
	if o.FS == nil {
		o.FS = c.system.fs
	}
	o.Fatal = c.system.fatal
	o.Logger = c.Logger
	o.CacheBytes = int64(c.BlockCacheSize)
	return o
}
