// The transactional calls of the protocol.

package client

import (
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

func kvBatchGet(r *kvrpcpb.BatchGetRequest) request {
	return rpc("KvBatchGet", r, tikvpb.TikvClient.KvBatchGet,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_BatchGet{BatchGet: r}}, (*frameResponse).GetBatchGet)
}

func kvScan(r *kvrpcpb.ScanRequest) request {
	return rpc("KvScan", r, tikvpb.TikvClient.KvScan,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Scan{Scan: r}}, (*frameResponse).GetScan)
}

func kvScanLock(r *kvrpcpb.ScanLockRequest) request {
	return rpc("KvScanLock", r, tikvpb.TikvClient.KvScanLock,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_ScanLock{ScanLock: r}}, (*frameResponse).GetScanLock)
}

func kvPrewrite(r *kvrpcpb.PrewriteRequest) request {
	return rpc("KvPrewrite", r, tikvpb.TikvClient.KvPrewrite,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Prewrite{Prewrite: r}}, (*frameResponse).GetPrewrite)
}

func kvCommit(r *kvrpcpb.CommitRequest) request {
	return rpc("KvCommit", r, tikvpb.TikvClient.KvCommit,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Commit{Commit: r}}, (*frameResponse).GetCommit)
}

func kvBatchRollback(r *kvrpcpb.BatchRollbackRequest) request {
	return rpc("KvBatchRollback", r, tikvpb.TikvClient.KvBatchRollback,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_BatchRollback{BatchRollback: r}},
		(*frameResponse).GetBatchRollback)
}

func kvTxnHeartBeat(r *kvrpcpb.TxnHeartBeatRequest) request {
	return rpc("KvTxnHeartBeat", r, tikvpb.TikvClient.KvTxnHeartBeat,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_TxnHeartBeat{TxnHeartBeat: r}},
		(*frameResponse).GetTxnHeartBeat)
}

func kvCheckTxnStatus(r *kvrpcpb.CheckTxnStatusRequest) request {
	return rpc("KvCheckTxnStatus", r, tikvpb.TikvClient.KvCheckTxnStatus,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_CheckTxnStatus{CheckTxnStatus: r}},
		(*frameResponse).GetCheckTxnStatus)
}

func kvCheckSecondaryLocks(r *kvrpcpb.CheckSecondaryLocksRequest) request {
	return rpc("KvCheckSecondaryLocks", r, tikvpb.TikvClient.KvCheckSecondaryLocks,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_CheckSecondaryLocks{CheckSecondaryLocks: r}},
		(*frameResponse).GetCheckSecondaryLocks)
}

func kvResolveLock(r *kvrpcpb.ResolveLockRequest) request {
	return rpc("KvResolveLock", r, tikvpb.TikvClient.KvResolveLock,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_ResolveLock{ResolveLock: r}},
		(*frameResponse).GetResolveLock)
}

func kvPessimisticLock(r *kvrpcpb.PessimisticLockRequest) request {
	req := rpc("KvPessimisticLock", r, tikvpb.TikvClient.KvPessimisticLock,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_PessimisticLock{PessimisticLock: r}},
		(*frameResponse).GetPessimisticLock)
	req.slow = true
	return req
}

func kvPessimisticRollback(r *kvrpcpb.PessimisticRollbackRequest) request {
	return rpc("KVPessimisticRollback", r, tikvpb.TikvClient.KVPessimisticRollback,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_PessimisticRollback{PessimisticRollback: r}},
		(*frameResponse).GetPessimisticRollback)
}

// mvccGetByKey is a unary call only.
func mvccGetByKey(r *kvrpcpb.MvccGetByKeyRequest) request {
	return rpc[kvrpcpb.MvccGetByKeyRequest, *kvrpcpb.MvccGetByKeyResponse](
		"MvccGetByKey", r, tikvpb.TikvClient.MvccGetByKey, nil, nil)
}

// keyErrors returns the key errors of a transactional response.
func keyErrors(res response) []*kvrpcpb.KeyError {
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

// isUndetermined reports whether a store doesn't know what became of a transactional write.
func isUndetermined(res response) bool {
	for _, e := range keyErrors(res) {
		if regionpb.IsUndetermined(e.GetAbort()) {
			return true
		}
	}
	return false
}
