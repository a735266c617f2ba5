// Connections to other stores' public service, for transactional follower reads.

package node

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"tinykv/internal/sys/dial"
	"tinykv/proto/tikvpb"
	"tinykv/scheduler/client"
)

// otherStores caches one connection to each store that this store has called. It is safe for
// concurrent use.
type otherStores struct {
	scheduler *client.Client
	dial      []grpc.DialOption
	conns     sync.Map // store id -> *grpc.ClientConn
}

// connect returns a client for a store. If the cached connection has failed, it asks the scheduler
// for the address again, because the store may have moved.
func (o *otherStores) connect(ctx context.Context, storeID uint64) (tikvpb.TikvClient, error) {
	if known, ok := o.conns.Load(storeID); ok {
		conn := known.(*grpc.ClientConn)
		if conn.GetState() != connectivity.TransientFailure {
			return tikvpb.NewTikvClient(conn), nil
		}
		o.conns.CompareAndDelete(storeID, conn)
		conn.Close()
	}
	info, err := o.scheduler.Store(ctx, storeID)
	if err != nil {
		return nil, err
	}
	conn, err := dial.GRPC(info.Store.Address, o.dial...)
	if err != nil {
		return nil, err
	}
	// If another goroutine connected in the meantime, use its connection.
	first, raced := o.conns.LoadOrStore(storeID, conn)
	if raced {
		conn.Close()
	}
	return tikvpb.NewTikvClient(first.(*grpc.ClientConn)), nil
}

func (o *otherStores) close(context.Context) (err error) {
	for _, conn := range o.conns.Range {
		err = errors.Join(err, conn.(*grpc.ClientConn).Close())
	}
	return err
}
