// Comparing a member's history with the rest of its group.
//
// The checksum (checksum.go) doesn't cover etcd's bookkeeping, such as its applied index or the
// revision of a pair. If a bit flips there, the member skips or repeats writes without an error.
// Each member evaluates a transaction's condition on its own copy. If such a member led, its writes
// would succeed only locally, and the next leader would repeat its ids and timestamps. So each
// member compares its history after it starts, before it campaigns.

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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

var (
	errOutvoted = errors.New("it differs from the other schedulers' databases")
	errDiffers  = errors.New("one of the databases is corrupt")
)

// compareHistory returns nil if a majority of the voters, including this member, has the same
// history up to a revision. It returns errOutvoted if a majority has a different one, and
// errDiffers if only a minority does and too few others respond.
func (e *etcd) compareHistory(ctx context.Context, cfg *Config, revision int64) error {
	others := otherVoters(e.Server)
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
	for _, addr := range others {
		go func() { answers <- answer{addr, e.compareWith(ctx, cfg, addr, revision)} }()
	}

	majority := (len(others)+1)/2 + 1
	same := 1
	var different, reasons []string
	for range others {
		switch a := <-answers; {
		case a.err == nil:
			same++
		case errors.Is(a.err, errDiffers):
			different = append(different, a.addr)
		default:
			reasons = append(reasons, a.addr+": "+strings.TrimSpace(a.err.Error()))
		}
		if same == majority {
			return nil
		}
		if len(different) == majority {
			return errOutvoted
		}
	}
	if len(different) > 0 {
		return fmt.Errorf("the database in %s differs from that of scheduler %s, so %w: keep both, and see "+
			"doc/operations/troubleshooting.md", cfg.DataDir, slices.Min(different), errDiffers)
	}
	slices.Sort(reasons)
	return fmt.Errorf("cannot compare this scheduler's database with a majority (%s): start the other schedulers, "+
		"or check the network", strings.Join(reasons, "; "))
}

// compareWith returns nil if the member at the peer address addr has this member's history up to a
// revision, and errDiffers if it has a different one.
func (e *etcd) compareWith(ctx context.Context, cfg *Config, addr string, revision int64) error {
	client := &http.Client{Transport: cfg.TLS.Transport()}
	cluster, url := e.Server.Cluster().ID(), cfg.peerURL(addr).String()
	for {
		// If this member has repeated a write, the other may never reach the revision.
		theirs, err := etcdserver.HashByRev(ctx, cluster, client, url, latestRevision)
		if err == nil && theirs.HashRevision > revision {
			theirs, err = etcdserver.HashByRev(ctx, cluster, client, url, revision)
		}
		if err != nil {
			return err
		}
		own, err := e.hashHistory(theirs.HashRevision)
		if err != nil {
			return err
		}

		// A hash covers the revisions from the last compaction to the requested one.
		if own.CompactRevision == theirs.CompactRevision {
			if own.Hash != theirs.Hash {
				return errDiffers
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
func (e *etcd) hashHistory(revision int64) (hash mvcc.KeyValueHash, err error) {
	if !whileOpen(e.Server, func() { hash, _, err = e.Server.KV().HashStorage().HashByRev(revision) }) {
		return hash, errStopped
	}
	return hash, err
}

// flushIfAlone commits the database if this member is the only voter. A restart then finds the
// latest write in the database, so a wrong applied index can't make etcd skip it.
func flushIfAlone(ctx context.Context, etcd *etcdserver.EtcdServer) error {
	if len(otherVoters(etcd)) > 0 {
		return nil
	}
	flushed := make(chan struct{})
	etcd.GoAttach(func() {
		etcd.KV().Commit()
		close(flushed)
	})
	select {
	case <-flushed:
		return nil
	case <-etcd.StopNotify():
		return errStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// peerServer is etcd's server as the other members see it.
type peerServer struct{ *etcdserver.EtcdServer }

// HashKVHandler answers compareWith. etcd's own handler would panic while this member is stopping,
// because the database closes before the peer port does.
func (s peerServer) HashKVHandler() http.Handler {
	answer := s.EtcdServer.HashKVHandler()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !whileOpen(s.EtcdServer, func() { answer.ServeHTTP(w, req) }) {
			http.Error(w, "this scheduler is stopping", http.StatusServiceUnavailable)
		}
	})
}
