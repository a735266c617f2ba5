// Two invariants of kv/server, which the simulations check at every read and write of a storage. A
// client would notice a violation only if another request hit the same key in a short window. These
// checks fail as soon as a server takes the unsafe step.
//
//	read-term    a command's write carries the term of the snapshot that the command has read
//	fast-commit  a fast commit's timestamp is above the timestamps of all reads that have missed it
//
// A command is a request that reads and then writes, such as a prewrite. A fast commit is an async
// commit or a one-phase commit: the store chooses the commit timestamp.

package node

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

// A storage doesn't see requests, so the clients describe them in these keys of gRPC's metadata.
const (
	readTSKey   = "read-ts"
	readKeysKey = "read-keys-bin"
	commandKey  = "command"
)

// describeRequests is the clients' interceptor for serverInvariants. It adds the timestamp and the
// keys of a read, or the kind of a command, to the metadata of the request.
func describeRequests(
	ctx context.Context,
	method string,
	req, res any,
	conn *grpc.ClientConn,
	send grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	read := func(ts uint64, keys ...[]byte) {
		ctx = metadata.AppendToOutgoingContext(ctx, readTSKey, strconv.FormatUint(ts, 10))
		for _, key := range keys {
			ctx = metadata.AppendToOutgoingContext(ctx, readKeysKey, string(mvcc.NewKey(key)))
		}
	}
	switch r := req.(type) {
	case *kvrpcpb.GetRequest:
		read(r.GetVersion(), r.GetKey())
	case *kvrpcpb.BatchGetRequest:
		read(r.GetVersion(), r.GetKeys()...)
	case *kvrpcpb.ScanRequest:
		read(r.GetVersion())
	case *kvrpcpb.PrewriteRequest:
		ctx = metadata.AppendToOutgoingContext(ctx, commandKey, "prewrite")
	case *kvrpcpb.CommitRequest, *kvrpcpb.BatchRollbackRequest, *kvrpcpb.CheckTxnStatusRequest,
		*kvrpcpb.PessimisticLockRequest, *kvrpcpb.ResolveLockRequest, *kvrpcpb.RawCASRequest:
		ctx = metadata.AppendToOutgoingContext(ctx, commandKey, "other")
	}
	return send(ctx, method, req, res, conn, opts...)
}

// serverInvariants is the storageWatcher of all stores.
type serverInvariants struct {
	t *testing.T

	mu       sync.Mutex
	highest  map[uint64]uint64               // by region: the highest timestamp of a read that has its snapshot
	commands map[context.Context]commandRead // the last snapshot of each command
	writing  []*fastCommit                   // the writes that have begun and not ended
}

// commandRead is the state of a region at the time when a command took its snapshot.
type commandRead struct {
	term        uint64 // the term of the snapshot
	highestRead uint64 // the highest timestamp of a read in the region before the snapshot
}

// fastCommit is a key whose fast commit is being written.
type fastCommit struct {
	key            string
	term, commitTS uint64
	regionID       uint64
}

func newServerInvariants(t *testing.T) *serverInvariants {
	return &serverInvariants{t: t, highest: map[uint64]uint64{}, commands: map[context.Context]commandRead{}}
}

// reads implements storageWatcher. For a command it records the snapshot. For a read it records the
// timestamp, and checks that the read has not overtaken a fast commit that it must see: the server
// must make the read wait until the write of that commit has ended.
func (v *serverInvariants) reads(ctx context.Context, rc *kvrpcpb.Context) func(engine.Snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	// Copy the state before the snapshot is taken.
	highestRead := v.highest[rc.GetRegionId()]
	writing := slices.Clone(v.writing)
	return func(snap engine.Snapshot) {
		term := snap.(interface{ Term() uint64 }).Term()
		v.mu.Lock()
		defer v.mu.Unlock()
		if len(metadata.ValueFromIncomingContext(ctx, commandKey)) > 0 {
			v.commands[ctx] = commandRead{term, highestRead}
		}
		for _, text := range metadata.ValueFromIncomingContext(ctx, readTSKey) {
			ts, _ := strconv.ParseUint(text, 10, 64)
			v.highest[rc.GetRegionId()] = max(v.highest[rc.GetRegionId()], ts)
			for _, c := range writing {
				sameLeader := c.regionID == rc.GetRegionId() && c.term == term
				readsKey := slices.Contains(metadata.ValueFromIncomingContext(ctx, readKeysKey), c.key)
				overtakes := sameLeader && readsKey && c.commitTS <= ts
				assert.False(v.t, overtakes, "fast-commit: a read at %d doesn't wait for the commit at %d",
					ts, c.commitTS)
			}
		}
	}
}

// writes implements storageWatcher. Before the write it checks read-term. After a successful write
// it checks that each fast commit is above the reads that came before the command's snapshot.
func (v *serverInvariants) writes(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) func(error) {
	command := metadata.ValueFromIncomingContext(ctx, commandKey)
	v.mu.Lock()
	defer v.mu.Unlock()
	read, hasRead := v.commands[ctx]
	if hasRead {
		assert.Equal(v.t, read.term, rc.GetTerm(), "read-term: the term of a write in region %d", rc.GetRegionId())
	}
	var commits []*fastCommit
	if slices.Contains(command, "prewrite") {
		commits = v.fastCommits(rc, batch)
	}
	v.writing = append(v.writing, commits...)
	return func(err error) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.writing = slices.DeleteFunc(v.writing, func(c *fastCommit) bool { return slices.Contains(commits, c) })
		for _, c := range commits {
			tooLow := c.commitTS <= read.highestRead
			assert.False(v.t, err == nil && tooLow,
				"fast-commit: region %d commits at %d after a read at %d", c.regionID, c.commitTS, read.highestRead)
		}
	}
}

// fastCommits returns the keys that the batch of a prewrite commits in one phase, or locks for an
// async commit.
func (v *serverInvariants) fastCommits(rc *kvrpcpb.Context, batch *engine.Batch) (commits []*fastCommit) {
	// mvcc reads locks only from a snapshot, so write the batch to an empty engine.
	disk := mem.NewDisk(rand.New(rand.NewPCG(1, 1)), mem.Options{})
	written, err := mem.Open(disk)
	assert.NoError(v.t, err)
	defer written.Close()
	assert.NoError(v.t, written.Write(batch, engine.Buffered))
	snap, err := written.Snapshot()
	assert.NoError(v.t, err)
	defer snap.Close()

	for op := range batch.Ops() {
		c := &fastCommit{key: string(op.Key), term: rc.GetTerm(), regionID: rc.GetRegionId()}
		switch {
		case op.Kind != engine.OpPut: // a delete commits nothing
		case op.CF == engine.Write:
			end := len(op.Key) - 8 // the key ends with the inverted commit timestamp
			c.key = string(op.Key[:end])
			c.commitTS = ^binary.BigEndian.Uint64(op.Key[end:])
		case op.CF == engine.Lock:
			if lock, _ := mvcc.NewReader(snap).Lock(op.Key); lock != nil && lock.AsyncCommit {
				c.commitTS = lock.MinCommitTS
			}
		}
		if c.commitTS != 0 {
			commits = append(commits, c)
		}
	}
	return commits
}
