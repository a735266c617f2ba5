// The consistency check. Replicas that have applied the same entries must have the same data. Raft
// can't detect when a bug or a corrupt disk makes them diverge.
//
//	leader         proposes command.ComputeChecksum
//	each replica   applies it: the batch for the data engine ends here
//	each store     takes an engine snapshot right after that batch and computes the checksum in the background
//	package admin  collects the checksums and compares them
//
// The region keeps serving requests during the check. A replica that receives a snapshot instead of
// the entry has no checksum.

package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc64"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/region"
)

// Checksum requests the checksum of a region's data at a given log index.
type Checksum struct {
	RegionID uint64
	Index    uint64
	Range    region.Range
	After    *engine.Batch // a batch in Work.Data; the engine snapshot must be taken between this batch and the next
}

// CheckConsistency proposes that all replicas compute a checksum. If it returns nil, the request
// with this id is answered when the entry is applied locally. If CheckLeader or trackProposal
// fails, CheckConsistency returns that error, and no answer follows.
func (r *Replica) CheckConsistency(id uint64, rc *RequestContext) error {
	if err := r.CheckLeader(rc); err != nil {
		return err
	}
	data, err := command.Encode(command.ComputeChecksum{Epoch: r.region.Epoch})
	if err != nil {
		return err
	}
	return r.trackProposal(id, r.node.Propose(data))
}

// applyComputeChecksum adds a request for the checksum at index to Work.Checksums. If the region's
// epoch has changed since the proposal, it returns an EpochNotMatchError instead. A peer that was
// removed from the region doesn't compute a checksum.
func (a *applier) applyComputeChecksum(c *command.ComputeChecksum, index uint64) error {
	if c.Epoch != a.region.Epoch {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	if a.isMember() {
		// End the current batch here, so that the checksum excludes later entries.
		current := a.batchFor(0)
		request := Checksum{RegionID: a.id, Index: index, Range: a.region.Range, After: current}
		a.w.Checksums = append(a.w.Checksums, request)
		a.w.Data.endBatch()
	}
	return nil
}

// ChecksumOf returns the CRC-64 of all client key-value pairs in a range, including their column
// families and lengths. It returns any engine error and ctx.Err().
func ChecksumOf(ctx context.Context, data engine.Snapshot, keys region.Range) (uint64, error) {
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	var head []byte
	for _, cf := range engine.ClientCFs {
		it, err := data.Iterator(cf, engine.IterOptions{Lower: keys.Start, Upper: keys.End})
		if err != nil {
			return 0, err
		}
		for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
			key, value := it.Key(), it.Value()
			head = append(head[:0], byte(cf))
			head = binary.AppendUvarint(head, uint64(len(key)))
			head = binary.AppendUvarint(head, uint64(len(value)))
			head = append(head, key...)
			sum.Write(head)
			sum.Write(value)
		}
		if err := errors.Join(it.Close(), ctx.Err()); err != nil {
			return 0, err
		}
	}
	return sum.Sum64(), nil
}
