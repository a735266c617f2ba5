package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/raft"
)

// TestDamagedRecordIsCorrupt encodes a record and decodes it again. It then corrupts the encoding
// at each byte in two ways: by flipping one of the byte's bits and by truncating just before the
// byte.
func TestDamagedRecordIsCorrupt(t *testing.T) {
	rec := Record{
		Peer: region.Peer{ID: 11, StoreID: 1},
		Region: region.Region{
			ID:    9,
			Range: region.Range{Start: []byte("a"), End: []byte("b")},
			Epoch: region.Epoch{ConfVer: 3, Version: 4},
			Peers: []region.Peer{{ID: 11, StoreID: 1}, {ID: 12, StoreID: 2}},
		},
		ConfState: raft.ConfState{
			Voters:         []uint64{11},
			VotersOutgoing: []uint64{12},
			Learners:       []uint64{13},
			AutoLeave:      true,
		},
		Tombstone: true,
	}
	encoded := rec.encode()
	decoded, err := decodeRecord(encoded)
	require.NoError(t, err)
	assert.Equal(t, rec, decoded)
	for i := range encoded {
		damaged := append([]byte(nil), encoded...)
		damaged[i] ^= 4
		_, err := decodeRecord(damaged)
		assert.ErrorIs(t, err, ErrCorrupt, "byte %d is corrupt", i)
		_, err = decodeRecord(encoded[:i])
		assert.ErrorIs(t, err, ErrCorrupt, "only %d bytes", i)
	}
}
