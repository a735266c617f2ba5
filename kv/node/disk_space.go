// Disk space. A store keeps some space in reserve for its raft log and for deletions. Puts,
// snapshots and imports must not use the reserve: for them, the disk is "full" when only the
// reserve is left. Without a reserve, a disk write would fail and the store would exit. The disks
// in a cluster usually fill at the same rate, so all stores would exit at the same time.
//
// A file counts as soon as it exists, because the file system reports less free space. neededBytes
// accounts for what the store has yet to write for data it has accepted. The table lists all
// writers; checkSpace is the check behind each rejection:
//
//	writer                                  is limited by               has yet to write
//	puts and import ingestion               checkPut, on the leader     memtables
//	the same on a follower                  checkMajorityHasRoom only   memtables
//	compactions of tables and blob files    nothing                     a copy of their input
//	received snapshots                      diskSpaceGuard              a copy in the engine
//	temporary import files                  checkSpace
//	the raft log                            reportRoomForLogs           (uses the reserve)
//	deletes, locks, commits                 nothing                     (use the reserve)
//	puts that the client allows when full   nothing                     (use the reserve)
//	IDENTITY, PROBE, RECOVERY               their small size            (use the reserve)
//	a standalone store's scheduler          etcd's compaction           (uses the reserve)
//	BALLAST                                 keepBallast
//
// A backup directory belongs to the user and is treated like another program's files. Only pebble
// reports its memtables and compactions. With badger, they use the reserve.
//
// Other programs can still use up the reserve, in which case the store exits. Starting also
// requires free space, so the store keeps a ballast file and deletes it to make room for the next
// start. CockroachDB does the same.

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
	// One second of writes could fill a nearly full disk, so a store with such a disk also measures
	// after every measureBytes it accepts.
	measureBytes = 256 << 10
	// If the free space changes by newsBytes, the store sends a heartbeat within a second
	// (hasNews).
	newsBytes = 4 << 20
	// snapshotSlackBytes allows for the header, which even an empty snapshot has.
	snapshotSlackBytes = 128 << 10
)

// diskSpace is what a store knows about the space on its own disk and on other stores' disks.
type diskSpace struct {
	engines []*pebble.Engine // all engines that have statistics; only Start modifies the list

	last     atomic.Pointer[client.StoreStats] // only Capacity, Available and UsedSize are set
	used     atomic.Uint64                     // bytes used by the data
	accepted atomic.Int64                      // bytes admitted since the last measurement
	others   atomic.Pointer[otherDisks]        // nil until the scheduler has responded to a heartbeat
}

// otherDisks holds the ids of the other stores that are low on disk space.
type otherDisks struct {
	low  []uint64 // nearly full or out of space
	full []uint64 // out of space
}

// otherDisks returns what the store last heard about the other stores' disks.
func (d *diskSpace) otherDisks() otherDisks {
	if others := d.others.Load(); others != nil {
		return *others
	}
	return otherDisks{}
}

// measureSpace records and returns the disk's space statistics. Space that the store needs for data
// it has already accepted doesn't count as available.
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

// neededBytes estimates how much the store has yet to write for the data it has accepted.
func (n *Node) neededBytes() uint64 {
	needed := n.snapshotBytes()
	for _, e := range n.space.engines {
		stats, _ := e.Stats() // all zeros while the store is stopping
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

// reportRoomForLogs tells the store every second, until ctx is done, whether its raft logs may grow
// beyond Limits.StoreCompactBytes for a lagging member. The other members, including the lagging
// one, also receive these entries, so their disks count too.
func (n *Node) reportRoomForLogs(ctx context.Context, s *replicatedStore) {
	for ok := true; ok; ok = every(ctx, time.Second) {
		spaceIsNeeded := n.space.last.Load().IsNearlyFull() || len(n.space.otherDisks().low) > 0
		s.ReportDiskSpace(!spaceIsNeeded)
	}
}

// checkSpace returns a region.DiskFullError if the disk has only its reserve left. Otherwise, the
// caller may write roughly the given number of bytes.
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

// checkPut implements server.Options.CheckPut. The leader rejects the put if its own disk is full,
// or if another voter's disk is full and the voters with room don't form a majority. Otherwise, a
// leader with a large disk would fill its followers' disks, and they would crash.
func (n *Node) checkPut(regionID uint64, bytes int) error {
	ownErr := n.checkSpace(bytes)
	fullStores := n.space.otherDisks().full
	if ownErr == nil && len(fullStores) == 0 {
		return nil
	}
	v := n.storage.View(regionID)
	switch {
	case v == nil || !v.Leads():
		// Only the leader decides. The storage rejects the put with a region error, and the client
		// then tries the leader, which may have room.
		return nil
	case ownErr != nil:
		return ownErr
	}
	return checkMajorityHasRoom(v, fullStores)
}

// checkMajorityHasRoom returns a region.DiskFullError if one of the region's voters is on a store
// in fullStores and the voters that are up and have room don't form a majority.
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

// noteOtherDisks processes the problems in the scheduler's response to a heartbeat. A problem names
// another store only if it is about that store's disk. noteOtherDisks records those problems and
// returns the rest, which concern this store. self is this store's id.
//
// A new scheduler leader knows nothing about the disk of a store that is down. In that case, what
// this store last heard about that disk still applies. If this store has just started, it has heard
// nothing and assumes that the disk is nearly full.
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

// releaseBallast deletes the ballast file on every start, because the store may need the space to
// start. keepBallast recreates the file later. This also replaces a ballast file left empty by a
// crash before its space was allocated.
func (n *Node) releaseBallast() {
	var disk client.StoreStats
	disk.Capacity, disk.Available = n.cfg.system.diskSpace(n.cfg.DataDir)
	err := n.cfg.system.fs.Remove(n.dir.Ballast())
	if err == nil && disk.IsLowOnSpace() {
		n.cfg.Logger.Warn("the disk is full: deleted the ballast file in order to start", "file", n.dir.Ballast())
	}
}

// keepBallast creates the ballast file if it is missing and the disk has room for it.
func (n *Node) keepBallast() {
	files := n.cfg.system.fs
	if _, err := files.Stat(n.dir.Ballast()); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	disk := *n.space.last.Load()
	size := disk.MinReserve()
	disk.Available -= min(disk.Available, size) // as if the file existed
	if size == 0 || disk.IsLowOnSpace() {
		return
	}

	f, err := files.Create(n.dir.Ballast(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return // probeDisk reports an unwritable disk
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

// diskSpaceGuard accepts snapshots only while there is disk space for them. A snapshot may use the
// reserve if it is no larger than the data it replaces, because a replica that is far behind has no
// other way to learn of deletions.
type diskSpaceGuard struct {
	transport.Handler
	node *Node
}

// ReceiveSnapshot implements transport.Handler. The sender receives the error and retries later.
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

// replacedBytes uses a snapshot's first chunk to estimate the size of the data that the snapshot
// replaces.
func (n *Node) replacedBytes(first snapshot.Chunk) uint64 {
	header, ok := first.Header()
	if !ok {
		return 0 // the receiver rejects the chunk
	}
	size, _ := estimateSize(n.registration.data, header.Region.Range) // corrupt files have their own check
	return size.bytes
}

// canInstall reports whether the disk, including its reserve, has room for two copies of the
// snapshot files and one more chunk. Installing the snapshot writes one copy, and a compaction
// writes the other.
//
// The snapshot, whose size so far is given by received, must also leave enough room for the
// engines. A nearly empty one is exempt because it takes almost no space and frees the most.
func (n *Node) canInstall(chunk snapshot.Chunk, received uint64) bool {
	_, free := n.cfg.system.diskSpace(n.cfg.DataDir)
	needed := 2 * (n.snapshotBytes() + uint64(len(chunk)))
	if received > snapshotSlackBytes {
		needed = max(needed, n.neededBytes()+2*uint64(len(chunk)))
	}
	return free > needed
}
