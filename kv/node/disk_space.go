// Disk space. A store keeps a reserve free for its raft log and for deletions. Puts, snapshots and
// imports must not use the reserve: for them the disk is "full" when only the reserve is left.
// Without a reserve, a write to the disk would fail, and the store would end. The disks of a
// cluster usually fill at the same rate, so all stores would end at once.
//
// A file counts as soon as it exists, because the file system reports less free space. What the
// store has yet to write for data that it has accepted counts through neededBytes. These are all
// writers, and checkSpace is the check behind each refusal:
//
//	writer                                  is limited by               has yet to write
//	puts, and the ingestion of imports      checkPut, on the leader     memtables
//	the same on a follower                  checkMajorityHasRoom only   memtables
//	compactions of tables and blob files    nothing                     a copy of their input
//	received snapshots                      diskSpaceGuard              a copy in the engine
//	temporary files of imports              checkSpace
//	the raft log                            reportRoomForLogs           (uses the reserve)
//	deletes, locks, commits                 nothing                     (use the reserve)
//	puts that the client allows when full   nothing                     (use the reserve)
//	IDENTITY, PROBE, RECOVERY               their small size            (use the reserve)
//	the scheduler of a standalone store     etcd's compaction           (uses the reserve)
//	BALLAST                                 keepBallast
//
// The directory of a backup belongs to its user, and counts like the files of another program. Only
// pebble reports its memtables and compactions. With badger they use the reserve.
//
// Other programs can still use up the reserve, and then the store ends. A start needs free space,
// too. So the store keeps a ballast file, and deletes it to have room for the next start.
// CockroachDB does the same.

package node

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

const (
	// One second of writes could fill a disk that is nearly full. So its store also measures after
	// each measureBytes that it accepts.
	measureBytes = 256 << 10
	// If the free space changes by newsBytes, the store sends a heartbeat within a second
	// (hasNews).
	newsBytes = 4 << 20
	// snapshotSlackBytes allows for the header of a snapshot, which even an empty one has.
	snapshotSlackBytes = 128 << 10
)

// diskSpace is what a store knows of the space on its own disk, and on the disks of other stores.
type diskSpace struct {
	engines []*pebble.Engine // all engines with statistics; only Start changes the list

	last     atomic.Pointer[client.StoreStats] // has only Capacity, Available and UsedSize
	used     atomic.Uint64                     // by the data, in bytes
	accepted atomic.Int64                      // bytes admitted since the last measurement
	others   atomic.Pointer[otherDisks]        // nil until the scheduler has responded to a heartbeat
}

// otherDisks has the ids of the other stores whose disks lack room.
type otherDisks struct {
	low  []uint64 // nearly full, or out of space
	full []uint64 // out of space
}

// otherDisks returns what the store has last heard of the other stores' disks.
func (d *diskSpace) otherDisks() otherDisks {
	if others := d.others.Load(); others != nil {
		return *others
	}
	return otherDisks{}
}

// measureSpace records the space of the disk, and returns it. The space that the store needs for
// data that it has already accepted doesn't count as available.
func (n *Node) measureSpace() *client.StoreStats {
	n.space.accepted.Store(0)
	disk := &client.StoreStats{UsedSize: n.space.used.Load()}
	disk.Capacity, disk.Available = n.cfg.system.diskSpace(n.cfg.DataDir)
	if disk.IsNearlyFull() {
		disk.Available -= min(disk.Available, n.neededBytes())
	}
	n.space.last.Store(disk)
	return disk
}

// neededBytes estimates what the store has yet to write for the data that it has accepted.
func (n *Node) neededBytes() uint64 {
	needed := n.snapshotBytes()
	for _, e := range n.space.engines {
		stats, _ := e.Stats() // zeros while the store stops
		needed += stats.NeededBytes
	}
	return needed
}

// snapshotBytes returns the size of the snapshot files that the store is receiving or installing.
func (n *Node) snapshotBytes() (bytes uint64) {
	files := n.cfg.system.fs
	names, _ := files.List(n.dir.Snapshots()) // a standalone store has no such directory
	for _, name := range names {
		if info, err := files.Stat(files.PathJoin(n.dir.Snapshots(), name)); err == nil {
			bytes += uint64(info.Size())
		}
	}
	return bytes
}

// reportRoomForLogs tells the store each second whether its raft logs may grow beyond
// Limits.StoreCompactBytes for a member that lags, until ctx ends. The other members get these
// entries too, also the one that lags, so their disks count as well.
func (n *Node) reportRoomForLogs(ctx context.Context, s *replicatedStore) {
	for ok := true; ok; ok = every(ctx, time.Second) {
		spaceIsNeeded := n.space.last.Load().IsNearlyFull() || len(n.space.otherDisks().low) > 0
		s.ReportDiskSpace(!spaceIsNeeded)
	}
}

// checkSpace returns a region.DiskFullError if the disk has only its reserve left. Otherwise the
// caller may write about this many bytes.
func (n *Node) checkSpace(bytes int) error {
	disk := n.space.last.Load()
	if disk.IsNearlyFull() {
		accepted := n.space.accepted.Add(int64(bytes))
		if accepted >= measureBytes {
			disk = n.measureSpace()
		}
	}
	if disk.IsOutOfSpace() {
		return &region.DiskFullError{StoreIDs: []uint64{n.StoreID()}}
	}
	return nil
}

// checkPut implements server.Options.CheckPut. The leader refuses if its own disk is full, or if
// the other disks that have room don't make a majority. Otherwise a leader with a large disk would
// fill the disks of its followers, and they would crash.
func (n *Node) checkPut(regionID uint64, bytes int) error {
	ownErr := n.checkSpace(bytes)
	fullStores := n.space.otherDisks().full
	if ownErr == nil && len(fullStores) == 0 {
		return nil
	}
	v := n.storage.View(regionID)
	switch {
	case v == nil || !v.Leads():
		// Only the leader decides. The storage refuses the put with a region error, and the client
		// then asks the leader, which may have room.
		return nil
	case ownErr != nil:
		return ownErr
	}
	return checkMajorityHasRoom(v, fullStores)
}

// checkMajorityHasRoom returns a region.DiskFullError if a voter of the region is on one of
// fullStores, and the voters that are up and have room are no majority.
func checkMajorityHasRoom(v *replica.View, fullStores []uint64) error {
	var full []uint64
	voters, withRoom := 0, 0
	for _, p := range v.Region.Peers {
		if slices.Contains(v.Learners, p.ID) {
			continue
		}
		voters++
		if slices.Contains(fullStores, p.StoreID) {
			full = append(full, p.StoreID)
		} else if !slices.Contains(v.Down, p.ID) {
			withRoom++
		}
	}
	if len(full) > 0 && withRoom <= voters/2 {
		return &region.DiskFullError{StoreIDs: full}
	}
	return nil
}

// noteOtherDisks takes the problems with which the scheduler has responded to a heartbeat. A
// problem names another store only if it is about that store's disk. noteOtherDisks records those,
// and returns the remaining problems, which concern this store. self is this store's id.
//
// A new leader of the scheduler doesn't know the disk of a store that is down. What this store has
// last heard of that disk then still holds. If this store has just started, it has heard nothing,
// and assumes that the disk is nearly full.
func (d *diskSpace) noteOtherDisks(self uint64, response client.Health) (own client.Health) {
	earlier := d.others.Load()
	var disks otherDisks
	for _, p := range response {
		if p.Store == 0 || p.Store == self {
			own = append(own, p)
			continue
		}
		isFull, isLow := p.Kind == cluster.OutOfSpace, true
		if p.Kind == cluster.UnknownSpace && earlier != nil {
			isFull, isLow = slices.Contains(earlier.full, p.Store), slices.Contains(earlier.low, p.Store)
		}
		if isFull {
			disks.full = append(disks.full, p.Store)
		}
		if isLow {
			disks.low = append(disks.low, p.Store)
		}
	}
	d.others.Store(&disks)
	return own
}

// releaseBallast deletes the ballast file at every start, because the store may need the space to
// start. keepBallast creates the file again later. This also replaces a ballast file that is empty
// because a crash came before its space was allocated.
func (n *Node) releaseBallast() {
	var disk client.StoreStats
	disk.Capacity, disk.Available = n.cfg.system.diskSpace(n.cfg.DataDir)
	err := n.cfg.system.fs.Remove(n.dir.Ballast())
	if err == nil && disk.IsLowOnSpace() {
		n.cfg.Logger.Warn("the disk is full: deleted the ballast file in order to start", "file", n.dir.Ballast())
	}
}

// keepBallast creates the ballast file if it is missing, and if the disk has room for it.
func (n *Node) keepBallast() {
	files := n.cfg.system.fs
	if _, err := files.Stat(n.dir.Ballast()); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	disk := *n.space.last.Load()
	size := disk.MinReserve()
	disk.Available -= min(disk.Available, size) // as it would be with the file
	if size == 0 || disk.IsLowOnSpace() {
		return
	}

	f, err := files.Create(n.dir.Ballast(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return // probeDisk reports a disk that can't be written
	}
	allocateErr := f.Preallocate(0, int64(size))
	closeErr := f.Close()
	if err := cmp.Or(allocateErr, closeErr); err != nil {
		if !errors.Is(err, errors.ErrUnsupported) {
			_ = files.Remove(n.dir.Ballast()) // so that a later call tries again
		}
		n.cfg.Logger.Warn("cannot allocate the ballast file: the store won't start on a full disk", "err", err)
	}
}

// diskSpaceGuard receives snapshots only while there is disk space for them. A snapshot may use the
// reserve if it is no larger than the data that it replaces, because a replica that is far behind
// learns of deletions in no other way.
type diskSpaceGuard struct {
	transport.Handler
	node *Node
}

// ReceiveSnapshot implements transport.Handler. The sender gets the error and tries again later.
func (g diskSpaceGuard) ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	n := g.node
	var received, replaced uint64
	return g.Handler.ReceiveSnapshot(ctx, from, func() (snapshot.Chunk, error) {
		chunk, err := next()
		if err != nil {
			return nil, err
		}
		if received == 0 && n.space.last.Load().IsNearlyFull() {
			replaced = n.replacedBytes(chunk)
		}
		received += uint64(len(chunk))
		err = n.checkSpace(len(chunk))
		if err != nil && received <= replaced+snapshotSlackBytes && n.canInstall(chunk, received) {
			return chunk, nil
		}
		return chunk, err
	})
}

// replacedBytes estimates the size of the data that a snapshot replaces, from its first chunk.
func (n *Node) replacedBytes(first snapshot.Chunk) uint64 {
	header, ok := first.Header()
	if !ok {
		return 0 // the receiver refuses the chunk
	}
	size, _ := estimateSize(n.registration.data, header.Region.Range) // damaged files have their own check
	return size.bytes
}

// canInstall reports whether the disk, with its reserve, has room for two copies of the snapshot
// files and one more chunk. The installation writes one copy, and a compaction the other.
//
// The snapshot, of which the given bytes are received, must also leave the room that the engines
// need. A nearly empty one is exempt: it takes next to nothing, and frees the most.
func (n *Node) canInstall(chunk snapshot.Chunk, received uint64) bool {
	_, free := n.cfg.system.diskSpace(n.cfg.DataDir)
	needed := 2 * (n.snapshotBytes() + uint64(len(chunk)))
	if received > snapshotSlackBytes {
		needed = max(needed, n.neededBytes()+2*uint64(len(chunk)))
	}
	return free > needed
}
