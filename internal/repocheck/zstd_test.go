// The module internal/zstd stands in for a C library. It must work if an engine calls it.

package repocheck

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/DataDog/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These are the calls pebble makes. It panics if the result isn't in the buffer it supplied.
func TestZstdWorksInTheCallersBuffers(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{0, 1, 100, 4 << 10, 64 << 10, 1 << 20} {
		noise := make([]byte, size)
		_, _ = random.Read(noise) // never fails
		for _, plain := range [][]byte{noise, bytes.Repeat([]byte("a"), size)} {
			for _, level := range []int{1, 3, 7, 22} {
				buffer := make([]byte, zstd.CompressBound(size))
				packed, err := zstd.NewCtx().CompressLevel(buffer, plain, level)
				require.NoError(t, err)
				require.Same(t, &buffer[0], &packed[0], "%d bytes at level %d", size, level)

				unpacked := make([]byte, size)
				n, err := zstd.NewCtx().DecompressInto(unpacked, packed)
				require.NoError(t, err)
				require.True(t, bytes.Equal(plain, unpacked[:n]), "%d bytes at level %d", size, level)
			}
		}
	}
}

// These are the calls badger makes.
func TestZstdShrinksAndRestores(t *testing.T) {
	plain := bytes.Repeat([]byte("key=value "), 1000)
	packed, err := zstd.Compress(nil, plain)
	require.NoError(t, err)
	assert.Less(t, len(packed), 100)
	unpacked, err := zstd.Decompress(nil, packed)
	require.NoError(t, err)
	assert.Equal(t, plain, unpacked)
}

func TestZstdRefusesCorruptDataAndShortBuffers(t *testing.T) {
	packed, err := zstd.Compress(nil, []byte("12345678"))
	require.NoError(t, err)
	_, err = zstd.Decompress(nil, packed[:len(packed)-1])
	assert.Error(t, err)

	buffer := make([]byte, 8)
	_, err = zstd.NewCtx().DecompressInto(buffer[:4], packed)
	assert.ErrorContains(t, err, "the data is 8 bytes, but the buffer holds only 4")
	assert.Equal(t, make([]byte, 4), buffer[4:], "the bytes after the buffer")
}
