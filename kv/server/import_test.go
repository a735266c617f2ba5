// Tests of the import service (import.go) and the backup service (backup.go).

package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/backup"
	"tinykv/kv/node/standalone"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/brpb"
	"tinykv/proto/errorpb"
	importpb "tinykv/proto/import_sstpb"
	"tinykv/proto/kvrpcpb"
)

// bulkServer is a server that leads a single region covering all keys.
type bulkServer struct {
	*testServer
	imports importpb.ImportSSTClient
	rc      *kvrpcpb.Context
}

func newBulkServer(t *testing.T) bulkServer { return newBulkServerWith(t, Options{}) }

func newBulkServerWith(t *testing.T, options Options) bulkServer {
	options.ImportDir = t.TempDir()
	data, _ := newEngineStorage(t)
	r := region.Region{ID: 1, Epoch: region.Epoch{ConfVer: 1, Version: 1}, Peers: []region.Peer{{ID: 1, StoreID: 1}}}
	storage := standalone.New(data.Engine, standalone.Options{Peer: r.Peers[0], Region: r})
	srv := newTestServer(t, storage, options)
	return bulkServer{srv, importpb.NewImportSSTClient(srv.conn), storage.Contexts()[0]}
}

// meta describes a set of staged pairs for the region and epoch in b.rc. Every set has the same
// uuid, so a new set replaces the previous one.
func (b bulkServer) meta() *importpb.SSTMeta {
	return &importpb.SSTMeta{Uuid: []byte("id"), RegionId: b.rc.RegionId, RegionEpoch: b.rc.RegionEpoch}
}

// stage stages pairs with commit timestamp ts but doesn't import them. A nil value means a delete.
func (b bulkServer) stage(ts uint64, pairs map[string][]byte) []*importpb.SSTMeta {
	metas, err := b.tryStage(ts, pairs)
	require.NoError(b.t, err)
	return metas
}

// tryStage is like stage, but returns the server's error instead of failing the test.
func (b bulkServer) tryStage(ts uint64, pairs map[string][]byte) ([]*importpb.SSTMeta, error) {
	stream, err := b.imports.Write(b.ctx())
	require.NoError(b.t, err)
	require.NoError(b.t, stream.Send(&importpb.WriteRequest{Chunk: &importpb.WriteRequest_Meta{Meta: b.meta()}}))
	batch := &importpb.WriteBatch{CommitTs: ts}
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		p := &importpb.Pair{Key: []byte(key), Value: pairs[key]}
		if p.Value == nil {
			p.Op = importpb.Pair_Delete
		}
		batch.Pairs = append(batch.Pairs, p)
	}
	require.NoError(b.t, stream.Send(&importpb.WriteRequest{Chunk: &importpb.WriteRequest_Batch{Batch: batch}}))
	res, err := stream.CloseAndRecv()
	return res.GetMetas(), err
}

func (b bulkServer) ingest(rc *kvrpcpb.Context, metas ...*importpb.SSTMeta) *errorpb.Error {
	res, err := b.imports.MultiIngest(b.ctx(), &importpb.MultiIngestRequest{Context: rc, Ssts: metas})
	require.NoError(b.t, err)
	return res.Error
}

// load stages pairs and imports them.
func (b bulkServer) load(ts uint64, pairs map[string][]byte) {
	require.Nil(b.t, b.ingest(b.rc, b.stage(ts, pairs)...))
}

// pairsAt returns all pairs visible to a transaction at ts.
func (b bulkServer) pairsAt(ts uint64) map[string][]byte {
	res, err := b.kv.KvScan(b.ctx(), &kvrpcpb.ScanRequest{Context: b.rc, Version: ts, Limit: 1 << 20})
	require.NoError(b.t, err)
	pairs := map[string][]byte{}
	for _, p := range res.Pairs {
		pairs[string(p.Key)] = append([]byte{}, p.Value...)
	}
	return pairs
}

// receiveAll returns all responses from a stream. err is the error from the call that opened it.
func receiveAll[T any](t *testing.T, stream grpc.ServerStreamingClient[T], err error) (all []*T) {
	require.NoError(t, err)
	for {
		res, err := stream.Recv()
		if err == io.EOF {
			return all
		}
		require.NoError(t, err)
		all = append(all, res)
	}
}

// backUp runs a backup and returns its first response. An error with no detail is permanent: the
// server must send it more than brErrorLimit times. Any other response must be sent once.
func (b bulkServer) backUp(req *brpb.BackupRequest) *brpb.BackupResponse {
	stream, err := brpb.NewBackupClient(b.conn).Backup(b.ctx(), req)
	all := receiveAll(b.t, stream, err)
	require.NotEmpty(b.t, all)
	if e := all[0].Error; e != nil && e.Detail == nil {
		require.Greater(b.t, len(all), brErrorLimit, "BR would repeat the backup for ever")
	} else {
		require.Len(b.t, all, 1)
	}
	return all[0]
}

// download stages a file and rewrites its key prefix from "old" to "new".
func (b bulkServer) download(dir, name string) *importpb.DownloadResponse {
	res, err := b.imports.Download(b.ctx(), &importpb.DownloadRequest{
		Sst: b.meta(), Name: name, StorageBackend: local(dir), RequestType: importpb.DownloadRequestType_Keyspace,
		RewriteRule: &importpb.RewriteRule{OldKeyPrefix: []byte("old"), NewKeyPrefix: []byte("new")},
	})
	require.NoError(b.t, err)
	return res
}

func local(dir string) *brpb.StorageBackend {
	return &brpb.StorageBackend{Backend: &brpb.StorageBackend_Local{Local: &brpb.Local{Path: dir}}}
}

// importRandomPairs imports random pairs at timestamps 10, 20, ..., 80, in random order, and
// repeats some imports. During the import at ts, transaction ts+1 holds a lock that doesn't change
// any value. That transaction then commits or rolls back. The result holds the pairs by timestamp.
func (b bulkServer) importRandomPairs(rng *rand.Rand, keys []string) map[uint64]map[string][]byte {
	imports := map[uint64]map[string][]byte{}
	for _, n := range rng.Perm(8) {
		ts := uint64(10*n + 10)
		locked := []byte(keys[rng.IntN(len(keys))])
		_, err := b.kv.KvPrewrite(b.ctx(), &kvrpcpb.PrewriteRequest{
			Context:      b.rc,
			StartVersion: ts + 1,
			PrimaryLock:  locked,
			Mutations:    []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_Lock, Key: locked}},
		})
		require.NoError(b.t, err)

		imports[ts] = map[string][]byte{}
		for _, key := range keys[rng.IntN(len(keys)):] {
			// A delete, an empty value, a short one or a long one.
			values := [][]byte{nil, {}, fmt.Append(nil, ts), bytes.Repeat([]byte{byte(ts)}, 300)}
			imports[ts][key] = values[rng.IntN(len(values))]
		}
		for range 1 + rng.IntN(2) {
			b.load(ts, imports[ts])
		}

		commitTS := ts + 2
		if rng.Uint64N(2) == 0 {
			commitTS = 0 // the transaction rolls back
		}
		_, err = b.kv.KvResolveLock(b.ctx(), &kvrpcpb.ResolveLockRequest{
			Context:       b.rc,
			StartVersion:  ts + 1,
			CommitVersion: commitTS,
		})
		require.NoError(b.t, err)
	}
	return imports
}

// duplicates returns the pairs that DuplicateDetect finds, each as `key="value" at timestamp`.
func (b bulkServer) duplicates(minCommitTS uint64) (found []string) {
	stream, err := b.imports.DuplicateDetect(b.ctx(),
		&importpb.DuplicateDetectRequest{Context: b.rc, MinCommitTs: minCommitTS})
	for _, res := range receiveAll(b.t, stream, err) {
		for _, p := range res.Pairs {
			found = append(found, fmt.Sprintf("%s=%q at %d", p.Key, p.Value, p.CommitTs))
		}
	}
	return found
}

// After random imports interleaved with transactions that don't change any values, reads and
// DuplicateDetect must agree with a model that tracks only the imports.
func TestImportsAndDuplicatesFollowAModel(t *testing.T) {
	for seed := range uint64(20) {
		b := newBulkServer(t)
		rng := rand.New(rand.NewPCG(seed, 0))
		keys := []string{"a", "b", "c", "d"}
		imports := b.importRandomPairs(rng, keys)

		// Replay the imports on the model, oldest first, and compare the reads after each one.
		const minCommitTS = 40
		want := map[string][]byte{}
		puts := map[string][]string{} // the puts that count as duplicates, newest first
		for _, ts := range slices.Sorted(maps.Keys(imports)) {
			for key, value := range imports[ts] {
				if ts <= minCommitTS || value == nil {
					puts[key] = nil // duplicate detection stops here, so older puts don't count
				}
				if value == nil {
					delete(want, key)
					continue
				}
				want[key] = value
				put := fmt.Sprintf("%s=%q at %d", key, value, ts)
				puts[key] = slices.Insert(puts[key], 0, put)
			}
			require.Equal(t, want, b.pairsAt(ts+5), "seed %d, scan at %d", seed, ts+5)
			for _, key := range keys {
				got, err := b.kv.KvGet(b.ctx(), &kvrpcpb.GetRequest{Context: b.rc, Key: []byte(key), Version: ts + 5})
				require.NoError(t, err)
				require.Equal(t, string(want[key]), string(got.Value), "seed %d, get of %s at %d", seed, key, ts+5)
			}
		}
		if seed%2 == 0 { // garbage collection may run during a long import and must keep the duplicates
			res, err := b.kv.KvGC(b.ctx(), &kvrpcpb.GCRequest{Context: b.rc, SafePoint: 100})
			require.NoError(t, err)
			require.Nil(t, res.Error)
			require.Equal(t, want, b.pairsAt(105), "seed %d, after the collection", seed)
		}

		// A key has duplicates if more than one of its puts counts.
		var wantDuplicates []string
		for _, key := range keys {
			if len(puts[key]) > 1 {
				wantDuplicates = append(wantDuplicates, puts[key]...)
			}
		}
		require.Equal(t, wantDuplicates, b.duplicates(minCommitTS), "seed %d", seed)
	}
}

func TestImportLeavesTheReserveOfTheDisk(t *testing.T) {
	b := newBulkServerWith(t, Options{CheckSpace: func() error { return errors.New("the disk is nearly full") }})
	_, err := b.tryStage(10, map[string][]byte{"a": []byte("1")})
	assert.Equal(t, codes.ResourceExhausted, status.Code(err), "the code after which the tools try again")
	assert.ErrorContains(t, err, "nearly full")
}

func TestFullStoreIngestsNothing(t *testing.T) {
	b := newBulkServerWith(t, Options{CheckPut: func(uint64, int) error { return &region.DiskFullError{} }})
	staged := b.stage(10, map[string][]byte{"a": []byte("1")})
	assert.NotNil(t, b.ingest(b.rc, staged...).GetDiskFull())
	assert.Empty(t, b.pairsAt(10))
}

func TestStagedPairsAreImportedOnlyAtTheirEpoch(t *testing.T) {
	b := newBulkServer(t)
	pairs := map[string][]byte{"a": []byte("1")}
	other := &kvrpcpb.Context{
		RegionId:    1,
		Peer:        b.rc.Peer,
		RegionEpoch: regionpb.FromEpoch(region.Epoch{ConfVer: 1, Version: 2}),
	}
	assert.NotNil(t, b.ingest(other, b.stage(10, pairs)...).GetEpochNotMatch(), "staged for the current epoch")
	stale := bulkServer{testServer: b.testServer, imports: b.imports, rc: other} // stages for the other epoch
	assert.NotNil(t, b.ingest(other, stale.stage(10, pairs)...).GetEpochNotMatch(), "both have another epoch")
	assert.NotNil(t, b.ingest(b.rc, stale.stage(10, pairs)...).GetEpochNotMatch(), "staged for another epoch")

	// A failed MultiIngest discards its pairs, and pairs that are only staged are not visible.
	assert.Contains(t, b.ingest(b.rc, b.meta()).GetMessage(), "stage them again")
	b.stage(10, pairs)
	assert.Empty(t, b.pairsAt(20))
}

// The test backs up the keys with prefix "old" at timestamp 20 and restores them on a second server
// under prefix "new". The key "other" and the changes at 30 must not be in the backup.
func TestRestoreHasThePairsOfTheBackupUnderTheirNewPrefix(t *testing.T) {
	b := newBulkServer(t)
	dir := t.TempDir()
	old := map[string][]byte{"other": {1}}
	want := map[string][]byte{}
	sum := backup.Checksum{}
	for i := range 3000 { // more than one write
		key := fmt.Sprint(i)
		value := bytes.Repeat([]byte{byte(i)}, i%1000)
		old["old"+key], want["new"+key] = value, value
		sum.Add([]byte("old"+key), value)
	}
	b.load(10, old)
	b.load(30, map[string][]byte{"old1": nil, "old2": []byte("later")})
	res := b.backUp(&brpb.BackupRequest{
		StartKey:       []byte("old"),
		EndKey:         []byte("ole"), // the first key after the prefix "old"
		EndVersion:     20,
		StorageBackend: local(dir),
	})
	require.Len(t, res.Files, 1, res.Error)
	file := res.Files[0]
	assert.Equal(t, sum, backup.Checksum{XOR: file.Crc64Xor, Pairs: file.TotalKvs, Bytes: file.TotalBytes})

	restored := newBulkServer(t)
	require.Nil(t, restored.download(dir, file.Name).Error)
	require.Nil(t, restored.ingest(b.rc, b.meta()))
	assert.Equal(t, want, restored.pairsAt(20))
}

func TestBackupReportsALockAndLeavesNoFile(t *testing.T) {
	b := newBulkServer(t)
	dir := t.TempDir()
	_, err := b.kv.KvPrewrite(b.ctx(), &kvrpcpb.PrewriteRequest{
		Context:      b.rc,
		StartVersion: 10,
		PrimaryLock:  []byte("a"),
		Mutations:    []*kvrpcpb.Mutation{{Key: []byte("a"), Value: []byte("1")}},
	})
	require.NoError(t, err)
	res := b.backUp(&brpb.BackupRequest{EndVersion: 20, StorageBackend: local(dir)})
	assert.EqualValues(t, 10, res.GetError().GetKvError().GetLocked().GetLockVersion())
	files, _ := os.ReadDir(dir)
	assert.Empty(t, files)
}

func TestBackupRefusesWhatItWouldNotDo(t *testing.T) {
	b := newBulkServer(t)
	for want, req := range map[string]*brpb.BackupRequest{
		"raw":         {IsRawKv: true},
		"incremental": {StartVersion: 1, EndVersion: 2},
		"encrypted":   {CipherInfo: &brpb.CipherInfo{CipherKey: []byte("secret")}},
		"rate":        {RateLimit: 1},
		"absolute":    {StorageBackend: local("relative")},
	} {
		req.StorageBackend = cmp.Or(req.StorageBackend, local(t.TempDir()))
		assert.Contains(t, b.backUp(req).GetError().GetMsg(), want)
	}
}

func TestDownloadRefusesDamagedFilesAndNamesOutsideItsDirectory(t *testing.T) {
	b := newBulkServer(t)
	outside := t.TempDir()
	b.load(10, map[string][]byte{"old": []byte("1")})
	name := b.backUp(&brpb.BackupRequest{EndVersion: 20, StorageBackend: local(outside)}).Files[0].Name
	path := filepath.Join(outside, name)
	dir := filepath.Join(outside, "backup")
	data, err := os.ReadFile(path)
	require.NoError(t, err)

	// The valid file is outside dir, which contains only a link to that file and a truncated copy.
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.Symlink(path, filepath.Join(dir, "link")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "cut"), data[:len(data)-1], 0o600))
	for _, name := range []string{"../" + name, path, "link", "cut", "missing"} {
		assert.NotNil(t, b.download(dir, name).Error, name)
		assert.NotNil(t, b.ingest(b.rc, b.meta()), name)
	}
}
