// Two kv/server invariants that the simulations check on every storage read and write. A client
// would notice a violation only if another request hit the same key within a short window. These
// checks fail as soon as a server takes the unsafe step.
//
//	read-term    a command's write carries the term of the snapshot that the command read
//	fast-commit  a fast commit's timestamp is above the timestamps of all reads that missed it
//
// A command is a request that reads and then writes, such as a prewrite. A fast commit is an async
// commit or a one-phase commit; in both, the store chooses the commit timestamp.

package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

// requestInfo describes a request to serverInvariants, because the storage sees only the request
// header. It is sent as JSON in the header's resource group tag.
type requestInfo struct {
	ReadTS   uint64   // 0 unless the request is a read
	ReadKeys [][]byte // the keys of a point read
	Command  uint64   // identifies a command; 0 for other requests
	Prewrite bool
}

// commandsSent is used to number the commands.
var commandsSent atomic.Uint64

// describeRequests returns the client interceptor for serverInvariants. It adds a requestInfo to
// each request and then calls next.
func describeRequests(next client.Interceptor) client.Interceptor {
	return func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		var d requestInfo
		switch r := rpc.Request.(type) {
		case *kvrpcpb.BatchGetRequest:
			d = requestInfo{ReadTS: r.GetVersion(), ReadKeys: r.GetKeys()}
		case *kvrpcpb.ScanRequest:
			d = requestInfo{ReadTS: r.GetVersion()}
		case *kvrpcpb.PrewriteRequest:
			d = requestInfo{Command: commandsSent.Add(1), Prewrite: true}
		case *kvrpcpb.CommitRequest, *kvrpcpb.BatchRollbackRequest, *kvrpcpb.CheckTxnStatusRequest,
			*kvrpcpb.PessimisticLockRequest, *kvrpcpb.ResolveLockRequest, *kvrpcpb.RawCASRequest:
			d = requestInfo{Command: commandsSent.Add(1)}
		default:
			return next(ctx, rpc)
		}
		rpc.Request.GetContext().ResourceGroupTag, _ = json.Marshal(d) // can't fail on numbers and bytes
		return next(ctx, rpc)
	}
}

// infoOf returns a request's description, which is empty if the request has none.
func (v *serverInvariants) infoOf(rc *kvrpcpb.Context) (d requestInfo) {
	if tag := rc.GetResourceGroupTag(); len(tag) > 0 {
		assert.NoError(v.t, json.Unmarshal(tag, &d))
	}
	return d
}

// serverInvariants is the storageWatcher for all stores.
type serverInvariants struct {
	t *testing.T

	mu       sync.Mutex
	highest  map[uint64]uint64      // by region: the highest timestamp of any read that has taken its snapshot
	commands map[uint64]commandRead // each command's latest snapshot
	writing  []*fastCommit          // the writes in flight
}

// commandRead is the state of a region when a command took its snapshot.
type commandRead struct {
	term        uint64 // the term of the snapshot
	highestRead uint64 // the highest read timestamp in the region before the snapshot
}

// fastCommit is a key whose fast commit is being written.
type fastCommit struct {
	key            string
	term, commitTS uint64
	regionID       uint64
}

func newServerInvariants(t *testing.T) *serverInvariants {
	return &serverInvariants{t: t, highest: map[uint64]uint64{}, commands: map[uint64]commandRead{}}
}

// reads implements storageWatcher. For a command, it records the snapshot. For a read, it records
// the timestamp and checks that the read hasn't overtaken a fast commit it must see: the server
// must block the read until that commit's write completes.
func (v *serverInvariants) reads(rc *kvrpcpb.Context) func(engine.Snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	// Copy the state before the snapshot is taken.
	highestRead := v.highest[rc.GetRegionId()]
	writing := slices.Clone(v.writing)
	return func(snap engine.Snapshot) {
		term := snap.(interface{ Term() uint64 }).Term()
		v.mu.Lock()
		defer v.mu.Unlock()
		d := v.infoOf(rc)
		if d.Command > 0 {
			v.commands[d.Command] = commandRead{term, highestRead}
		}
		v.highest[rc.GetRegionId()] = max(v.highest[rc.GetRegionId()], d.ReadTS)
		for _, c := range writing {
			sameLeader := c.regionID == rc.GetRegionId() && c.term == term
			readsKey := slices.ContainsFunc(d.ReadKeys, func(k []byte) bool { return string(mvcc.NewKey(k)) == c.key })
			overtakes := sameLeader && readsKey && c.commitTS <= d.ReadTS
			assert.False(v.t, overtakes, "fast-commit: a read at %d doesn't wait for the commit at %d",
				d.ReadTS, c.commitTS)
		}
	}
}

// writes implements storageWatcher. Before the write, it checks read-term. After a successful
// write, it checks that each fast commit is above the reads that preceded the command's snapshot.
func (v *serverInvariants) writes(rc *kvrpcpb.Context, batch *engine.Batch) func(error) {
	d := v.infoOf(rc)
	v.mu.Lock()
	defer v.mu.Unlock()
	read, hasRead := v.commands[d.Command]
	if hasRead {
		assert.Equal(v.t, read.term, rc.GetTerm(), "read-term: the term of a write in region %d", rc.GetRegionId())
	}
	var commits []*fastCommit
	if d.Prewrite {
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

// fastCommits returns the keys that a prewrite's batch commits in one phase or locks for an async
// commit.
func (v *serverInvariants) fastCommits(rc *kvrpcpb.Context, batch *engine.Batch) (commits []*fastCommit) {
	// mvcc can read locks only from a snapshot, so write the batch to an empty engine.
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
