// Package txncluster implements percolator.Cluster for all transaction simulations. It turns each
// call a transaction makes into per-region commands, retries those that get no result, and combines
// the results. A simulation supplies only the [Network].
//
//	package percolator ──► Cluster ──► Network.Round ──► Command.Execute ──► package txn
//	                       commands,   regions, delays,  at the store that
//	                       retries     faults            the network chooses
//
// There are three networks: kv/sim has replicated stores, kv/sim/txntest has many faults but no
// Raft, and labs/tests/smallworld/percolatorworld tries all request orderings.
//
// # Invariants
//
//  1. The package has no goroutines, no clock and no randomness.
//  2. A command may be executed late or many times. It keeps its own copy of anything the client
//     may still modify.
//  3. The package leaves protocol decisions to the database's own code: percolator.PrewritePart
//     determines what each part of a prewrite may do, and txn.Timestamps chooses the timestamp for
//     a fast commit (an async commit or a one-phase commit).
//
// # What it leaves out
//
// The real Cluster is in kv/client. It also handles protobuf messages, request size limits and
// backoff. The in-process integration tests cover those: see doc/testing/integration-tests.md.
package txncluster
