// Requests in a BatchCommands frame. Each goes to the handler for the corresponding unary call.

package server

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

type (
	batchRequest  = tikvpb.BatchCommandsRequest_Request
	batchResponse = tikvpb.BatchCommandsResponse_Response
)

// dispatch runs one request from a frame. The response type matches the request. If the request
// fails, the error is in the response, unless withholdsResponse applies (see lostResponse). A large
// response comes with a memory reservation, which the caller releases once the response is sent
// (see serve).
func (s *Server) dispatch(ctx context.Context, c frameCommand) (*batchResponse, *reservation) {
	if c.field == nil {
		return refuseUnknown(c.request), nil
	}
	handle := func(ctx context.Context) (any, error) { return s.route(ctx, c.request) }
	answer, held, err := s.serve(ctx, string(c.field.Name()), c.message, handle)
	return c.response(answer, err), held
}

// response returns the frame's response to a command, given its handler's result.
func (c frameCommand) response(answer proto.Message, err error) *batchResponse {
	resp := &batchResponse{}
	// A response uses the same field number as its request.
	field := responseFields.ByNumber(c.field.Number())
	switch {
	case err == nil:
		resp.ProtoReflect().Set(field, protoreflect.ValueOfMessage(answer.ProtoReflect()))
	case withholdsResponse(c.message, err):
		return lostResponse(c.message)
	case field != nil:
		setError(resp.ProtoReflect().Mutable(field).Message(), err, c.message)
	}
	return resp
}

// lostResponse returns what req's client will treat as a lost response. If the result is nil, the
// stream must not send anything.
//
// A response without a command saves TiKV's client from waiting for its timeout. But until February
// 2020, that client crashed on such a response. Those versions don't send an execution limit.
func lostResponse(req proto.Message) *batchResponse {
	if contextOf(req).GetMaxExecutionDurationMs() == 0 {
		return nil
	}
	return &batchResponse{}
}

// leftOut maps field numbers to the names of the TiKV commands that tikvpb omits.
var leftOut = map[protowire.Number]string{
	5: "Import", 34: "RawCoprocessor", 35: "FlashbackToVersion", 36: "PrepareFlashbackToVersion",
	37: "Flush (pipelined transactions)", 38: "BufferBatchGet (pipelined transactions)", 40: "BroadcastTxnStatus",
}

// refuseUnknown returns the response to a command that tikvpb doesn't define. An empty response
// won't work: TiKV's client would treat it as a network fault and retry.
//
// We don't know the response's type, but we can still encode it. Every response has the same field
// number as its request, and its first field is a region error. refuseUnknown sets the one region
// error that no client retries.
func refuseUnknown(req *batchRequest) *batchResponse {
	resp := &batchResponse{}
	number, _, n := protowire.ConsumeTag(req.ProtoReflect().GetUnknown())
	if n < 0 { // the request has no command at all
		return resp
	}
	name := cmp.Or(leftOut[number], fmt.Sprint(number))
	text := fmt.Sprintf("this store doesn't implement the command %s", name)
	refusal, _ := proto.Marshal(&kvrpcpb.GetResponse{
		RegionError: &errorpb.Error{Message: text, RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{}},
	})
	field := protowire.AppendTag(nil, number, protowire.BytesType)
	field = protowire.AppendBytes(field, refusal)
	resp.ProtoReflect().SetUnknown(field)
	return resp
}

// commands is the oneof in a frame's request, with one field per command. responseFields holds the
// fields of a frame's response.
var (
	commands       = (&batchRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("cmd")
	responseFields = (&batchResponse{}).ProtoReflect().Descriptor().Fields()
)

// frameCommand is a request from a frame. One case of the request's oneof is set, for example
// RawGet. frameCommand.field describes that case, and frameCommand.message is its value, for
// example a RawGetRequest. Both are nil for an unknown command.
type frameCommand struct {
	request *batchRequest
	field   protoreflect.FieldDescriptor
	message proto.Message
}

func commandOf(req *batchRequest) frameCommand {
	m := req.ProtoReflect()
	field := m.WhichOneof(commands)
	if field == nil {
		return frameCommand{request: req}
	}
	return frameCommand{request: req, field: field, message: m.Get(field).Message().Interface()}
}

// route calls the handler for the request's command. Errors: errUnimplemented, errors from the
// handler.
func (s *Server) route(ctx context.Context, req *batchRequest) (proto.Message, error) {
	switch cmd := req.GetCmd().(type) {
	case *tikvpb.BatchCommandsRequest_Request_RawGet:
		return s.RawGet(ctx, cmd.RawGet)
	case *tikvpb.BatchCommandsRequest_Request_RawBatchGet:
		return s.RawBatchGet(ctx, cmd.RawBatchGet)
	case *tikvpb.BatchCommandsRequest_Request_RawPut:
		return s.RawPut(ctx, cmd.RawPut)
	case *tikvpb.BatchCommandsRequest_Request_RawBatchPut:
		return s.RawBatchPut(ctx, cmd.RawBatchPut)
	case *tikvpb.BatchCommandsRequest_Request_RawDelete:
		return s.RawDelete(ctx, cmd.RawDelete)
	case *tikvpb.BatchCommandsRequest_Request_RawBatchDelete:
		return s.RawBatchDelete(ctx, cmd.RawBatchDelete)
	case *tikvpb.BatchCommandsRequest_Request_RawScan:
		return s.RawScan(ctx, cmd.RawScan)
	case *tikvpb.BatchCommandsRequest_Request_RawBatchScan:
		return s.RawBatchScan(ctx, cmd.RawBatchScan)
	case *tikvpb.BatchCommandsRequest_Request_RawDeleteRange:
		return s.RawDeleteRange(ctx, cmd.RawDeleteRange)
	case *tikvpb.BatchCommandsRequest_Request_Get:
		return s.KvGet(ctx, cmd.Get)
	case *tikvpb.BatchCommandsRequest_Request_BatchGet:
		return s.KvBatchGet(ctx, cmd.BatchGet)
	case *tikvpb.BatchCommandsRequest_Request_Scan:
		return s.KvScan(ctx, cmd.Scan)
	case *tikvpb.BatchCommandsRequest_Request_Prewrite:
		return s.KvPrewrite(ctx, cmd.Prewrite)
	case *tikvpb.BatchCommandsRequest_Request_Commit:
		return s.KvCommit(ctx, cmd.Commit)
	case *tikvpb.BatchCommandsRequest_Request_BatchRollback:
		return s.KvBatchRollback(ctx, cmd.BatchRollback)
	case *tikvpb.BatchCommandsRequest_Request_Cleanup:
		return s.KvCleanup(ctx, cmd.Cleanup)
	case *tikvpb.BatchCommandsRequest_Request_CheckTxnStatus:
		return s.KvCheckTxnStatus(ctx, cmd.CheckTxnStatus)
	case *tikvpb.BatchCommandsRequest_Request_CheckSecondaryLocks:
		return s.KvCheckSecondaryLocks(ctx, cmd.CheckSecondaryLocks)
	case *tikvpb.BatchCommandsRequest_Request_ScanLock:
		return s.KvScanLock(ctx, cmd.ScanLock)
	case *tikvpb.BatchCommandsRequest_Request_ResolveLock:
		return s.KvResolveLock(ctx, cmd.ResolveLock)
	case *tikvpb.BatchCommandsRequest_Request_TxnHeartBeat:
		return s.KvTxnHeartBeat(ctx, cmd.TxnHeartBeat)
	case *tikvpb.BatchCommandsRequest_Request_PessimisticLock:
		return s.KvPessimisticLock(ctx, cmd.PessimisticLock)
	case *tikvpb.BatchCommandsRequest_Request_PessimisticRollback:
		return s.KVPessimisticRollback(ctx, cmd.PessimisticRollback)
	case *tikvpb.BatchCommandsRequest_Request_GC:
		return s.KvGC(ctx, cmd.GC)
	case *tikvpb.BatchCommandsRequest_Request_DeleteRange:
		return s.KvDeleteRange(ctx, cmd.DeleteRange)
	case *tikvpb.BatchCommandsRequest_Request_Coprocessor:
		return s.Coprocessor(ctx, cmd.Coprocessor)
	case *tikvpb.BatchCommandsRequest_Request_GetHealthFeedback:
		return s.GetHealthFeedback(ctx, cmd.GetHealthFeedback)
	case *tikvpb.BatchCommandsRequest_Request_Empty:
		return &tikvpb.BatchCommandsEmptyResponse{TestId: cmd.Empty.GetTestId()}, nil
	}
	return nil, errUnimplemented
}
