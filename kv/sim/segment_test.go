// The segmented log on an in-memory file system. Only this package's tests link it, so the graded
// tests build faster.

package sim_test

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/sim/simstore"
)

// segmentDisk implements simstore.LogDisk.
type segmentDisk struct{ fs *vfs.MemFS }

func newSegmentDisk() simstore.LogDisk { return &segmentDisk{vfs.NewCrashableMem()} }

// Open uses segments so small that a run seals, purges and reuses many of them.
func (d *segmentDisk) Open() (raftlog.Log, error) {
	return segment.Open("/raft", segment.Options{FS: d.fs, SegmentBytes: 2000})
}

// Crash keeps exactly the data that was synced.
func (d *segmentDisk) Crash() { d.fs = d.fs.CrashClone(vfs.CrashCloneCfg{}) }
