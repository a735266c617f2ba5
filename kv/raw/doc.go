// Package raw implements the raw commands: plain keys and values, without transactions and
// versions.
//
// A command is a pure function. A read takes a snapshot and returns a result, a write returns a
// batch, and compare-and-swap does both. Package server does the rest: requests, latches, the
// storage, the clock.
//
//	request ──► server ──► Snapshot ──► raw.Get, raw.Scan … ──► response
//	               │
//	               └──────────────────► raw.Put, raw.DeleteRange … ──► *engine.Batch ──► Write ──► response
//
// # Invariants
//
//  1. A command reads one snapshot.
//  2. A command writes one batch, so its pairs become visible and durable together, or not at all.
//  3. An empty value is a value. Only a key without a live pair is "not found".
//  4. A pair with a time to live is live while now is before its expiry. Reads skip expired pairs,
//     even while they are on disk.
//  5. Results belong to the caller: they don't point into iterators or snapshots.
//  6. Invalid input is an error, changes nothing, and never causes a panic.
//  7. A result is complete. If it would be too large, the command fails: clients mistake a short
//     result for the end of the data.
//
// # Time
//
// now is in seconds since 1970, UTC. Times to live are in seconds. The server reads its clock once
// per request.
//
// # Example
//
//	batch, err := raw.Put(engine.Raw, []byte("greeting"), []byte("hello"), raw.NoTTL, now)
//	err = db.Write(batch, engine.Synced)
//	value, found, err := raw.Get(snapshot, engine.Raw, []byte("greeting"), now)
//
// # What it leaves out
//
// This package takes no latches. The caller of CompareAndSwap or DeleteExpired must keep other
// writers away from the keys.
//
// Raw commands and transactions don't see each other's data. But transactions encode their keys,
// and their clients decode the boundaries of regions. A raw key is not encoded, so these clients
// fail to decode it. A cluster whose regions begin at raw keys therefore can't serve transactional
// clients.
package raw
