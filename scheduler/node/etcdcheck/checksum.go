// A checksum of the pairs in etcd.
//
// etcd's database has no checksums, so a flipped bit could move the safe point or make the
// scheduler repeat its ids. Each member therefore follows the changes to its pairs, and keeps their
// revision and their checksum in the file member/CHECKSUM. The third number is the XOR of the two,
// so that corruption in this file isn't blamed on the database:
//
//	0000000000000a31 5be1c0de77f2a904 5be1c0de77f2a335
//
// The member compares the pairs at that revision with the checksum before etcd starts
// (database.go), and again before it leads. The file is never synced. It may be out of date, but
// what it says about its revision stays true.

package etcdcheck

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/pkg/v3/wait"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/datadir"
)

const (
	checksumName   = "CHECKSUM"
	checksumFormat = "%016x %016x %016x\n" // has a fixed width, so that each record covers the previous one
	// followRetryInterval is the pause after etcd has ended the watch or refused a read.
	followRetryInterval = 100 * time.Millisecond

	differsFromChecksum = "it differs from its checksum"
)

// checksum describes the pairs at a revision. The zero value describes nothing.
type checksum struct {
	revision int64
	sum      uint64
}

func checksumPath(dir string) string { return filepath.Join(datadir.ToMemberDir(dir), checksumName) }

// loadChecksum returns the checksum in the file, or the zero checksum if it has no valid one.
func loadChecksum(dir string) (c checksum, _ error) {
	record, err := os.ReadFile(checksumPath(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	var both uint64
	_, err = fmt.Sscanf(string(record), checksumFormat, &c.revision, &c.sum, &both)
	if err != nil || both != uint64(c.revision)^c.sum {
		return checksum{}, nil
	}
	return c, nil
}

// store overwrites the file in place, so that it is never empty and needs no new disk space.
func (c checksum) store(dir string) error {
	file, err := os.OpenFile(checksumPath(dir), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, checksumFormat, c.revision, c.sum, uint64(c.revision)^c.sum)
	return errors.Join(err, file.Close())
}

// pairHashes holds the hashes of a set of pairs and their sum, which a change updates in constant
// time.
type pairHashes struct {
	sum   uint64
	byKey map[string]uint64
}

func newPairHashes(pairs []*mvccpb.KeyValue) *pairHashes {
	h := &pairHashes{byKey: map[string]uint64{}}
	for _, pair := range pairs {
		h.apply(pair, false)
	}
	return h
}

// apply records that a pair has been written or deleted.
func (h *pairHashes) apply(pair *mvccpb.KeyValue, deleted bool) {
	key := string(pair.Key)
	h.sum -= h.byKey[key]
	delete(h.byKey, key)
	if !deleted {
		hash := fnv.New64a()
		fmt.Fprintf(hash, "%d %s%s", len(key), key, pair.Value)
		h.byKey[key] = hash.Sum64()
		h.sum += hash.Sum64()
	}
}

// Checksummer maintains the checksum while etcd is running.
type Checksummer struct {
	etcd   *etcdserver.EtcdServer
	client *clientv3.Client
	log    *slog.Logger

	latest   atomic.Pointer[checksum] // nil before the first record
	recorded wait.WaitTime            // triggered with the revision of each record
}

// StartChecksummer returns a Checksummer that runs until etcd stops or client is closed.
func StartChecksummer(etcd *etcdserver.EtcdServer, client *clientv3.Client, log *slog.Logger) *Checksummer {
	c := &Checksummer{etcd: etcd, client: client, log: log, recorded: wait.NewTimeList()}
	ctx, cancel := context.WithCancel(client.Ctx())
	go func() {
		<-etcd.StoppingNotify()
		cancel()
	}()
	etcd.GoAttach(func() { // etcd keeps its database open until this function returns
		for {
			err := c.follow(ctx)
			select {
			case <-ctx.Done():
				return
			case <-time.After(followRetryInterval):
			}
			// A snapshot from etcd's leader can skip revisions that have been compacted.
			if !errors.Is(err, rpctypes.ErrCompacted) {
				log.Warn("cannot follow the changes to etcd's database", "err", err)
			}
		}
	})
	return c
}

// read returns this member's pairs at a revision, where 0 means the latest.
func (c *Checksummer) read(ctx context.Context, revision int64) (*clientv3.GetResponse, error) {
	return c.client.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(revision), clientv3.WithSerializable())
}

// follow records the checksum of the current pairs, and then again after they change.
func (c *Checksummer) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	current, err := c.read(ctx, 0)
	if err != nil {
		return err
	}
	hashes := newPairHashes(current.Kvs)
	revision := current.Header.Revision
	c.record(checksum{revision, hashes.sum})
	for res := range c.client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
		if err := res.Err(); err != nil {
			return err
		}
		for _, event := range res.Events { // a response holds whole revisions
			hashes.apply(event.Kv, event.Type == clientv3.EventTypeDelete)
			revision = event.Kv.ModRevision
		}
		if revision >= c.etcd.KV().Rev() { // otherwise more changes follow, and they share one record
			c.record(checksum{revision, hashes.sum})
		}
	}
	return errors.New("the watch has ended")
}

func (c *Checksummer) record(latest checksum) {
	c.etcd.KV().Commit() // the database must never be behind the file
	if err := latest.store(c.etcd.Cfg.DataDir); err != nil {
		c.log.Warn("cannot update the checksum of etcd's database", "err", err)
	}
	c.latest.Store(&latest)
	c.recorded.Trigger(uint64(latest.revision))
}

// Await returns once the database file has a revision, and the checksum covers it. A restart then
// finds that write in the database, so even a wrong applied index can't make etcd skip it.
func (c *Checksummer) Await(ctx context.Context, revision int64) error {
	select {
	case <-c.recorded.Wait(uint64(revision)):
		return nil
	case <-c.etcd.StoppingNotify():
		return errStopping
	case <-ctx.Done():
		return fmt.Errorf("wait for etcd to write its database: %w", context.Cause(ctx))
	}
}

// Verify returns an error if the running database no longer agrees with the latest checksum. Its
// pages may have been read from the disk again since etcd started.
func (c *Checksummer) Verify(ctx context.Context) error {
	want := c.latest.Load()
	if want == nil {
		return nil
	}
	found, err := c.read(ctx, want.revision)
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return nil
	case err == nil && newPairHashes(found.Kvs).sum != want.sum:
		return &CorruptError{"database", c.etcd.Cfg.DataDir, differsFromChecksum}
	}
	return err
}
