// A store responds with a region error if it can't serve a request for a region, for example
// because it isn't the leader. This file decides how each error affects the region cache and the
// next attempt. Its functions have no side effects.

package client

import (
	"strings"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/errorpb"
)

// errorAction describes how to handle a region error. The request had no effect.
type errorAction struct {
	permanent bool // a retry can't succeed
	tooLarge  bool // permanent, but a smaller request may succeed
	diskFull  bool // a retry can succeed only on another leader or after data is deleted

	// cause is the region error, converted to package region's error type for
	// routing.Cache.Correct. It is nil if the error doesn't affect the cache.
	cause           error
	invalidateStore bool // the store's cached address now belongs to another store

	// How long to wait before the next attempt.
	noBackoff   bool          // the first retry after this error needs no delay
	reason      retryReason   // selects the range of delays
	backoffHint time.Duration // the delay suggested by the store
}

// errRegionMoved represents any error after which only the scheduler knows where the region is.
var errRegionMoved = &region.NotFoundError{}

// maxBackoffHint caps the delay that a store can suggest.
const maxBackoffHint = 10 * time.Second

// classify decides how to handle a region error.
func classify(e *errorpb.Error) errorAction {
	switch {
	case e.GetNotLeader() != nil:
		leader := regionpb.ToPeer(e.GetNotLeader().GetLeader())
		return errorAction{
			cause:     &region.NotLeaderError{Leader: leader},
			noBackoff: leader != region.Peer{}, // the store named the leader
			reason:    noLeader,
		}
	case e.GetEpochNotMatch() != nil:
		var current []region.Region
		for _, r := range e.GetEpochNotMatch().GetCurrentRegions() {
			current = append(current, regionpb.ToRegion(r))
		}
		return errorAction{
			cause:     &region.EpochNotMatchError{Current: current},
			noBackoff: len(current) > 0, // the store sent the current regions
			reason:    staleRegion,
		}
	case e.GetRegionNotFound() != nil, e.GetKeyNotInRegion() != nil, e.GetMismatchPeerId() != nil:
		return errorAction{cause: errRegionMoved, reason: staleRegion}
	case e.GetStoreNotMatch() != nil:
		return errorAction{cause: errRegionMoved, invalidateStore: true, reason: staleRegion}
	case e.GetServerIsBusy() != nil:
		millis := min(e.GetServerIsBusy().GetBackoffMs(), uint64(maxBackoffHint.Milliseconds()))
		// A store with a hung disk stays busy and can't tell that another store is now the leader,
		// so ask the scheduler (see tikv/client-go#2028).
		return errorAction{cause: errRegionMoved, reason: busy, backoffHint: time.Duration(millis) * time.Millisecond}
	case e.GetRaftEntryTooLarge() != nil:
		// A store also uses this error to reject requests for other reasons. It sets EntrySize only
		// if a smaller request may succeed.
		return errorAction{permanent: true, tooLarge: e.GetRaftEntryTooLarge().GetEntrySize() > 0}
	case e.GetDiskFull() != nil:
		return errorAction{reason: busy, diskFull: true}
	case e.GetStaleCommand() != nil, e.GetReadIndexNotReady() != nil, e.GetRegionNotInitialized() != nil,
		e.GetProposalInMergingMode() != nil, e.GetMaxTimestampNotSynced() != nil, e.GetDataIsNotReady() != nil:
		// These errors are transient, so the client waits as it does during an election.
		return errorAction{reason: noLeader}
	}
	// Unknown error: fetch the region from the scheduler.
	return errorAction{cause: errRegionMoved, reason: staleRegion}
}

// errorText returns the text of a region error.
func errorText(e *errorpb.Error) string {
	if text := e.GetMessage(); text != "" {
		return text
	}
	return strings.TrimSpace(e.String())
}
