// The functions that badger and pebble call.

package zstd

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// defaultLevel is the level of Compress, as in the binding.
const defaultLevel = 5

// encoders has a function for each level of the library, which returns the encoder of that level.
// An encoder or a decoder holds megabytes, so it is created at its first use, and then shared.
var encoders = map[zstd.EncoderLevel]func() (*zstd.Encoder, error){
	zstd.SpeedFastest:           lazyEncoder(zstd.SpeedFastest),
	zstd.SpeedDefault:           lazyEncoder(zstd.SpeedDefault),
	zstd.SpeedBetterCompression: lazyEncoder(zstd.SpeedBetterCompression),
	zstd.SpeedBestCompression:   lazyEncoder(zstd.SpeedBestCompression),
}

func lazyEncoder(level zstd.EncoderLevel) func() (*zstd.Encoder, error) {
	return sync.OnceValues(func() (*zstd.Encoder, error) {
		// An empty input gets a frame too, because pebble looks at the first byte of the result.
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithZeroFrames(true))
	})
}

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) { return zstd.NewReader(nil) })

// Compress returns src compressed. It uses the memory of dst if that is large enough.
func Compress(dst, src []byte) ([]byte, error) { return Ctx{}.CompressLevel(dst, src, defaultLevel) }

// Decompress returns src decompressed. It uses the memory of dst if that is large enough. It is an
// error if src is corrupt.
func Decompress(dst, src []byte) ([]byte, error) {
	d, err := decoder()
	if err != nil {
		return nil, err
	}
	return d.DecodeAll(src, dst[:0])
}

// CompressBound returns the most bytes that size bytes can take when they are compressed.
func CompressBound(size int) int {
	// Data that doesn't shrink is stored as it is. The frame adds a header and a checksum, and each
	// block of at least 64 KiB adds 3 bytes.
	const frameBytes = 64
	return frameBytes + size + size/256
}

// Ctx is the binding's context, which keeps memory between calls. Here it has no state, and its
// methods may be called from any goroutine.
type Ctx struct{}

// NewCtx returns a context.
func NewCtx() Ctx { return Ctx{} }

// CompressLevel is like Compress, with a level from 1, the fastest, to 22. If dst has the capacity
// CompressBound(len(src)), the result begins at the first byte of dst.
func (Ctx) CompressLevel(dst, src []byte, level int) ([]byte, error) {
	e, err := encoders[zstd.EncoderLevelFromZstd(level)]()
	if err != nil {
		return nil, err
	}
	return e.EncodeAll(src, dst[:0]), nil
}

// DecompressInto decompresses src into dst, and returns the number of bytes. It is an error if src
// is corrupt, or if dst is too short.
func (Ctx) DecompressInto(dst, src []byte) (int, error) {
	// The capacity is cut, so that the bytes after dst stay as they are.
	plain, err := Decompress(dst[:0:len(dst)], src)
	if err != nil {
		return 0, err
	}
	if len(plain) > len(dst) {
		return 0, fmt.Errorf("zstd: the data is %d bytes, but the buffer holds only %d", len(plain), len(dst))
	}
	return copy(dst, plain), nil
}
