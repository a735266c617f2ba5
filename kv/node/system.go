// What a node needs from the operating system. The integration test replaces all of it: see
// simulation_test.go.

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
	"tinykv/kv/node/datadir"
	"tinykv/kv/security"
	"tinykv/proto/kvrpcpb"
)

// system represents a node's files, network, clock and process. Badger and a standalone store's
// scheduler always use the real ones.
type system struct {
	fs      vfs.FS
	lock    func(dir string) (unlock func() error, err error) // nil if no other process can use fs
	listen  func(network, addr string) (net.Listener, error)
	dial    []grpc.DialOption
	http    http.RoundTripper    // nil means Config.TLS's transport
	clock   func() time.Duration // see raftstore.Options.Clock; nil means the machine's clock
	fatal   func(error)          // see pebble.Options.Fatal; if nil, the process exits on a fatal error
	crash   func()               // kills the process, like kill -9
	watcher storageWatcher       // may be nil
}

// storageWatcher observes the reads and writes that kv/server issues to a replicated store, so that
// a simulation can check them.
type storageWatcher interface {
	// The store calls this method before taking a snapshot. If that succeeds, it passes the
	// snapshot to the returned function.
	reads(rc *kvrpcpb.Context) (taken func(engine.Snapshot))
	// The store calls this method before writing a batch. Afterwards, it passes the write's error
	// to the returned function.
	writes(rc *kvrpcpb.Context, batch *engine.Batch) (ended func(error))
}

var realSystem = system{fs: vfs.Default, lock: datadir.Lock, listen: net.Listen, crash: killSelf}

// killSelf kills this process, like kill -9.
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

// diskSpace returns the size and free space, in bytes, of the disk that holds path, or zeros if
// they are unknown.
func (s system) diskSpace(path string) (capacity, available uint64) {
	usage, _ := s.fs.GetDiskUsage(path)
	return usage.TotalBytes, usage.AvailBytes
}

// dialOptions returns the options for all of the node's outgoing gRPC connections.
func (c *Config) dialOptions() []grpc.DialOption {
	return slices.Concat(c.TLS.DialOptions(), c.system.dial)
}

// httpTransport returns the transport for all of the node's outgoing HTTP requests.
func (s system) httpTransport(tls *security.TLS) http.RoundTripper {
	if s.http != nil {
		return s.http
	}
	return tls.Transport()
}

// transportOptions returns the options for connections that carry raft messages and snapshots.
// Every store can decompress what it receives, so Config.Compression may differ between stores in a
// cluster.
func (c *Config) transportOptions() []grpc.DialOption {
	if c.Compression != gzip.Name {
		return c.dialOptions()
	}
	return append(c.dialOptions(), grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
}

// engineOptions adds the options common to all of the node's engines.
func (c *Config) engineOptions(o open.Options) open.Options {
	if o.FS == nil {
		o.FS = c.system.fs
	}
	o.Fatal = c.system.fatal
	o.Logger = c.Logger
	o.CacheBytes = int64(c.BlockCacheSize)
	return o
}
