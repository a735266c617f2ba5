// A store's state in the recovery from the loss of a majority.

package statusapi

import "tinykv/kv/raftstore/recovery"

// RecoveryState is the answer of a store to GET /recovery, and the body of the requests below that
// path.
type RecoveryState struct {
	ClusterID, StoreID uint64
	Stop               uint64 // identifies this stop of the store; later stops have higher ones; 0 while it runs
	Replicas           []recovery.Replica
	Plan               *recovery.Plan // in the request to resume
}
