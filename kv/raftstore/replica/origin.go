// The origin of a region is the split that has created it. origin.go in package store says why a
// store must know it.

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
)

// OriginOf returns the origin of a region that this peer's last split has created, and nil for any
// other region.
func (r *Replica) OriginOf(regionID uint64) *snapshot.Origin {
	if !slices.Contains(r.LastSplitRegions(), regionID) {
		return nil
	}
	return r.LastSplitOrigin()
}

// LastSplitRegions returns the ids of the regions that this peer's last split has created.
func (r *Replica) LastSplitRegions() []uint64 {
	if r.lastSplit == nil {
		return nil
	}
	return r.lastSplit.Regions
}

// LastSplitOrigin returns the origin of the regions that this peer's last split has created; nil if
// its region was never split.
func (r *Replica) LastSplitOrigin() *snapshot.Origin {
	if r.lastSplit == nil {
		return nil
	}
	return &snapshot.Origin{RegionID: r.id, Position: r.lastSplit.Position, Version: r.region.Epoch.Version}
}

// ReadOrigin returns the origin that has come with a snapshot of a region; nil if there is none.
// Errors: ErrCorrupt, errors from the engine.
func ReadOrigin(s engine.Snapshot, id uint64) (origin *snapshot.Origin, err error) {
	value, err := s.Get(engine.Meta, recordKey(originPrefix, id))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err == nil {
		origin, err = decodeOrigin(value)
	}
	if err != nil {
		return nil, fmt.Errorf("origin of region %d: %w", id, err)
	}
	return origin, nil
}

func decodeOrigin(value []byte) (*snapshot.Origin, error) {
	d, err := unseal(value)
	if err != nil {
		return nil, err
	}
	origin := snapshot.DecodeOrigin(d)
	return origin, checkComplete(d)
}

// putOrigin adds the origin of a region to a batch.
func putOrigin(b *engine.Batch, id uint64, origin *snapshot.Origin) {
	value := origin.Append([]byte{recordVersion})
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Meta, Key: recordKey(originPrefix, id), Value: seal(value)})
}
