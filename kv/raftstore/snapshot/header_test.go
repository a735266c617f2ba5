// Tests of Header encoding.

package snapshot

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// randomHeader returns a header with random, possibly inconsistent fields. Its numbers range from 1
// to 64 bits in size. Empty keys and lists are nil, as in DecodeHeader's result.
func randomHeader(rng *rand.Rand) Header {
	number := func() uint64 { return rng.Uint64() >> rng.IntN(64) }
	peer := func() region.Peer { return region.Peer{ID: number(), StoreID: number()} }
	key := func() []byte { return append([]byte(nil), randomBytes(rng, rng.IntN(20))...) }
	ids := func() (list []uint64) {
		for range rng.IntN(4) {
			list = append(list, number())
		}
		return list
	}
	h := Header{ClusterID: number(), RegionID: number(), From: peer(), To: peer(), Term: number()}
	h.Position = raftlog.Position{Index: number(), Term: number()}
	h.Region = region.Region{
		ID:    number(),
		Range: region.Range{Start: key(), End: key()},
		Epoch: region.Epoch{ConfVer: number(), Version: number()},
	}
	h.ConfState = raft.ConfState{Voters: ids(), VotersOutgoing: ids(), Learners: ids(), LearnersNext: ids()}
	h.ConfState.AutoLeave = rng.IntN(2) == 0
	for range rng.IntN(4) {
		h.Region.Peers = append(h.Region.Peers, peer())
	}
	if created := ids(); created != nil {
		at := raftlog.Position{Index: number(), Term: number()}
		h.LastSplit = &Split{Position: at, ConfVer: number(), Regions: created}
	}
	if rng.IntN(2) == 0 {
		at := raftlog.Position{Index: number(), Term: number()}
		h.Origin = &Origin{RegionID: number(), Position: at, Version: number()}
	}
	return h
}

func TestHeaderEncoding(t *testing.T) {
	rng := random(1)
	headers := []Header{{}, testHeader(region.Range{}), {ClusterID: math.MaxUint64, Term: math.MaxUint64}}
	for range 300 {
		headers = append(headers, randomHeader(rng))
	}
	for _, h := range headers {
		encoded, err := EncodeHeader(h)
		require.NoError(t, err)
		got, err := DecodeHeader(encoded)
		require.NoError(t, err)
		require.Equal(t, h, got)
	}
}

// TestDamagedHeaderIsRefused flips each bit of an encoded header in turn, then truncates the header
// to every shorter length.
func TestDamagedHeaderIsRefused(t *testing.T) {
	encoded, err := EncodeHeader(randomHeader(random(4)))
	require.NoError(t, err)
	for i := range 8 * len(encoded) {
		damaged := bytes.Clone(encoded)
		damaged[i/8] ^= 1 << (i % 8)
		_, err := DecodeHeader(damaged)
		require.True(t, isRefusal(err), "bit %d: %v", i, err)
	}
	for n := range encoded {
		_, err := DecodeHeader(encoded[:n])
		require.ErrorIs(t, err, ErrCorrupt, "truncated to %d bytes", n)
	}
}

func TestLargeHeaderIsRefused(t *testing.T) {
	h := testHeader(region.Range{End: make([]byte, maxHeaderBytes)})
	_, err := EncodeHeader(h)
	assert.ErrorIs(t, err, ErrTooLarge)
	_, err = DecodeHeader(make([]byte, maxHeaderBytes+1))
	assert.ErrorIs(t, err, ErrTooLarge)
	_, err = NewSource(nil, h, 0).Next() // the first chunk doesn't need an engine snapshot
	assert.ErrorIs(t, err, ErrTooLarge)
}

// FuzzHeader decodes arbitrary bytes with a valid checksum. Every header has exactly one encoding.
func FuzzHeader(f *testing.F) {
	for seed := range uint64(4) {
		encoded, _ := EncodeHeader(randomHeader(random(seed)))
		f.Add(encoded[:len(encoded)-sumBytes])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		data := appendChecksum(bytes.Clone(body))
		h, err := DecodeHeader(data)
		if err != nil {
			require.True(t, isRefusal(err), "undocumented error: %v", err)
			return
		}
		again, err := EncodeHeader(h)
		require.NoError(t, err)
		require.Equal(t, data, again)
	})
}
