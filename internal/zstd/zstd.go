// The functions that badger and pebble call.

package zstd

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// defaultLevel is the level Compress uses, as in the binding.
const defaultLevel = 5

// encoders maps each of the library's levels to a function that returns its encoder. An encoder or
// decoder holds megabytes of memory, so it is created on first use and then shared.
var encoders = map[zstd.EncoderLevel]func() (*zstd.Encoder, error){
	zstd.SpeedFastest:           lazyEncoder(zstd.SpeedFastest),
	zstd.SpeedDefault:           lazyEncoder(zstd.SpeedDefault),
	zstd.SpeedBetterCompression: lazyEncoder(zstd.SpeedBetterCompression),
	zstd.SpeedBestCompression:   lazyEncoder(zstd.SpeedBestCompression),
}

func lazyEncoder(level zstd.EncoderLevel) func() (*zstd.Encoder, error) {
	return sync.OnceValues(func() (*zstd.Encoder, error) {
		// Even empty input produces a frame, because pebble reads the first byte of the result.
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithZeroFrames(true))
	})
}

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) { return zstd.NewReader(nil) })

// Compress returns src compressed. It reuses dst's memory if it is large enough.
func Compress(dst, src []byte) ([]byte, error) { return Ctx{}.CompressLevel(dst, src, defaultLevel) }

// Decompress returns src decompressed. It reuses dst's memory if it is large enough. It returns an
// error if src is corrupt.
func Decompress(dst, src []byte) ([]byte, error) {
	d, err := decoder()
	if err != nil {
		return nil, err
	}
	return d.DecodeAll(src, dst[:0])
}

// CompressBound returns the maximum compressed length of size bytes of input.
func CompressBound(size int) int {
	// Incompressible data is stored as is. The frame adds a header and a checksum, and each block
	// of at least 64 KiB adds 3 bytes.
	const frameBytes = 64
	return frameBytes + size + size/256
}

// Ctx is the binding's context, which retains memory between calls. Here it is stateless, and its
// methods may be called from any goroutine.
type Ctx struct{}

// NewCtx returns a context.
func NewCtx() Ctx { return Ctx{} }

// CompressLevel is like Compress but takes a level from 1 (fastest) to 22. If dst has capacity
// CompressBound(len(src)), the result begins at the first byte of dst.
func (Ctx) CompressLevel(dst, src []byte, level int) ([]byte, error) {
	e, err := encoders[zstd.EncoderLevelFromZstd(level)]()
	if err != nil {
		return nil, err
	}
	return e.EncodeAll(src, dst[:0]), nil
}

// DecompressInto decompresses src into dst and returns the number of bytes written. It returns an
// error if src is corrupt or dst is too short.
func (Ctx) DecompressInto(dst, src []byte) (int, error) {
	// Limit the capacity so that the bytes after dst are left untouched.
	plain, err := Decompress(dst[:0:len(dst)], src)
	if err != nil {
		return 0, err
	}
	if len(plain) > len(dst) {
		return 0, fmt.Errorf("zstd: the data is %d bytes, but the buffer holds only %d", len(plain), len(dst))
	}
	return copy(dst, plain), nil
}
