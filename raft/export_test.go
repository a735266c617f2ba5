package raft

// PinnedBytes returns the size of the entries the node keeps in memory, durable or not.
func (rn *RawNode) PinnedBytes() uint64 { return rn.r.log.pinnedBytes }
