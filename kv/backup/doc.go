// Package backup defines the backup format. Package kv/tools/backup uses it to back up and restore
// a cluster.
//
// A data file holds the pairs in one key range, in ascending order. Writer and Reader stream the
// file, keeping one pair in memory.
//
// # Invariants
//
//  1. A Reader never returns a corrupt pair, and reaches io.EOF only at the end of a complete file.
//  2. The Checksum of a set of pairs doesn't depend on their order or on how they are divided into
//     files. It is the same checksum that TiKV computes, so TiDB's tools can compare it with a
//     table's checksum.
package backup
