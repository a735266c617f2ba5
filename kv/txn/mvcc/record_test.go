// Tests of the encoding of locks and write records. The formats are shown at the top of lock.go and
// write.go.

package mvcc

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

func TestRecordsAreTiKVs(t *testing.T) {
	put := Write{Kind: KindPut, StartTS: 5, ShortValue: []byte("x")}
	assert.Equal(t, "P\x05v\x01x", string(encodeWrite(put)))
	overlapped := Write{Kind: KindDelete, StartTS: 300, OverlappedRollback: true}
	assert.Equal(t, "D\xac\x02R", string(encodeWrite(overlapped))) // AC 02 is 300 as a varint
	unchanged := Write{Kind: KindLock, StartTS: 5, LastChange: LastChange{CommitTS: 3, Records: 2}}
	assert.Equal(t, "L\x05l\x00\x00\x00\x00\x00\x00\x00\x03\x02", string(encodeWrite(unchanged)))

	lock := Lock{
		Kind:        KindPut,
		Primary:     []byte("pk"),
		StartTS:     5,
		TTL:         10,
		ShortValue:  []byte{},
		ForUpdateTS: 6,
		TxnSize:     7,
		MinCommitTS: 8,
		AsyncCommit: true,
		Secondaries: [][]byte{[]byte("x"), []byte("y")},
	}
	want := "P\x04pk\x05\x0a" + // Kind, Primary, StartTS, TTL
		"v\x00" + // ShortValue
		"f\x00\x00\x00\x00\x00\x00\x00\x06" + // ForUpdateTS
		"t\x00\x00\x00\x00\x00\x00\x00\x07" + // TxnSize
		"c\x00\x00\x00\x00\x00\x00\x00\x08" + // MinCommitTS
		"a\x02\x02x\x02y" // Secondaries
	assert.Equal(t, want, string(encodeLock(lock)))
}

func TestRecordsSurviveEncoding(t *testing.T) {
	for _, lock := range []Lock{
		{Kind: KindPut, Primary: []byte("p"), StartTS: 1, ShortValue: []byte{}},
		{
			Kind:       KindPut,
			Primary:    []byte("p"),
			StartTS:    math.MaxUint64,
			TTL:        math.MaxUint64,
			ShortValue: make([]byte, MaxShortValue),
		},
		{Kind: KindLock, Primary: []byte("p"), StartTS: 1, LastChange: LastChange{Records: 1}},
		{Kind: KindDelete, Primary: []byte("p"), StartTS: 1, AsyncCommit: true},
	} {
		got, err := decodeLock(encodeLock(lock))
		require.NoError(t, err)
		assert.Equal(t, lock, *got)
	}
	for _, write := range []Write{
		{Kind: KindPut, StartTS: 1, ShortValue: []byte{}},
		{Kind: KindRollback, StartTS: 1, LastChange: LastChange{CommitTS: math.MaxUint64, Records: 1 << 40}},
	} {
		got, err := decodeWrite(encodeWrite(write))
		require.NoError(t, err)
		assert.Equal(t, write, got)
	}
}

func TestDamagedRecordsAreCorrupt(t *testing.T) {
	lock := encodeLock(Lock{
		Kind:        KindPut,
		Primary:     []byte("pk"),
		StartTS:     5,
		ShortValue:  []byte("v"),
		AsyncCommit: true,
		Secondaries: [][]byte{[]byte("x")},
	})
	// These prefixes end inside the lock's fixed part: kind, primary, start timestamp and TTL.
	for n := range 5 {
		_, err := decodeLock(lock[:n])
		assert.ErrorIs(t, err, engine.ErrCorrupt, "the first %d bytes of a lock", n)
	}
	for _, stored := range []string{
		"",            // no kind
		"P",           // no start timestamp
		"X\x05",       // an unknown kind
		"P\x05?",      // an unknown field
		"P\x05v",      // a short value without a length
		"P\x05v\x02x", // a two-byte short value missing one byte
		"L\x05l\x00",  // an incomplete last change
		"S\x05",       // a write record can't be a pessimistic lock
	} {
		_, err := decodeWrite([]byte(stored))
		assert.ErrorIs(t, err, engine.ErrCorrupt, "%q", stored)
	}
	for _, stored := range []string{
		"R\x00\x05\x00",                      // a lock can't be a rollback
		"P\x03",                              // the primary's length is negative
		"P\x7fpk",                            // the same, with trailing bytes
		"P\x00\x05\x00a\xff\xff\xff\xff\x0f", // claims billions of secondaries but has none
		"P\x00\x05\x00?",                     // an unknown field
	} {
		_, err := decodeLock([]byte(stored))
		assert.ErrorIs(t, err, engine.ErrCorrupt, "%q", stored)
	}
}
