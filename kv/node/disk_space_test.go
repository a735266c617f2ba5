package node

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
)

// chunkCounter receives snapshots to their end, and counts the chunks.
type chunkCounter struct{ chunks int }

func (*chunkCounter) Receive(context.Context, uint64, []replica.Message) {}
func (*chunkCounter) Unreachable(context.Context, uint64)                {}

func (r *chunkCounter) ReceiveSnapshot(_ context.Context, _ uint64, next func() (snapshot.Chunk, error)) error {
	for {
		_, err := next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		r.chunks++
	}
}

func TestSnapshotsLeaveDiskSpaceForTheStore(t *testing.T) {
	const reservedBytes = 64 << 20
	for _, c := range []struct {
		name                string
		capacity, available uint64 // each chunk takes one byte
		chunks              int    // how many are received
		says                string
	}{
		{"enough", 1 << 40, reservedBytes + 100, 10, ""},
		{"not enough for all", 1 << 40, reservedBytes + 5, 6, "make room"},
		{"a tiny disk", 50 << 20, 6 << 20, 10, ""},
		{"none", 1 << 40, 0, 0, "has 0 MiB left"},
		{"unknown", 0, 0, 10, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			sent, counter := uint64(0), &chunkCounter{}
			guard := diskSpaceGuard{counter, func() error { return checkReserve(c.capacity, c.available-min(c.available, sent)) }}
			err := guard.ReceiveSnapshot(t.Context(), 1, func() (snapshot.Chunk, error) {
				if sent == 10 {
					return nil, io.EOF
				}
				sent++
				return snapshot.Chunk{1}, nil
			})
			assert.Equal(t, c.chunks, counter.chunks)
			if c.says == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, c.says)
			}
		})
	}
}
