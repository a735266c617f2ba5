// The protocol's transactional calls. Each function wraps a message in a request, which the
// transport can send as a unary call or in a frame. See rpc in calls.go.

package client

import (
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

func kvBatchGet(r *kvrpcpb.BatchGetRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_BatchGet{BatchGet: r}
	return rpc("KvBatchGet", r, tikvpb.TikvClient.KvBatchGet, &frameRequest{Cmd: cmd}, (*frameResponse).GetBatchGet)
}

func kvScan(r *kvrpcpb.ScanRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_Scan{Scan: r}
	return rpc("KvScan", r, tikvpb.TikvClient.KvScan, &frameRequest{Cmd: cmd}, (*frameResponse).GetScan)
}

func kvScanLock(r *kvrpcpb.ScanLockRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_ScanLock{ScanLock: r}
	return rpc("KvScanLock", r, tikvpb.TikvClient.KvScanLock, &frameRequest{Cmd: cmd}, (*frameResponse).GetScanLock)
}

func kvPrewrite(r *kvrpcpb.PrewriteRequest) request {
	r.Context.RequestSource = regionpb.KnowsUndetermined
	cmd := &tikvpb.BatchCommandsRequest_Request_Prewrite{Prewrite: r}
	return rpc("KvPrewrite", r, tikvpb.TikvClient.KvPrewrite, &frameRequest{Cmd: cmd}, (*frameResponse).GetPrewrite)
}

func kvCommit(r *kvrpcpb.CommitRequest) request {
	r.Context.RequestSource = regionpb.KnowsUndetermined
	cmd := &tikvpb.BatchCommandsRequest_Request_Commit{Commit: r}
	return rpc("KvCommit", r, tikvpb.TikvClient.KvCommit, &frameRequest{Cmd: cmd}, (*frameResponse).GetCommit)
}

func kvBatchRollback(r *kvrpcpb.BatchRollbackRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_BatchRollback{BatchRollback: r}
	return rpc("KvBatchRollback", r, tikvpb.TikvClient.KvBatchRollback, &frameRequest{Cmd: cmd},
		(*frameResponse).GetBatchRollback)
}

func kvTxnHeartBeat(r *kvrpcpb.TxnHeartBeatRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_TxnHeartBeat{TxnHeartBeat: r}
	return rpc("KvTxnHeartBeat", r, tikvpb.TikvClient.KvTxnHeartBeat, &frameRequest{Cmd: cmd},
		(*frameResponse).GetTxnHeartBeat)
}

func kvCheckTxnStatus(r *kvrpcpb.CheckTxnStatusRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_CheckTxnStatus{CheckTxnStatus: r}
	return rpc("KvCheckTxnStatus", r, tikvpb.TikvClient.KvCheckTxnStatus, &frameRequest{Cmd: cmd},
		(*frameResponse).GetCheckTxnStatus)
}

func kvCheckSecondaryLocks(r *kvrpcpb.CheckSecondaryLocksRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_CheckSecondaryLocks{CheckSecondaryLocks: r}
	return rpc("KvCheckSecondaryLocks", r, tikvpb.TikvClient.KvCheckSecondaryLocks, &frameRequest{Cmd: cmd},
		(*frameResponse).GetCheckSecondaryLocks)
}

func kvResolveLock(r *kvrpcpb.ResolveLockRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_ResolveLock{ResolveLock: r}
	return rpc("KvResolveLock", r, tikvpb.TikvClient.KvResolveLock, &frameRequest{Cmd: cmd},
		(*frameResponse).GetResolveLock)
}

func kvPessimisticLock(r *kvrpcpb.PessimisticLockRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_PessimisticLock{PessimisticLock: r}
	req := rpc("KvPessimisticLock", r, tikvpb.TikvClient.KvPessimisticLock, &frameRequest{Cmd: cmd},
		(*frameResponse).GetPessimisticLock)
	req.slow = true // the store may keep the request waiting for another transaction's lock
	return req
}

func kvPessimisticRollback(r *kvrpcpb.PessimisticRollbackRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_PessimisticRollback{PessimisticRollback: r}
	return rpc("KVPessimisticRollback", r, tikvpb.TikvClient.KVPessimisticRollback, &frameRequest{Cmd: cmd},
		(*frameResponse).GetPessimisticRollback)
}

// mvccGetByKey can only be a unary call.
func mvccGetByKey(r *kvrpcpb.MvccGetByKeyRequest) request {
	return unaryRPC("MvccGetByKey", r, tikvpb.TikvClient.MvccGetByKey)
}

// keyErrors returns the key errors in a transactional response. Some response types have a list of
// them; others have at most one.
func keyErrors(res Response) []*kvrpcpb.KeyError {
	switch res := res.(type) {
	case interface{ GetErrors() []*kvrpcpb.KeyError }:
		return res.GetErrors()
	case interface{ GetError() *kvrpcpb.KeyError }:
		if e := res.GetError(); e != nil {
			return []*kvrpcpb.KeyError{e}
		}
	}
	return nil
}

// isUndetermined reports whether a response says that the store doesn't know if a transactional
// write took effect.
func isUndetermined(res Response) bool {
	for _, e := range keyErrors(res) {
		if regionpb.IsUndetermined(e.GetAbort()) {
			return true
		}
	}
	return false
}
