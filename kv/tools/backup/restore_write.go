// How a restore writes a file's pairs to the cluster.

package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/client/percolator"
)

const (
	// A batch fits in a single client request.
	batchPairs = 512
	batchBytes = 1 << 20
	// minOnePhasePairs is the smallest batch worth ending early so that it commits in one phase.
	// Below it, the round trips of so many batches cost more than a second phase does.
	minOnePhasePairs = 32
)

// batch is the pairs of one write.
type batch struct {
	pairs           []backupfile.Pair
	bytes, keyBytes int
}

// hasRoomFor reports whether p may join the batch. A transaction stays small enough to commit in
// one phase, which writes each pair once and no lock.
func (b *batch) hasRoomFor(p backupfile.Pair, kind Kind) bool {
	n := len(b.pairs)
	if kind == Txn && n >= minOnePhasePairs && percolator.FitsFastCommit(n, b.keyBytes) &&
		!percolator.FitsFastCommit(n+1, b.keyBytes+len(p.Key)) {
		return false
	}
	return n == 0 || n < batchPairs && b.bytes+len(p.Key)+len(p.Value) <= batchBytes
}

// writeFile writes a file's pairs in batches. A batch may be written twice.
func (j Job) writeFile(ctx context.Context, f File, written *atomic.Uint64) error {
	var b batch
	flush := func() error {
		err := j.retry(ctx, func() error { return j.write(ctx, f.Kind, b.pairs) })
		written.Add(uint64(b.bytes))
		b = batch{}
		return err
	}
	err := j.readExactly(f, func(p backupfile.Pair) (err error) {
		if !b.hasRoomFor(p, f.Kind) {
			err = flush()
		}
		b.pairs = append(b.pairs, p)
		b.bytes += len(p.Key) + len(p.Value)
		b.keyBytes += len(p.Key)
		return err
	})
	if err != nil {
		return err
	}
	return flush()
}

// write writes one batch to the cluster, provided that the mark still belongs to this run.
func (j Job) write(ctx context.Context, kind Kind, batch []backupfile.Pair) error {
	if kind != Txn {
		return j.writeRaw(ctx, kind, batch)
	}
	return j.Client.Run(ctx, func(t *client.Txn) error {
		// The transaction has already begun, so it conflicts with any write that a client makes
		// after this check.
		if err := j.checkMark(ctx); err != nil {
			return err
		}
		for _, p := range batch {
			if err := t.Set(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeRaw writes raw pairs with their remaining time to live. It skips expired pairs.
func (j Job) writeRaw(ctx context.Context, kind Kind, batch []backupfile.Pair) error {
	if err := j.checkMark(ctx); err != nil {
		return err
	}
	var pairs []client.Pair
	now, ttlStart := uint64(time.Now().Unix()), nextSecond()
	for _, p := range batch {
		switch {
		case p.ExpiresAt == 0:
			pairs = append(pairs, client.Pair{Key: p.Key, Value: p.Value})
		case p.ExpiresAt > now:
			// A pair in its last second gets one more, because a time to live of 0 never ends.
			secondsLeft := min(max(p.ExpiresAt, ttlStart+1)-ttlStart, math.MaxUint32)
			pairs = append(pairs, client.Pair{
				Key:   p.Key,
				Value: p.Value,
				TTL:   time.Duration(secondsLeft) * time.Second,
			})
		}
	}
	err := j.raw(kind).BatchPut(ctx, pairs)

	// A raw batch can't conflict, so nothing stops it if the user wrongly declared this run dead
	// while it was suspended just after the first check. All we can do is say so.
	if errors.Is(j.insist(ctx, j.checkMark), errTakenOver) {
		fmt.Fprintf(j.Out, "this run may have overwritten later writes to the keys from %q to %q (%s)\n",
			batch[0].Key, batch[len(batch)-1].Key, kind)
		return errTakenOver
	}
	return err
}
