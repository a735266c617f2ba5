// A region's origin is the split that created it. origin.go in package store explains why a store
// needs to know it.

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
)

// OriginOf returns the origin of a region created by this peer's last split, or nil for any other
// region.
func (r *Replica) OriginOf(regionID uint64) *snapshot.Origin {
	if !slices.Contains(r.LastSplitRegions(), regionID) {
		return nil
	}
	return r.LastSplitOrigin()
}

// LastSplitRegions returns the ids of the regions created by this peer's last split.
func (r *Replica) LastSplitRegions() []uint64 {
	if r.lastSplit == nil {
		return nil
	}
	return r.lastSplit.Regions
}

// LastSplitOrigin returns the origin of the regions created by this peer's last split, or nil if
// its region has never been split.
func (r *Replica) LastSplitOrigin() *snapshot.Origin {
	if r.lastSplit == nil {
		return nil
	}
	return &snapshot.Origin{RegionID: r.id, Position: r.lastSplit.Position, Version: r.region.Epoch.Version}
}

// ReadOrigin returns the origin that came with a region's snapshot, or nil if there is none.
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

// putOrigin adds a region's origin to a batch.
func putOrigin(b *engine.Batch, id uint64, origin *snapshot.Origin) {
	value := origin.Append([]byte{recordVersion})
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Meta, Key: recordKey(originPrefix, id), Value: seal(value)})
}
