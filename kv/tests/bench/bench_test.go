// BenchmarkPut and BenchmarkGet: the cost of one operation at each layer of a single store. The
// layers are the engine alone, a server with unary calls, and a server with BatchCommands frames.

package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
)

const (
	valueSize = 256     // bytes
	keys      = 100_000 // number of keys read and written at random
	loadBatch = 500     // pairs per write when loading the keys
)

// Values for the batched parameter, which selects how a client sends its requests.
const (
	unaryCalls  = false // one gRPC call per request
	batchedRPCs = true  // many requests per frame on the BatchCommands stream
)

var clientCounts = []int{1, 16, 100}

// key returns the i-th key, which is 16 bytes long. The multiplier, 2^64 divided by the golden
// ratio, spreads consecutive values of i far apart.
func key(i int) []byte { return fmt.Appendf(nil, "%016x", uint64(i%keys)*0x9E3779B97F4A7C15) }

// value returns the value that all puts write. It must not be modified.
var value = sync.OnceValue(func() []byte {
	v := make([]byte, valueSize)
	for i := range v {
		v[i] = byte('a' + i*7%26)
	}
	return v
})

// store is the system under test. It has the same two operations at every layer.
type store struct {
	put  func(key, value []byte) error
	get  func(key []byte) error
	used func() used // returns the server's resource usage so far; zero if there is no server
}

func BenchmarkPut(b *testing.B) {
	everyLayer(b, func(s store, _, n int) error { return s.put(key(n), value()) })
}

func BenchmarkGet(b *testing.B) {
	everyLayer(b, func(s store, c, n int) error { return s.get(key(n*31 + c)) })
}

// everyLayer measures an operation on each engine and at each layer. The do function performs the
// n-th operation on behalf of client c.
func everyLayer(b *testing.B, do func(s store, c, n int) error) {
	for _, name := range open.Names {
		b.Run(name, func(b *testing.B) {
			b.Run("Engine", func(b *testing.B) { everyCount(b, openEngine(b, name), do) })
			p := startServer(b, name)
			b.Run("Unary", func(b *testing.B) { everyCount(b, connect(b, p, unaryCalls), do) })
			b.Run("Batched", func(b *testing.B) { everyCount(b, connect(b, p, batchedRPCs), do) })
		})
	}
}

// everyCount measures the do function on one store with each client count.
func everyCount(b *testing.B, s store, do func(s store, c, n int) error) {
	for _, clients := range clientCounts {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			before := s.used()
			ownBefore := ownCPU()
			run(b, clients, func(c, n int) error { return do(s, c, n) })
			after := s.used()
			ops := float64(b.N)
			b.ReportMetric(micros(ownCPU()-ownBefore)/ops, "client-cpu-µs")
			if after != (used{}) {
				b.ReportMetric(micros(after.cpu-before.cpu)/ops, "server-cpu-µs")
			}
			if after.syncs > 0 {
				b.ReportMetric((after.syncs-before.syncs)/ops, "syncs")
			}
		})
	}
}

// openEngine opens an engine in this process and loads the keys.
func openEngine(b *testing.B, name string) store {
	db, err := open.Open(name, b.TempDir(), open.Options{})
	require.NoError(b, err)
	b.Cleanup(func() {
		assert.NoError(b, db.Close())
	})
	for i := 0; i < keys; i += loadBatch {
		var batch engine.Batch
		for j := i; j < i+loadBatch; j++ {
			batch.Put(engine.Default, key(j), value())
		}
		if err := db.Write(&batch, engine.Buffered); err != nil {
			b.Fatal(err)
		}
	}
	return store{
		put: func(key, value []byte) error {
			var batch engine.Batch
			batch.Put(engine.Default, key, value)
			return db.Write(&batch, engine.Synced)
		},
		get: func(key []byte) error {
			snap, err := db.Snapshot()
			if err != nil {
				return err
			}
			defer snap.Close()
			_, err = snap.Get(engine.Default, key)
			return err
		},
		used: func() used { return used{} },
	}
}

// connect connects to a server and loads the keys.
func connect(b *testing.B, p process, batched bool) store {
	c, err := client.New(client.Options{Scheduler: []string{p.scheduler}, Unary: !batched})
	require.NoError(b, err)
	b.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	b.Cleanup(cancel)
	raw := c.Raw()
	pairs := make([]client.Pair, keys)
	for i := range pairs {
		pairs[i] = client.Pair{Key: key(i), Value: value()}
	}
	require.NoError(b, raw.BatchPut(ctx, pairs))
	return store{
		put: func(key, value []byte) error { return raw.Put(ctx, key, value) },
		get: func(key []byte) error {
			_, found, err := raw.Get(ctx, key)
			if err == nil && !found {
				err = fmt.Errorf("key %s was loaded and is not found", key)
			}
			return err
		},
		used: func() used { return p.used(b) },
	}
}
