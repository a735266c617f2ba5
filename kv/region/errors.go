// Errors for region requests. Except for UndeterminedError, each one means that the request has no
// effect. Most tell the client that its cached region is out of date, or that the store can't serve
// the request right now. The client updates its cache or waits, and then retries.

package region

import (
	"fmt"
	"time"
)

// NotFoundError means that the store has no peer for the region. Ask the scheduler where the region
// is.
type NotFoundError struct {
	RegionID uint64
}

func (e *NotFoundError) Error() string {
	if e.RegionID == 0 {
		return "the request names no region: set region_id in its context"
	}
	return fmt.Sprintf("this store has no peer for region %d", e.RegionID)
}

// NotLeaderError means that the peer on this store is not the leader. Send the request to Leader,
// or ask the scheduler if Leader is zero.
type NotLeaderError struct {
	RegionID uint64
	Leader   Peer // zero if unknown
}

func (e *NotLeaderError) Error() string {
	if e.Leader == (Peer{}) {
		return fmt.Sprintf("the peer on this store does not lead region %d; the leader is unknown", e.RegionID)
	}
	return fmt.Sprintf("region %d is led by peer %d on store %d", e.RegionID, e.Leader.ID, e.Leader.StoreID)
}

// EpochNotMatchError means that the region has split, merged, or changed its peers since the
// request's epoch. Current lists the regions that now cover the old range, as far as this store
// knows. Cache them and reroute the request. If Current is empty, forget the region and ask the
// scheduler.
type EpochNotMatchError struct {
	Current []Region
}

func (e *EpochNotMatchError) Error() string {
	return fmt.Sprintf("the region has a different epoch; current regions: %v", e.Current)
}

// MissingEpochError means that the request has no epoch, so the store can't tell whether the client
// knows the region's range. Send the cached region's epoch.
type MissingEpochError struct {
	RegionID uint64
}

func (e *MissingEpochError) Error() string {
	return fmt.Sprintf("missing epoch! Set region_epoch in the context of the request to region %d", e.RegionID)
}

// APIVersionError means that the request uses a different version of TiKV's API, with a different
// key and value encoding. Configure the client for version 1.
type APIVersionError struct {
	Requested string
}

func (e *APIVersionError) Error() string {
	return "Api version in request does not match with TiKV storage, storage: V1ttl, request: " + e.Requested
}

// StoreNotMatchError means that the request is for a different store that used to have this
// address. Look up the store's address again.
type StoreNotMatchError struct {
	Requested, Actual uint64
}

func (e *StoreNotMatchError) Error() string {
	return fmt.Sprintf("the request is for store %d, but this is store %d", e.Requested, e.Actual)
}

// PeerNotMatchError means that the region's peer on this store is not the one named in the request,
// because the region left the store and came back. Forget the region and ask the scheduler.
type PeerNotMatchError struct {
	Requested, Actual uint64
}

func (e *PeerNotMatchError) Error() string {
	return fmt.Sprintf("the request is for peer %d, but the region's peer on this store is %d", e.Requested, e.Actual)
}

// KeyNotInRegionError means that the region does not contain the key. Reroute the request by its
// key.
type KeyNotInRegionError struct {
	Key      []byte
	RegionID uint64
	Range    Range
}

func (e *KeyNotInRegionError) Error() string {
	return fmt.Sprintf("key %q is not in region %d [%q, %q)", e.Key, e.RegionID, e.Range.Start, e.Range.End)
}

// BusyError means that the store is overloaded or shutting down. Retry after Backoff, or after any
// delay if it is 0.
type BusyError struct {
	Reason  string
	Backoff time.Duration
}

func (e *BusyError) Error() string { return "the store is busy: " + e.Reason }

// DiskFullError means that some stores have no space for new values. Reads and deletes still work.
type DiskFullError struct {
	StoreIDs []uint64
}

func (e *DiskFullError) Error() string {
	return fmt.Sprintf("the disk is full on stores %v: free up space, delete data, or add stores", e.StoreIDs)
}

// StaleCommandError means that leadership changed before the command was committed. The command
// will never be committed. Retry.
type StaleCommandError struct{}

func (e *StaleCommandError) Error() string { return "the command is stale: leadership has changed" }

// UndeterminedError means that the write was proposed, but its outcome is unknown: it may take
// effect now, later, or never. Do a read before deciding whether to retry it.
type UndeterminedError struct {
	Reason string // may be empty
}

func (e *UndeterminedError) Error() string {
	const text = "the write may or may not take effect"
	if e.Reason == "" {
		return text
	}
	return text + ": " + e.Reason
}
