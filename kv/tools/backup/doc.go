// Package backup backs up a running cluster to a directory, and restores the directory into an
// empty cluster: the commands "tinykv backup" and "tinykv restore". doc/operations/recovery.md is
// the guide. TiDB's BR is another program; kv/server has the services that it calls.
//
//	          concurrent scans of ranges               transactions and raw writes, files in parallel
//	cluster ─────────────────────────────► directory ────────────────────────────────────────────────────► empty cluster
//	                                       backup.json     the timestamp, and each file with its checksums
//	                                       *.pairs         the pairs of one range and one kind (package kv/backup)
//
// Both commands reach the data only through the ordinary client. So the directory is on the tool's
// machine, and the commands continue through splits, elections and moves as any client does.
//
// # Invariants
//
//  1. All pairs of transactions are read at one timestamp, which a service safe point protects. Raw
//     pairs have no snapshot.
//  2. A file gets its final name only when it is complete and durable. The manifest, backup.json,
//     lists the files only when all of them are complete and durable.
//  3. Restore reads all files, and looks at the cluster, before it writes anything.
//  4. From its first write until it has read everything back, a restore keeps a mark in the
//     cluster: a raw pair that names the backup. A restore accepts a cluster that isn't empty only
//     if the cluster has the mark of the same backup. During that time, the scheduler also lists
//     the unfinished restore among the cluster's problems.
//  5. A restored pair has a new commit timestamp, above the backup's. So no old delete in the
//     cluster can hide it.
package backup
