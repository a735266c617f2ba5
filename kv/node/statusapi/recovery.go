// A store's state in the recovery from the loss of a majority.

package statusapi

import "tinykv/kv/raftstore/recovery"

// RecoveryState is the answer of a store to GET /recovery, and the body of the requests below that
// path.
type RecoveryState struct {
	ClusterID, StoreID uint64
	Stop               uint64 // identifies this stop of the store; 0 while it runs
	Replicas           []recovery.Replica
	Plan               *RecoveryPlan
}

// RecoveryPlan is a plan, and the states of the stores for which it was made.
type RecoveryPlan struct {
	recovery.Plan
	Stops map[uint64]uint64 // RecoveryState.Stop by store
}
