// The hello is the first message of a stream. It names the cluster, the sending store and the
// receiving store.

package transport

import (
	"errors"
	"fmt"
	"time"

	"tinykv/proto/storepb"
)

// protocolVersion is the version of storepb that this release uses.
const protocolVersion = 5

// hello mirrors storepb.Hello. The "from" and "to" fields are store ids.
type hello struct {
	cluster  uint64
	from, to uint64
	version  uint32
	promise  time.Duration // the sender's Options.LeasePromise
}

func (h hello) toWire() *storepb.Hello {
	return &storepb.Hello{
		ClusterId:      h.cluster,
		FromStore:      h.from,
		ToStore:        h.to,
		Version:        h.version,
		LeasePromiseNs: h.promise.Nanoseconds(),
	}
}

func toHello(h *storepb.Hello) hello {
	return hello{
		cluster: h.GetClusterId(),
		from:    h.GetFromStore(),
		to:      h.GetToStore(),
		version: h.GetVersion(),
		promise: time.Duration(h.GetLeasePromiseNs()),
	}
}

// Reasons for refusing a hello. Each has a counter in Refused.
var (
	errOtherCluster = errors.New("another cluster")
	errOtherStore   = errors.New("another store")
	errOtherVersion = errors.New("another version")
)

// check returns an error if the receiver, identified by cluster and store, must refuse the hello.
// The sender logs the error, so the text addresses the sender as "you" and explains how to fix the
// configuration.
func (h hello) check(cluster, store uint64) error {
	switch {
	case h.version != protocolVersion:
		return fmt.Errorf("%w: store %d uses version %d of the inter-store protocol, but you use %d; run the same "+
			"release on all stores", errOtherVersion, store, protocolVersion, h.version)
	case h.cluster != cluster:
		return fmt.Errorf("%w: this is store %d in cluster %d, but you belong to cluster %d; correct the address of "+
			"store %d", errOtherCluster, store, cluster, h.cluster, h.to)
	case h.to != store:
		return fmt.Errorf("%w: this is store %d, but you want store %d; correct the address of store %d",
			errOtherStore, store, h.to, h.to)
	case h.from == 0 || h.from == store:
		return fmt.Errorf("%w: this is store %d, and you claim to be store %d; give each store its own id",
			errOtherStore, store, h.from)
	}
	return nil
}
