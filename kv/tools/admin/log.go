// Reading a region's Raft logs from its stores.

package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/dial"
	"tinykv/kv/node/logview"
	"tinykv/proto/storepb"
)

// maxLogBytes limits a store's response. No description of an entry reaches 8 KiB.
const maxLogBytes = logview.MaxEntries * 8 << 10

// Log returns a span of the logs of a region's replicas. A store that doesn't answer is noted in
// the table, and isn't an error.
func (r Regions) Log(ctx context.Context, regionID uint64, span logview.Span) (logview.Table, error) {
	table := logview.Table{Region: regionID, Span: span}
	info, err := r.find(ctx, regionID)
	if err != nil {
		return table, err
	}
	addresses := map[uint64]string{}
	for _, peer := range info.Region.Peers {
		store, err := r.Scheduler.Store(ctx, peer.StoreID)
		if err != nil {
			return table, err
		}
		addresses[peer.StoreID] = store.Store.Address
		table.Replicas = append(table.Replicas, logview.Replica{Store: peer.StoreID})
	}
	slices.SortFunc(table.Replicas, func(a, b logview.Replica) int { return cmp.Compare(a.Store, b.Store) })

	request := &storepb.ReadLogRequest{RegionId: regionID}
	askAll := func() {
		var calls sync.WaitGroup
		for i := range table.Replicas {
			if replica := &table.Replicas[i]; replica.Problem == "" {
				calls.Go(func() {
					log, err := r.readLog(ctx, addresses[replica.Store], request)
					replica.Log, replica.Problem = log, logProblem(err)
				})
			}
		}
		calls.Wait()
	}
	askAll() // for the logs' bounds, which decide the indexes
	request.Indexes, table.More = span.Indexes(table.Replicas, logview.MaxEntries)
	askAll()
	return table, ctx.Err()
}

func (r Regions) readLog(
	ctx context.Context, addr string, request *storepb.ReadLogRequest,
) (_ *storepb.ReplicaLog, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	conn, err := dial.GRPC(addr, r.TLS.DialOptions()...)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, conn.Close()) }()
	return storepb.NewRaftLogClient(conn).ReadLog(ctx, request, grpc.MaxCallRecvMsgSize(maxLogBytes))
}

// logProblem says why a store didn't return its log, or returns "" if err is nil.
func logProblem(err error) string {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded:
		return "no answer"
	case codes.Unimplemented:
		return "it is standalone and has no Raft log, or its release is older than 1.2.0"
	}
	return status.Convert(err).Message()
}
