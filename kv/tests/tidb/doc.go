// Package tidb tests unmodified TiDB, Lightning and BR on our cluster. Its go.mod pins their
// version, and build.sh builds them.
//
// "make tidb" runs all tests. "make tidb SHORT=1" runs smaller ones, without Lightning and BR.
// "make bench NAME=sql" compares our performance with TiDB on unistore, its built-in storage.
//
// A test starts a cluster with "make sql", and types into its prompt through a pipe. So the tests
// kill stores with the same commands as a person. With TIDB=path they use that TiDB server, and the
// programs tidb-lightning and br in the same directory.
//
// The tests import none of TiDB's packages and none of ours, except for the launcher of processes,
// through a symbolic link. Don't raise the version of a requirement without need: everyone has to
// compile TiDB again.
package tidb
