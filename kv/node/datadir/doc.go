// Package datadir describes the data directory of a store.
//
//	DIR/
//	  IDENTITY     format, engine, cluster and store: see identity.go
//	  PROBE        written every few seconds, to see whether the disk works
//	  BALLAST      the ballast file, which the store deletes to start on a full disk
//	  engine/      the data
//	  scheduler/   standalone store: the data of its scheduler
//	  raft/        replicated store: the raft log
//	  snapshots/   replicated store: snapshots that it receives or installs
//	  RECOVERY     replicated store: only during the removal of failed stores
//
// A store that opens the directory of another store would vote twice, or serve another cluster's
// data. IDENTITY prevents that: Open compares it with what the caller wants.
//
// Invariants:
//
//  1. An Open that returns an error has changed nothing.
//  2. After a crash, IDENTITY has the old content or the new.
//  3. A store's ids are durable before the store uses them, so one store never has two sets of ids.
//
// Example:
//
//	dir, err := datadir.Open(vfs.Default, "data", datadir.Wanted{Engine: "pebble"})
//	db, err := open.Open(dir.Identity().Engine, dir.Engine(), open.Options{})
//	if !dir.Identity().Joined() {
//		err = dir.Join(ids)
//	}
//
// The package has no lock of its own: the engine locks its directory.
package datadir
