// Comparing a member's history with the rest of its group.
//
// The checksum (checksum.go) doesn't cover etcd's bookkeeping, such as its applied index or the
// revision of a pair. If a bit flips there, the member skips or repeats writes without an error.
// Each member evaluates a transaction's condition on its own copy. If such a member led, its writes
// would succeed only locally, and the next leader would repeat its ids and timestamps. So each
// member compares its history after it starts, before it campaigns.

package etcdcheck

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
)

const (
	// compareTimeout bounds a comparison, in which each member reads its whole history. A
	// comparison usually takes milliseconds.
	compareTimeout = 10 * time.Second
	// catchUpInterval is the time between requests to a member that hasn't reached a revision yet.
	catchUpInterval = 50 * time.Millisecond
	// latestRevision asks a member for the hash of its whole history.
	latestRevision = 0
)

// ErrDiffers means that two members have different histories, and no majority says which is right.
var ErrDiffers = errors.New("one of the databases is corrupt")

// CompareHistory returns nil if a majority of the voters, including this member, has the same
// history up to a revision. others holds the peer URLs of the other voters. It returns a
// *CorruptError if a majority has a different history, and ErrDiffers if only a minority does and
// too few others respond.
func CompareHistory(
	ctx context.Context, etcd *etcdserver.EtcdServer, client *http.Client, others []*url.URL, revision int64,
) error {
	if len(others) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	type answer struct {
		addr string
		err  error
	}
	answers := make(chan answer, len(others))
	for _, peer := range others {
		go func() { answers <- answer{peer.Host, compareWith(ctx, etcd, client, peer.String(), revision)} }()
	}

	majority := (len(others)+1)/2 + 1
	same := 1
	var different, reasons []string
	for range others {
		switch a := <-answers; {
		case a.err == nil:
			same++
		case errors.Is(a.err, ErrDiffers):
			different = append(different, a.addr)
		default:
			reasons = append(reasons, a.addr+": "+strings.TrimSpace(a.err.Error()))
		}
		if same == majority {
			return nil
		}
		if len(different) == majority {
			return &CorruptError{"database", etcd.Cfg.DataDir, "it differs from the other schedulers' databases"}
		}
	}
	if len(different) > 0 {
		return fmt.Errorf("the database in %s differs from that of scheduler %s, so %w: keep both, and see "+
			"doc/operations/troubleshooting.md", etcd.Cfg.DataDir, slices.Min(different), ErrDiffers)
	}
	slices.Sort(reasons)
	return fmt.Errorf("cannot compare this scheduler's database with a majority (%s): start the other schedulers, "+
		"or check the network", strings.Join(reasons, "; "))
}

// compareWith returns nil if the member at a peer URL has this member's history up to a revision,
// and ErrDiffers if it has a different one.
func compareWith(
	ctx context.Context, etcd *etcdserver.EtcdServer, client *http.Client, peer string, revision int64,
) error {
	cluster := etcd.Cluster().ID()
	for {
		// If this member has repeated a write, the other may never reach the revision.
		theirs, err := etcdserver.HashByRev(ctx, cluster, client, peer, latestRevision)
		if err == nil && theirs.HashRevision > revision {
			theirs, err = etcdserver.HashByRev(ctx, cluster, client, peer, revision)
		}
		if err != nil {
			return err
		}
		own, err := hashHistory(etcd, theirs.HashRevision)
		if err != nil {
			return err
		}

		// A hash covers the revisions from the last compaction to the requested one.
		if own.CompactRevision == theirs.CompactRevision {
			if own.Hash != theirs.Hash {
				return ErrDiffers
			}
			if own.Revision == revision {
				return nil
			}
		}
		select {
		case <-time.After(catchUpInterval):
		case <-ctx.Done():
			return fmt.Errorf("it is at another revision or compaction: %w", context.Cause(ctx))
		}
	}
}

// hashHistory returns etcd's hash of this member's history up to a revision.
func hashHistory(etcd *etcdserver.EtcdServer, revision int64) (hash mvcc.KeyValueHash, err error) {
	if !WhileOpen(etcd, func() { hash, _, err = etcd.KV().HashStorage().HashByRev(revision) }) {
		return hash, errStopping
	}
	return hash, err
}

// PeerServer is etcd's server as the other members see it.
type PeerServer struct{ *etcdserver.EtcdServer }

// HashKVHandler answers CompareHistory. etcd's own handler would panic while this member is
// stopping, because the database closes before the peer port does.
func (s PeerServer) HashKVHandler() http.Handler {
	answer := s.EtcdServer.HashKVHandler()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !WhileOpen(s.EtcdServer, func() { answer.ServeHTTP(w, req) }) {
			http.Error(w, errStopping.Error(), http.StatusServiceUnavailable)
		}
	})
}
