// A store's state during recovery from quorum loss.

package statusapi

import "tinykv/kv/raftstore/recovery"

// RecoveryState is a store's response to GET /recovery. It is also the body of POST /recovery/stop
// and POST /recovery/resume.
type RecoveryState struct {
	ClusterID, StoreID uint64
	// Stop identifies the recovery run that stopped the store. Later runs have higher numbers. Stop
	// is 0 while the store is running.
	Stop     uint64
	Replicas []recovery.Replica // only in the GET response
	Plan     *recovery.Plan     // only in the resume request
}
