// The one place where errors are translated for clients.
//
//	handler error                in the response                    what the client does
//	errors from package region   region_error of that kind          updates its cache or waits, then retries
//	engine.ErrClosed             a region_error                     the same
//	engine.ErrTooLarge           region_error raft_entry_too_large  reports it: write less at once
//	region.UndeterminedError     error, "undetermined: " and text   reports it: the write may have happened
//	  in a transaction's command also region_error stale_command    retries the command
//	errors from package txn      error, a key error                 resolves locks, or restarts the transaction
//	all others                   error, a message                   reports an invalid request or a failed disk
//	a gRPC status, or ctx ended  no response but a gRPC status      has already left, or reports it
//
// The last row applies only to unary calls. On a BatchCommands stream, a gRPC status would end the
// stream and all other requests on it, so there these errors are returned as text instead.
//
// There is one exception to the table. If an error leaves it unclear whether a transaction has
// committed, TiKV's client gets no response (see withholdsResponse). A unary call then fails with
// status Unavailable, and a request on a stream gets a response without a command, or none at all.

package server

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	coprocessorpb "tinykv/proto/coprocessor"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

var (
	// errDeadlineExceeded ends a request that took longer than its client allows. TiKV's client
	// recognizes this text.
	errDeadlineExceeded = &region.BusyError{Reason: "deadline is exceeded"}
	// errTooManyRequests rejects a request because of Options.MaxRequests.
	errTooManyRequests = &region.BusyError{Reason: "too many requests in progress"}
	// errRawOnly rejects transactions because of Options.RawOnly.
	errRawOnly = errors.New(
		`this cluster has no transactions: it was created with "--api raw", and its regions begin at keys that ` +
			"transactional clients can't decode; create a cluster without that flag")
	// errUnimplemented is returned for a command that this server doesn't implement.
	errUnimplemented = status.Error(codes.Unimplemented, "this store does not support this call yet: Unimplemented")
)

// toStatus returns the gRPC status for an error that has one, or nil.
func toStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return nil
}

// regionError returns the region error for err, or nil if err is another kind of error. req is the
// request that failed.
func regionError(err error, req any) *errorpb.Error {
	e := &errorpb.Error{Message: err.Error()}
	var (
		notFound     *region.NotFoundError
		notLeader    *region.NotLeaderError
		epoch        *region.EpochNotMatchError
		missingEpoch *region.MissingEpochError
		store        *region.StoreNotMatchError
		peer         *region.PeerNotMatchError
		key          *region.KeyNotInRegionError
		busy         *region.BusyError
		full         *region.DiskFullError
		stale        *region.StaleCommandError
	)
	switch {
	case errors.As(err, &notFound):
		e.RegionNotFound = &errorpb.RegionNotFound{RegionId: notFound.RegionID}
	case errors.As(err, &notLeader):
		e.NotLeader = &errorpb.NotLeader{RegionId: notLeader.RegionID, Leader: regionpb.FromPeer(notLeader.Leader)}
	case errors.As(err, &epoch):
		e.EpochNotMatch = &errorpb.EpochNotMatch{}
		for _, r := range epoch.Current {
			e.EpochNotMatch.CurrentRegions = append(e.EpochNotMatch.CurrentRegions, regionpb.FromRegion(r))
		}
	case errors.As(err, &missingEpoch): // message only: the protocol has no field for this error
	case errors.As(err, &store):
		e.StoreNotMatch = &errorpb.StoreNotMatch{RequestStoreId: store.Requested, ActualStoreId: store.Actual}
	case errors.As(err, &peer):
		e.MismatchPeerId = &errorpb.MismatchPeerId{RequestPeerId: peer.Requested, StorePeerId: peer.Actual}
	case errors.As(err, &key):
		e.KeyNotInRegion = &errorpb.KeyNotInRegion{
			Key: key.Key, RegionId: key.RegionID, StartKey: key.Range.Start, EndKey: key.Range.End,
		}
	case errors.As(err, &busy):
		e.ServerIsBusy = &errorpb.ServerIsBusy{Reason: busy.Reason, BackoffMs: uint64(busy.Backoff.Milliseconds())}
	case errors.As(err, &full):
		e.DiskFull = &errorpb.DiskFull{StoreId: full.StoreIDs, Reason: e.Message}
	case errors.As(err, &stale):
		e.StaleCommand = &errorpb.StaleCommand{}
	case errors.Is(err, engine.ErrClosed):
		e.ServerIsBusy = &errorpb.ServerIsBusy{Reason: "the store is stopping"}
	case errors.Is(err, engine.ErrTooLarge):
		e.RaftEntryTooLarge = &errorpb.RaftEntryTooLarge{RegionId: contextOf(req).GetRegionId(), EntrySize: sizeOf(req)}
	default:
		return nil
	}
	return e
}

// contextOf returns the context carried in a request message, or nil.
func contextOf(req any) *kvrpcpb.Context {
	if r, ok := req.(interface{ GetContext() *kvrpcpb.Context }); ok {
		return r.GetContext()
	}
	return nil
}

// sizeOf returns the encoded size of a request, in bytes.
func sizeOf(req any) uint64 {
	m, _ := req.(proto.Message)
	return uint64(proto.Size(m))
}

// setError stores an error in an empty response. Each response type has its own error fields.
func setError(resp protoreflect.Message, err error, req any) {
	addTxnError(resp, err, req)
	if e := regionError(err, req); e != nil && setRegionError(resp, e) {
		return
	}

	// Prepare the error in both forms: as text and as a key error.
	text := err.Error()
	var undetermined *region.UndeterminedError
	if errors.As(err, &undetermined) {
		text = regionpb.FromUndetermined(undetermined)
	} else if s, ok := status.FromError(err); ok {
		text = s.Message()
	}
	key := keyError(err)
	if key.GetAbort() != "" {
		key.Abort = text
	}

	// Fill in the fields that this response type has.
	if r, ok := resp.Interface().(*coprocessorpb.Response); ok {
		r.Locked = key.GetLocked()
		if r.Locked == nil {
			r.OtherError = text
		}
		return
	}
	inError := setText(resp, "error", text, key)
	inErrors := setText(resp, "errors", text, key)
	addPairError(resp, key)
	if !inError && !inErrors {
		// The response consists of pairs. TiKV's Go client doesn't check pairs for errors and would
		// return an empty pair, so the text also goes into raft_entry_too_large, the only region
		// error that no client retries.
		e := &errorpb.Error{Message: text, RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{}}
		if errors.Is(err, raw.ErrResultTooLarge) {
			e.RaftEntryTooLarge.EntrySize = raw.MaxResultSize // our client then requests fewer pairs
		}
		setRegionError(resp, e)
	}
}

// setRegionError stores e in the response. It returns false if the response has no field for it.
func setRegionError(resp protoreflect.Message, e *errorpb.Error) bool {
	field := resp.Descriptor().Fields().ByName("region_error")
	if field == nil {
		return false
	}
	resp.Set(field, protoreflect.ValueOfMessage(e.ProtoReflect()))
	return true
}

// setText stores an error in the named field of the response. A string field is set to text. A
// field that holds a key error, or a list of them, receives key. setText returns false if the
// response has no such field.
func setText(resp protoreflect.Message, name protoreflect.Name, text string, key *kvrpcpb.KeyError) bool {
	field := resp.Descriptor().Fields().ByName(name)
	if field == nil {
		return false
	}
	keyValue := protoreflect.ValueOfMessage(key.ProtoReflect())
	switch {
	case field.Kind() == protoreflect.StringKind && !field.IsList():
		resp.Set(field, protoreflect.ValueOfString(text))
	case field.Message() == nil || field.Message().FullName() != "kvrpcpb.KeyError":
		return false
	case field.IsList():
		resp.Mutable(field).List().Append(keyValue)
	default:
		resp.Set(field, keyValue)
	}
	return true
}

// addPairError appends a pair carrying the error if the response has pairs, as TiKV does.
func addPairError(resp protoreflect.Message, key *kvrpcpb.KeyError) {
	for _, name := range []protoreflect.Name{"pairs", "kvs"} {
		field := resp.Descriptor().Fields().ByName(name)
		if field == nil || !field.IsList() {
			continue
		}
		if field.Message() == nil || field.Message().FullName() != "kvrpcpb.KvPair" {
			continue
		}
		pair := (&kvrpcpb.KvPair{Error: key}).ProtoReflect()
		resp.Mutable(field).List().Append(protoreflect.ValueOfMessage(pair))
	}
}
