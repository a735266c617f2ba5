// What this package assumes about etcd. If an update of etcd makes one of these tests fail, adapt
// the check that the test names: it would otherwise refuse healthy data or miss corruption.

package etcdcheck

import (
	"context"
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"
)

// testEtcd is a single etcd member without any ports.
type testEtcd struct {
	t      *testing.T
	ctx    context.Context
	dir    string
	server *etcdserver.EtcdServer
	client *clientv3.Client
	stop   func()
}

func startEtcd(t *testing.T) *testEtcd {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	c := embed.NewConfig()
	c.Dir = t.TempDir()
	c.ListenClientUrls, c.ListenPeerUrls = nil, nil
	c.TickMs, c.ElectionMs = 10, 50
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(c)
	require.NoError(t, err)
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-ctx.Done():
		t.Fatal("etcd has not started")
	}
	client := v3client.New(e.Server)
	t.Cleanup(func() { _ = client.Close() })
	return &testEtcd{t: t, ctx: ctx, dir: c.Dir, server: e.Server, client: client, stop: e.Server.Stop}
}

// write applies ops in one transaction and returns its revision.
func (e *testEtcd) write(ops ...clientv3.Op) int64 {
	res, err := e.client.Txn(e.ctx).Then(ops...).Commit()
	require.NoError(e.t, err)
	return res.Header.Revision
}

// writeHistory makes each kind of change, and returns the checksum after each according to etcd.
func (e *testEtcd) writeHistory() (sums []checksum) {
	for _, ops := range [][]clientv3.Op{
		{clientv3.OpPut("a", "1"), clientv3.OpPut("b/1", ""), clientv3.OpPut("b/2", "2")},
		{clientv3.OpPut("a", "3")},
		{clientv3.OpDelete("b/", clientv3.WithPrefix())},
		{clientv3.OpPut("b/1", "4"), clientv3.OpDelete("a")},
	} {
		revision := e.write(ops...)
		all, err := e.client.Get(e.ctx, "", clientv3.WithPrefix())
		require.NoError(e.t, err)
		sums = append(sums, checksum{revision, newPairHashes(all.Kvs).sum})
	}
	return sums
}

// VerifyDatabase relies on this.
func TestDatabaseHoldsEachChangeSinceTheLastCompaction(t *testing.T) {
	e := startEtcd(t)
	sums := e.writeHistory()
	_, err := e.client.Compact(e.ctx, sums[1].revision, clientv3.WithCompactPhysical())
	require.NoError(t, err)
	e.stop()
	for _, want := range sums[1:] {
		found, err := readHistory(datadir.ToBackendFileName(e.dir), want.revision)
		require.NoError(t, err)
		assert.Equal(t, want.sum, found.hashes.sum, "revision %d", want.revision)
		assert.Equal(t, sums[1].revision, found.compacted)
		assert.Equal(t, sums[len(sums)-1].revision, found.latest)
	}
}

// Checksummer relies on this.
func TestCommitPutsTheLatestRevisionInTheFile(t *testing.T) {
	e := startEtcd(t)
	revision := e.write(clientv3.OpPut("a", "1"))
	e.server.KV().Commit()
	killed := t.TempDir()
	require.NoError(t, os.CopyFS(killed, os.DirFS(datadir.ToSnapDir(e.dir))))
	found, err := readHistory(killed+"/db", revision)
	require.NoError(t, err)
	assert.Equal(t, revision, found.latest)
}

// checkTail relies on this.
func TestLogConsistsOfAlignedFramesAndThenZeros(t *testing.T) {
	path, frames := writtenLog(t)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, len(frames), firstUnwritten(content, len(frames)))
	require.Equal(t, recordFields, new(walpb.Record).ProtoReflect().Descriptor().Fields().Len())

	require.NotEmpty(t, frames)
	for len(frames) > 0 {
		length := int(binary.LittleEndian.Uint64(frames) & recordLengthMask)
		record := frames[lengthsBytes:][:length]
		for want := protowire.Number(1); len(record) > 0; want++ {
			field, _, size := protowire.ConsumeField(record)
			require.Equal(t, want, field)
			record = record[size:]
		}
		padding := -length & (lengthsBytes - 1)
		frames = frames[lengthsBytes+length+padding:]
	}
}

// PrepareLog relies on this.
func TestOnlyTheFirstMembersAreInTheBootstrapTerm(t *testing.T) {
	e := startEtcd(t)
	e.write(clientv3.OpPut("a", "1"))
	e.stop()
	log, err := wal.OpenForRead(zap.NewNop(), datadir.ToWALDir(e.dir), &walpb.Snapshot{})
	require.NoError(t, err)
	defer log.Close()
	_, _, entries, err := log.ReadAll()
	require.NoError(t, err)
	for _, entry := range entries {
		assert.Equal(t, entry.GetType() == raftpb.EntryConfChange, entry.GetTerm() == bootstrapTerm, entry)
	}

	term, err := appliedTerm(e.dir, zap.NewNop())
	require.NoError(t, err)
	assert.Equal(t, entries[len(entries)-1].GetTerm(), term)
}

// CompareHistory relies on this.
func TestPeerPortHashesTheWholeHistoryUpToARevision(t *testing.T) {
	e := startEtcd(t)
	first := e.write(clientv3.OpPut("a", "1"))
	last := e.write(clientv3.OpPut("a", "1")) // changes only etcd's bookkeeping
	port := httptest.NewServer(PeerServer{e.server}.HashKVHandler())
	defer port.Close()
	hashAt := func(revision int64) (hash uint32, at int64) {
		res, err := etcdserver.HashByRev(e.ctx, e.server.Cluster().ID(), new(http.Client), port.URL, revision)
		require.NoError(t, err)
		own, err := hashHistory(e.server, res.HashRevision)
		require.NoError(t, err)
		assert.Equal(t, own.Hash, res.Hash)
		return res.Hash, res.HashRevision
	}
	earlier, at := hashAt(first)
	assert.Equal(t, first, at)
	latest, at := hashAt(latestRevision)
	assert.Equal(t, last, at)
	assert.NotEqual(t, earlier, latest)
}
