// Tests for the data file: a Reader returns what a Writer wrote and detects all corruption.

package backup_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/backup"
)

// generatedPairs returns n pairs with ascending keys and values shorter than maxValue bytes. The
// random shifts produce numbers of every possible varint length.
func generatedPairs(seed uint64, n, maxValue int) []backup.Pair {
	random := rand.New(rand.NewPCG(seed, 0))
	var pairs []backup.Pair
	for i := range n {
		pairs = append(pairs, backup.Pair{
			Key:       fmt.Appendf(nil, "%05d", i),
			Value:     bytes.Repeat([]byte{byte(i)}, random.IntN(maxValue)),
			CommitTS:  random.Uint64() >> random.IntN(65),
			ExpiresAt: random.Uint64() >> random.IntN(65),
		})
		pairs[i].Deleted = len(pairs[i].Value) == 0 && i%2 == 0
	}
	return pairs
}

// write returns a data file containing pairs, and its summary.
func write(t testing.TB, pairs []backup.Pair) ([]byte, backup.Summary) {
	var file bytes.Buffer
	w := backup.NewWriter(&file)
	for _, p := range pairs {
		require.NoError(t, w.Add(p))
	}
	summary, err := w.Finish()
	require.NoError(t, err)
	return file.Bytes(), summary
}

// read reads pairs until the first error, which is io.EOF for a complete file.
func read(file io.Reader) (pairs []backup.Pair, _ backup.Summary, _ error) {
	r := backup.NewReader(file)
	for {
		p, err := r.Next()
		if err != nil {
			return pairs, r.Summary(), err
		}
		pairs = append(pairs, p)
	}
}

func TestReaderReturnsWhatTheWriterWrote(t *testing.T) {
	for seed := range uint64(20) {
		pairs := generatedPairs(seed, int(seed), 1<<seed) // each file has more pairs and longer values
		file, written := write(t, pairs)
		got, summary, err := read(iotest.HalfReader(bytes.NewReader(file)))
		require.Equal(t, io.EOF, err)
		assert.Equal(t, pairs, got)
		assert.Equal(t, written, summary)
		digest := sha256.Sum256(file)
		assert.Equal(t, digest[:], summary.SHA256)
		assert.EqualValues(t, len(file), summary.Size)
	}
}

func TestChecksumIsTheCRC64OfKeyAndValue(t *testing.T) {
	_, summary := write(t, []backup.Pair{{Key: []byte("1234"), Value: []byte("56789"), CommitTS: 7}})
	const check = 0x995dc9bbdf1939fa // the CRC-64/XZ of "123456789"
	assert.Equal(t, backup.Checksum{XOR: check, Pairs: 1, Bytes: 9}, summary.Checksum)
}

// The corrupt files are the original with one extra byte, every prefix of it, and the original with
// any single bit flipped. Each must yield ErrDamaged, and only correct pairs before that.
func TestReaderNoticesEveryFlippedBitAndEveryCut(t *testing.T) {
	pairs := generatedPairs(1, 4, 8)
	file, _ := write(t, pairs)
	damaged := [][]byte{append(bytes.Clone(file), 0)}
	for i := range file {
		damaged = append(damaged, file[:i])
		for bit := range 8 {
			flipped := bytes.Clone(file)
			flipped[i] ^= 1 << bit
			damaged = append(damaged, flipped)
		}
	}
	for _, file := range damaged {
		got, _, err := read(bytes.NewReader(file))
		require.ErrorIs(t, err, backup.ErrDamaged, "%x", file)
		for i, p := range got {
			require.Equal(t, pairs[i], p)
		}
	}
}

// No matter where in the file a read fails, the Reader must return that error, not ErrDamaged.
func TestAnErrorOfTheDiskIsNotDamage(t *testing.T) {
	file, _ := write(t, generatedPairs(1, 4, 8))
	broken := errors.New("input/output error")
	for i := range len(file) + 1 {
		_, _, err := read(io.MultiReader(bytes.NewReader(file[:i]), iotest.ErrReader(broken)))
		require.Equal(t, broken, err)
	}
}

func TestWriterRefusesKeysThatDoNotAscend(t *testing.T) {
	w := backup.NewWriter(io.Discard)
	require.NoError(t, w.Add(backup.Pair{Key: []byte("b")}))
	assert.Error(t, w.Add(backup.Pair{Key: []byte("b")}))
	assert.Error(t, w.Add(backup.Pair{Key: []byte("a")}))
}

// Every input is either corrupt or a complete file whose checksum matches its pairs.
func FuzzReader(f *testing.F) {
	for n := range 3 {
		file, _ := write(f, generatedPairs(1, n, 8))
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		pairs, summary, err := read(bytes.NewReader(file))
		if err != io.EOF {
			require.ErrorIs(t, err, backup.ErrDamaged)
			return
		}
		_, again := write(t, pairs)
		require.Equal(t, again.Checksum, summary.Checksum)
	})
}
