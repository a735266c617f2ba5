package etcdcheck

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// writtenLog returns the path of a log file with entries of several sizes, and the part of it that
// holds records.
func writtenLog(t *testing.T) (path string, records []byte) {
	dir := filepath.Join(t.TempDir(), "wal")
	log, err := wal.Create(zap.NewNop(), dir, []byte("metadata"))
	require.NoError(t, err)
	for i, size := range []int{10, 700, 3, 1500, 40} {
		index := new(uint64(i + 1))
		entry := &raftpb.Entry{Term: new(uint64(1)), Index: index, Data: bytes.Repeat([]byte("x"), size)}
		require.NoError(t, log.Save(&raftpb.HardState{Term: entry.Term, Commit: index}, []*raftpb.Entry{entry}))
	}
	require.NoError(t, log.Close())
	files, err := listLogFiles(dir)
	require.NoError(t, err)
	content, err := os.ReadFile(files[0])
	require.NoError(t, err)
	return files[0], content[:validBytes(t, files[0])]
}

func validBytes(t *testing.T, path string) int {
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	return endOfValidRecords(file)
}

// preallocated returns a log file that begins with records.
func preallocated(records []byte) []byte {
	return slices.Concat(records, make([]byte, 8<<10-len(records)))
}

func TestFlippedBitNeverPassesForTheEndOfTheLog(t *testing.T) {
	path, records := writtenLog(t)
	for bit := range 8 * len(records) {
		if records[bit/8] == 'x' && bit%61 != 0 {
			continue // the entries' data is all alike
		}
		content := preallocated(records)
		content[bit/8] ^= 1 << (bit % 8)
		require.NoError(t, os.WriteFile(path, content, 0o600))
		if checkTail("", path) == nil {
			require.Equal(t, len(records), validBytes(t, path), "bit %d", bit)
		}
	}
}

func TestTornWriteIsNotCorruption(t *testing.T) {
	path, records := writtenLog(t)
	for start := sectorBytes; start < len(records); start += sectorBytes {
		withoutOneSector := preallocated(records)
		clear(withoutOneSector[start : start+sectorBytes])
		for _, content := range [][]byte{withoutOneSector, preallocated(records[:start]), records[:start+3]} {
			require.NoError(t, os.WriteFile(path, content, 0o600))
			assert.NoError(t, checkTail("", path), "torn at byte %d", start)
		}
	}
}
