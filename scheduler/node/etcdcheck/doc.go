// Package etcdcheck detects corruption that the scheduler's embedded etcd would miss. It is the
// only package that knows the layout of etcd's files.
//
//	what                           when                         check
//	the write-ahead log            before etcd starts           PrepareLog (wal.go, wal_tail.go)
//	the pairs in the database      before etcd starts           VerifyDatabase (database.go)
//	                               before the scheduler leads   Checksummer.Verify (checksum.go)
//	revisions, the applied index   after a start in a group     CompareHistory (history.go)
//
// Every dir is etcd's data directory. A check returns a *CorruptError for corrupt data, and a
// *fs.PathError if it can't read or write a file.
//
// etcd promises none of what this package relies on. assumptions_test.go states each assumption and
// tests it against the etcd in go.mod.
package etcdcheck
