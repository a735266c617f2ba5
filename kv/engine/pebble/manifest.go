// The check of the manifest, pebble's list of live tables.
//
// The manifest is a log of edits. Pebble ends its replay at the first bad record, which is right
// for the last one: a crash may have torn it. But it also ends there if a bit has flipped in the
// middle, and then deletes the tables that the later records added. Each record is synced before
// the next one is written, so a valid record after a bad one means corruption.
//
//	file    blocks of 32 KiB; no chunk crosses the end of a block
//	chunk   ┌──────────┬──────────┬─────────┬─────────┐    numbers are little-endian; the checksum covers kind and payload
//	        │ crc  u32 │ size u16 │ kind u8 │ payload │    kind: 1 whole record; 2 first, 3 middle, 4 last part of one
//	        └──────────┴──────────┴─────────┴─────────┘

package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	blockBytes       = 32 << 10
	chunkHeaderBytes = 7
)

// checkManifest returns an error if the manifest in dir is damaged. A directory without one has no
// store yet.
func checkManifest(fs vfs.FS, dir string) error {
	desc, err := pebble.Peek(dir, fs)
	if err != nil || !desc.Exists {
		return err
	}
	f, err := fs.Open(desc.ManifestFilename)
	if err != nil {
		return err
	}
	content, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	bad := 0 // where the good chunks end
	for {
		_, end := parseChunk(content, bad)
		if end == 0 {
			break
		}
		bad = end
	}
	for at := bad + 1; at < len(content); at++ {
		if kind, end := parseChunk(content, at); end > 0 && kind <= 2 {
			return fmt.Errorf("%w: %s has a bad record at byte %d", pebble.ErrCorruption, desc.ManifestFilename, bad)
		}
	}
	return nil
}

// parseChunk returns the kind and the end offset of the chunk at offset at. If no valid chunk
// begins there, end is 0.
func parseChunk(content []byte, at int) (kind byte, end int) {
	if left := blockBytes - at%blockBytes; left < chunkHeaderBytes {
		at += left // the rest of a block that is too short for a header is unused
	}
	if at+chunkHeaderBytes > len(content) {
		return 0, 0
	}
	kind, end = content[at+6], at+chunkHeaderBytes+int(binary.LittleEndian.Uint16(content[at+4:]))
	if kind < 1 || kind > 4 || end > len(content) || (end-1)/blockBytes != at/blockBytes {
		return 0, 0
	}
	if binary.LittleEndian.Uint32(content[at:]) != maskedChecksum(content[at+6:end]) {
		return 0, 0
	}
	return kind, end
}

// maskedChecksum is the CRC-32C in the form that LevelDB stores.
func maskedChecksum(p []byte) uint32 {
	c := crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli))
	return (c>>15 | c<<17) + 0xa282ead8
}
