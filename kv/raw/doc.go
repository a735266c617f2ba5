// Package raw implements the raw commands: plain keys and values, with no transactions or versions.
//
// Each command is a pure function. A read takes a snapshot and returns a result, a write returns a
// batch, and compare-and-swap does both. Package server handles the rest: requests, latches,
// storage and the clock.
//
//	request ──► server ──► Snapshot ──► raw.Get, raw.Scan … ──► response
//	               │
//	               └──────────────────► raw.Put, raw.DeleteRange … ──► *engine.Batch ──► Write ──► response
//
// # Invariants
//
//  1. A command reads from a single snapshot.
//  2. A command writes a single batch, so its pairs become visible and durable together or not at
//     all.
//  3. An empty value is a value. Only a key without a live pair is "not found".
//  4. A pair with a time to live is live as long as now is before its expiry. Reads skip expired
//     pairs, even if they are still on disk.
//  5. Results belong to the caller: they don't point into iterators or snapshots.
//  6. Invalid input returns an error, changes nothing, and never causes a panic.
//  7. A result is always complete. If it would be too large, the command fails, because clients
//     mistake a short result for the end of the data.
//
// # Time
//
// now is in seconds since 1970, UTC. TTLs are in seconds. The server reads its clock once per
// request.
//
// # Example
//
//	batch, err := raw.Put(engine.Raw, []byte("greeting"), []byte("hello"), raw.NoTTL, now)
//	err = db.Write(batch, engine.Synced)
//	value, found, err := raw.Get(snapshot, engine.Raw, []byte("greeting"), now)
//
// # What it leaves out
//
// This package takes no latches. The caller of CompareAndSwap or DeleteExpired must prevent other
// writes to the keys.
//
// Raw commands and transactions don't see each other's data. However, transactions encode their
// keys, and their clients decode region boundaries. Raw keys are not encoded, so these clients fail
// to decode them. As a result, a cluster whose regions start at raw keys can't serve transactional
// clients.
package raw
