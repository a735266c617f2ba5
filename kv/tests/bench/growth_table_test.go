// The rows of make bench NAME=growth for our client. The peer is etcd.

package bench

import (
	"context"
	"errors"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"tinykv/internal/sys/growth"
	"tinykv/kv/client"
	"tinykv/kv/region"
)

// database is three of our stores with default flags, or three etcd members.
type database struct {
	*system
	b         *testing.B
	ctx       context.Context
	client    *client.Client // nil for etcd
	scheduler string
}

func ourDatabase(b *testing.B) database {
	cluster := startWithFlags(b)
	ctx, c := newClient(b, cluster, batchedRPCs)
	return database{stores(b, cluster, batchedRPCs), b, ctx, c, cluster.SchedulerAddr()}
}

func etcdDatabase(b *testing.B) database {
	return database{system: startEmptyEtcd(b, 3), b: b, ctx: b.Context()}
}

func (d database) must(_ any, err error) { require.NoError(d.b, err) }

func pairsOf(in growth.Input) (pairs []client.Pair) {
	for _, key := range in.Keys() {
		pairs = append(pairs, client.Pair{Key: []byte(key), Value: []byte(in.Text(100))})
	}
	return pairs
}

func (d database) fill(pairs []client.Pair) {
	const etcdLimit = 128
	for chunk := range slices.Chunk(pairs, etcdLimit) {
		require.NoError(d.b, d.putAll(chunk))
	}
}

// inTxn runs one transaction that calls f for each pair.
func (d database) inTxn(pairs []client.Pair, f func(*client.Txn, client.Pair) error) {
	require.NoError(d.b, d.client.Run(d.ctx, func(txn *client.Txn) error {
		for _, p := range pairs {
			if err := f(txn, p); err != nil {
				return err
			}
		}
		return nil
	}))
}

func set(txn *client.Txn, p client.Pair) error { return txn.Set(p.Key, p.Value) }

// count returns the number of pairs that a scan yields.
func (d database) count(scan iter.Seq2[client.Pair, error]) (n int) {
	for _, err := range scan {
		if err != nil {
			d.b.Fatal(err)
		}
		n++
	}
	return n
}

func (d database) countCommitted() int {
	txn, err := d.client.Begin(d.ctx)
	require.NoError(d.b, err)
	defer txn.Rollback()
	return d.count(txn.All(d.ctx, client.ScanOptions{}))
}

// awaitCollection waits until the stores have deleted the old versions of the pairs. They start
// collecting up to 12 seconds after the safe point advances (kv/node/gc.go).
func (d database) awaitCollection(pairs []client.Pair) {
	// A failed collection must fail the job, and not be measured until a later one succeeds.
	ctx, cancel := context.WithTimeout(d.ctx, 3*time.Minute)
	defer cancel()
	for _, p := range pairs {
		for {
			records, err := d.client.Records(ctx, p.Key)
			require.NoError(d.b, err, "waiting for the stores to collect key %s", p.Key)
			if len(records.Versions) == 1 {
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
}

type job = growth.Job[database]

// onRawPairs returns a job on a database with n raw pairs.
func onRawPairs(name string, size int, work func(database, []client.Pair)) job {
	return job{Name: name, Size: size, Prepare: func(d database, in growth.Input) func() {
		pairs := pairsOf(in)
		d.fill(pairs)
		return func() { work(d, pairs) }
	}}
}

// onCommittedPairs is like onRawPairs, for transactional pairs. etcd has no such transactions.
func onCommittedPairs(name string, size int, work func(database, []client.Pair)) job {
	return job{Name: name, Size: size, NoPeer: true, Prepare: func(d database, in growth.Input) func() {
		pairs := pairsOf(in)
		d.inTxn(pairs, set)
		require.Equal(d.b, in.N, d.countCommitted()) // this waits for the locks to be released
		return func() { work(d, pairs) }
	}}
}

// garbageCollectionJob includes the work that the stores do later, on their own timers. Otherwise
// only the larger size would last long enough to pay for it.
func garbageCollectionJob() job {
	const reclaimInterval = 15 * time.Second // see kv/node/reclaim.go
	// Both sizes overflow the memtable, and the work outweighs the noise in the idle CPU time.
	j := onCommittedPairs("overwrite n keys and collect garbage", 50000, func(d database, pairs []client.Pair) {
		d.inTxn(pairs, set)
		now, err := d.client.Scheduler().Timestamp(d.ctx)
		require.NoError(d.b, err)
		d.must(d.client.CollectGarbage(d.ctx, now.Uint64()))
		d.awaitCollection(pairs[:100]) // the pairs are in random order, so these span the keys
		time.Sleep(reclaimInterval)    // for the stores to start compacting what they have deleted
	})
	j.Waits = true
	return j
}

var clientJobs = []job{
	{Name: "put n pairs in batches", Size: 20000, Prepare: func(d database, in growth.Input) func() {
		pairs := pairsOf(in)
		return func() { d.fill(pairs) }
	}},
	onRawPairs("2,000 gets among n", 20000, func(d database, pairs []client.Pair) {
		for _, p := range pairs[:2000] {
			require.NoError(d.b, d.get(0, p.Key))
		}
	}),
	onRawPairs("5 scans of n pairs", 20000, func(d database, pairs []client.Pair) {
		for range 5 {
			if d.client == nil {
				d.must(d.etcd[0].Get(d.ctx, "k", clientv3.WithPrefix()))
			} else {
				require.Equal(d.b, len(pairs), d.count(d.client.Raw().All(d.ctx, client.ScanOptions{})))
			}
		}
	}),
	onRawPairs("delete a range of n", 20000, func(d database, _ []client.Pair) {
		if d.client == nil {
			d.must(d.etcd[0].Delete(d.ctx, "k", clientv3.WithPrefix()))
		} else {
			require.NoError(d.b, d.client.Raw().DeleteRange(d.ctx, region.Range{}))
		}
	}),
	{Name: "commit and read n keys", Size: 50000, NoPeer: true, Waits: true,
		Prepare: func(d database, in growth.Input) func() {
			pairs := pairsOf(in)
			return func() {
				d.inTxn(pairs, set)
				d.countCommitted()
			}
		}},
	onCommittedPairs("n times `Txn.Scan` and `Txn.Set`", 1000, func(d database, pairs []client.Pair) {
		d.inTxn(pairs, func(txn *client.Txn, p client.Pair) error {
			_, err := txn.Scan(d.ctx, client.ScanOptions{Start: p.Key}, 1)
			return errors.Join(err, set(txn, p))
		})
	}),
	onCommittedPairs("n times scan and delete the first key", 500,
		func(d database, pairs []client.Pair) {
			d.inTxn(pairs, func(txn *client.Txn, _ client.Pair) error {
				first, err := txn.Scan(d.ctx, client.ScanOptions{}, 1)
				if err != nil {
					return err
				}
				return txn.Delete(first[0].Key)
			})
		}),
	onCommittedPairs("n times `Txn.LockKeys`", 300, func(d database, pairs []client.Pair) {
		d.inTxn(pairs, func(txn *client.Txn, p client.Pair) error { return txn.LockKeys(d.ctx, p.Key) })
	}),
	garbageCollectionJob(),
}

func BenchmarkGrowthTableOfTheClient(b *testing.B) {
	growth.Measure(b, growth.Interface[*testing.B, database]{
		Name: "client", Ours: ourDatabase, Peer: etcdDatabase, Jobs: clientJobs,
	})
}
