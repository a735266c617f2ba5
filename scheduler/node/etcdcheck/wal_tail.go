// Telling corruption in etcd's log from a torn write.
//
// The log consists of frames, followed by zeros:
//
//	┌────────────────────────────┬───────────────────────────┬────────────────────────────┐
//	│ record and padding lengths │ record: type, crc, data   │ padding to a multiple of 8 │
//	└────────────────────────────┴───────────────────────────┴────────────────────────────┘
//
// No checksum covers the lengths. If one is corrupt, etcd concludes that the write was torn, and
// cuts off that record and all later ones. But a torn write leaves a sector unwritten, so a bad
// record that ends before the first such sector is corrupt.

package etcdcheck

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	sectorBytes  = 512
	lengthsBytes = 8 // frames are also aligned to this size
	recordFields = 3
	// recordLengthMask selects the record's length. The top byte has the length of the padding.
	recordLengthMask = 1<<56 - 1
)

// checkTail returns an error if the valid records in the last log file are followed by anything
// other than a torn write.
func checkTail(dir, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	end := endOfValidRecords(file)
	if end%lengthsBytes != 0 || !isTorn(content[end:firstUnwritten(content, end)]) {
		return &CorruptError{"log", dir, fmt.Sprintf("%s has a bad record at byte %d", path, end)}
	}
	return nil
}

func endOfValidRecords(file *os.File) int {
	decoder := wal.NewDecoder(fileutil.NewFileReader(file))
	var record walpb.Record
	for decoder.Decode(&record) == nil {
		if record.GetType() == wal.CrcType { // the checksum continues from the previous file
			decoder.UpdateCRC(record.GetCrc())
		}
	}
	return int(decoder.LastOffset())
}

// firstUnwritten returns the first offset from which the rest of a sector holds only zeros. It
// considers from itself and the start of each later sector.
func firstUnwritten(content []byte, from int) int {
	for from < len(content) {
		next := min(from-from%sectorBytes+sectorBytes, len(content))
		if len(bytes.TrimLeft(content[from:next], "\x00")) == 0 {
			break
		}
		from = next
	}
	return from
}

// isTorn reports whether written can be the beginning of a frame that lacks the end of its record.
// The frame and the record each state the record's length, and either may be the corrupt one.
func isTorn(written []byte) bool {
	if len(written) < lengthsBytes {
		return true
	}
	length := binary.LittleEndian.Uint64(written) & recordLengthMask
	record := written[lengthsBytes:]
	if length <= uint64(len(record)) {
		return false
	}
	for field := protowire.Number(1); field <= recordFields; field++ {
		if found, _, _ := protowire.ConsumeTag(record); found != field {
			return len(record) == 0
		}
		_, _, size := protowire.ConsumeField(record)
		if size < 0 {
			return true
		}
		record = record[size:]
	}
	return false
}
