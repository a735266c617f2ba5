// Package datadir describes a store's data directory.
//
//	DIR/
//	  IDENTITY     format, engine, cluster and store: see identity.go
//	  PROBE        written every few seconds, to check that the disk works
//	  BALLAST      the ballast file, which the store deletes to start on a full disk
//	  engine/      the data
//	  scheduler/   standalone store: its scheduler's data
//	  raft/        replicated store: the raft log
//	  snapshots/   replicated store: snapshots being received or installed
//	  RECOVERY     replicated store: only while removing failed stores
//
// A store that opened another store's directory would vote twice or serve another cluster's data.
// IDENTITY prevents this: Open compares it with what the caller expects.
//
// Invariants:
//
//  1. If Open returns an error, it has not changed anything.
//  2. After a crash, IDENTITY has either the old contents or the new.
//  3. A store's ids are durable before it uses them, so a store never has two sets of ids.
//
// Example:
//
//	unlock, err := datadir.Lock("data")
//	defer unlock()
//	dir, err := datadir.Open(vfs.Default, "data", datadir.Wanted{Engine: "pebble"})
//	db, err := open.Open(dir.Identity().Engine, dir.Engine(), open.Options{})
//	if !dir.Identity().Joined() {
//		err = dir.Join(ids)
//	}
//
// A store calls [Lock] before Open. The engine's own lock would be too late: two stores that start
// at the same time could both find the directory empty and overwrite each other's IDENTITY.
package datadir
