// Package tidb tests unmodified TiDB, Lightning and BR against our cluster. Its go.mod pins their
// version, and build.sh builds them.
//
// "make tidb" runs all tests. "make tidb SHORT=1" runs smaller ones, without Lightning and BR.
// "make bench NAME=sql" compares our performance with that of TiDB on unistore, its built-in
// storage.
//
// A test starts a cluster with "make sql" and pipes commands to its prompt, so the tests kill
// stores with the same commands a person would use. With TIDB=path, they use that TiDB server,
// along with the tidb-lightning and br programs in the same directory.
//
// The tests don't import any of TiDB's packages or ours, except for the process launcher, which
// they import through a symbolic link. Don't upgrade a dependency unnecessarily: everyone would
// have to recompile TiDB.
package tidb
