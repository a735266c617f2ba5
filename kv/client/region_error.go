// A store answers with a region error if it can't serve a request for a region, for example because
// it isn't the leader. This file decides how each error changes the region cache and the next
// attempt. Its functions have no side effects.

package client

import (
	"strings"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/errorpb"
)

// errorAction is what to do about a region error. The request has had no effect.
type errorAction struct {
	permanent bool // a retry can't succeed
	tooLarge  bool // permanent, but a smaller request can succeed
	diskFull  bool // a retry succeeds only at another leader, or after data is deleted

	// cause is the region error, converted to an error of package region for routing.Cache.Correct.
	// It is nil if the error doesn't concern the cache.
	cause           error
	invalidateStore bool // the cached address of the store now belongs to another store

	// How long to wait before the next attempt.
	noBackoff   bool          // the first attempt after this error needs no delay
	reason      retryReason   // selects the range of delays
	backoffHint time.Duration // the delay that the store suggests
}

// errRegionMoved stands for all errors after which only the scheduler knows where the region is.
var errRegionMoved = &region.NotFoundError{}

// maxBackoffHint limits the delay that a store may suggest.
const maxBackoffHint = 10 * time.Second

// classify returns what to do about a region error.
func classify(e *errorpb.Error) errorAction {
	switch {
	case e.GetNotLeader() != nil:
		leader := regionpb.ToPeer(e.GetNotLeader().GetLeader())
		return errorAction{
			cause:     &region.NotLeaderError{Leader: leader},
			noBackoff: leader != region.Peer{}, // the store has named the leader
			reason:    noLeader,
		}
	case e.GetEpochNotMatch() != nil:
		var current []region.Region
		for _, r := range e.GetEpochNotMatch().GetCurrentRegions() {
			current = append(current, regionpb.ToRegion(r))
		}
		return errorAction{
			cause:     &region.EpochNotMatchError{Current: current},
			noBackoff: len(current) > 0, // the store has sent the current regions
			reason:    staleRegion,
		}
	case e.GetRegionNotFound() != nil, e.GetKeyNotInRegion() != nil, e.GetMismatchPeerId() != nil:
		return errorAction{cause: errRegionMoved, reason: staleRegion}
	case e.GetStoreNotMatch() != nil:
		return errorAction{cause: errRegionMoved, invalidateStore: true, reason: staleRegion}
	case e.GetServerIsBusy() != nil:
		millis := min(e.GetServerIsBusy().GetBackoffMs(), uint64(maxBackoffHint.Milliseconds()))
		// A store whose disk hangs stays busy, and can't tell that another store leads by now. So
		// ask the scheduler (see tikv/client-go#2028).
		return errorAction{cause: errRegionMoved, reason: busy, backoffHint: time.Duration(millis) * time.Millisecond}
	case e.GetRaftEntryTooLarge() != nil:
		// A store also uses this error to refuse a request for other reasons. It sets EntrySize
		// only if a smaller request can succeed.
		return errorAction{permanent: true, tooLarge: e.GetRaftEntryTooLarge().GetEntrySize() > 0}
	case e.GetDiskFull() != nil:
		return errorAction{reason: busy, diskFull: true}
	case e.GetStaleCommand() != nil, e.GetReadIndexNotReady() != nil, e.GetRegionNotInitialized() != nil,
		e.GetProposalInMergingMode() != nil, e.GetMaxTimestampNotSynced() != nil, e.GetDataIsNotReady() != nil:
		// These errors pass by themselves, so the client waits as it does during an election.
		return errorAction{reason: noLeader}
	}
	// An unknown kind: get the region from the scheduler.
	return errorAction{cause: errRegionMoved, reason: staleRegion}
}

// errorText returns the text of a region error.
func errorText(e *errorpb.Error) string {
	if text := e.GetMessage(); text != "" {
		return text
	}
	return strings.TrimSpace(e.String())
}
