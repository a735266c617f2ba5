// Package tidb tests unmodified TiDB, Lightning and BR on our cluster. Its go.mod pins their
// version, and build.sh builds them.
//
//	make tidb              all tests
//	make tidb SHORT=1      smaller ones, without Lightning and BR
//	make bench NAME=sql         measurements, beside TiDB on unistore, its own storage in one process
//
// Each cluster of a test is a "make sql" that reads from a pipe, so the tests kill stores as a
// person does. With TIDB=path they use that server, and the programs tidb-lightning and br beside
// it.
//
// The tests import none of TiDB's packages and none of ours, except for the launcher of processes,
// through a symbolic link. Don't raise the version of a requirement without need: everyone has to
// compile TiDB again.
package tidb
