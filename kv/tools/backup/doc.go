// Package backup backs up a running cluster to a directory, and restores the directory into an
// empty cluster: the commands "kv backup" and "kv restore". doc/recovery.md is the guide. TiDB's BR
// is another program; kv/server has the services that it calls.
//
//	          scans, several ranges at once              transactions and raw writes, several files at once
//	cluster ─────────────────────────────► directory ────────────────────────────────────────────────────► empty cluster
//	                                       backup.json     the timestamp, and each file with its checksums
//	                                       *.pairs         the pairs of one range and one kind (package kv/backup)
//
// Both use the client only, so the directory is on the machine of the tool, and they continue
// through splits, elections and moves as any client does.
//
// # Invariants
//
//  1. All pairs of transactions are read at one timestamp, which a service safe point protects. Raw
//     pairs have no snapshot.
//  2. A file has its name only when it is complete and durable. The manifest lists the files only
//     when all of them are.
//  3. Restore reads all files, and looks at the cluster, before it writes anything.
//  4. From its first write until it has read everything back, a restore keeps a mark in the
//     cluster. Only that lets a restore go on in a cluster that isn't empty, and only with the same
//     backup. The view of health shows that time, too.
//  5. A restored pair has a new commit timestamp, above the backup's. So no old delete in the
//     cluster can hide it.
package backup
