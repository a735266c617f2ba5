// The import service. TiDB's tools use it to bulk-load pairs: Lightning, the IMPORT INTO and ADD
// INDEX statements, and the backup tool BR during a restore. A client first stages pairs on the
// store with Write or Download and then imports them with MultiIngest.
//
//	Write     pairs ──► a file without a name, on the leader ──┐
//	                                                           ├─► staged, by uuid ──► MultiIngest ──► txn.Import
//	Download  a file of a backup, checked and left in place ───┘                                  (1 MiB at a time)
//
// TiKV stages a file on each replica and links it into the engine. We write the pairs through the
// Raft log in many batches, so only the leader needs them, but an import is not atomic. A partial
// import is safe because it can be retried: after any error, clients stage all the pairs again with
// the same timestamps.

package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/backup"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/brpb"
	"tinykv/proto/errorpb"
	importpb "tinykv/proto/import_sstpb"
	"tinykv/proto/kvrpcpb"
)

const (
	// importBytes and importKeys limit the size of each import write and each DuplicateDetect
	// response.
	importBytes, importKeys = 1 << 20, 8192
	// stagedLifeTime is how long staged pairs wait for MultiIngest. After that they are dropped,
	// because their client may have died.
	stagedLifeTime = 15 * time.Minute
	// maxStagedFiles limits the number of files that Write keeps open.
	maxStagedFiles = 256
)

// importer serves import_sstpb.ImportSST.
type importer struct {
	importpb.UnimplementedImportSSTServer
	server *Server
	files  chan struct{} // one element per file opened by Write
	staged sync.Map      // uuid -> *staged
}

// registerBulk adds the import and backup services to g.
func (s *Server) registerBulk(g grpc.ServiceRegistrar) {
	importpb.RegisterImportSSTServer(g, &importer{server: s, files: make(chan struct{}, maxStagedFiles)})
	brpb.RegisterBackupServer(g, backupService{server: s})
}

// staged holds pairs waiting for MultiIngest.
type staged struct {
	meta     *importpb.SSTMeta
	versions iter.Seq2[txn.Version, error]
	release  func() // closes the temporary file, if there is one
}

// stage keeps pairs for one MultiIngest, or until they expire.
func (im *importer) stage(st *staged) {
	id := string(st.meta.GetUuid())
	if old, ok := im.staged.Swap(id, st); ok {
		old.(*staged).release()
	}
	time.AfterFunc(stagedLifeTime, func() {
		if im.staged.CompareAndDelete(id, st) {
			st.release()
		}
	})
}

// Write stages the pairs from a stream if this store leads their region. The stream begins with a
// meta message giving the pairs' region and uuid, and Write returns that meta. If this store
// doesn't lead the region, Write discards the pairs and returns no meta.
func (im *importer) Write(
	stream grpc.ClientStreamingServer[importpb.WriteRequest, importpb.WriteResponse],
) (err error) {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	meta := first.GetMeta()
	if meta == nil {
		return status.Error(codes.InvalidArgument, "the first message of a Write must include meta")
	}
	isTarget := func(rc *kvrpcpb.Context) bool { return rc.GetRegionId() == meta.GetRegionId() }
	if !slices.ContainsFunc(im.server.ledRegions(), isTarget) {
		if _, err := receivePairs(stream, io.Discard, nil); err != nil {
			return err
		}
		return stream.SendAndClose(&importpb.WriteResponse{})
	}
	file, release, err := im.createFile()
	if err != nil {
		return err
	}
	written, err := receivePairs(stream, file, im.server.checkSpace)
	if err != nil {
		release()
		return err
	}
	versions := readVersions(io.NewSectionReader(file, 0, int64(written.Size)))
	im.stage(&staged{meta: meta, versions: versions, release: release})
	return stream.SendAndClose(&importpb.WriteResponse{Metas: []*importpb.SSTMeta{meta}})
}

// createFile returns an open temporary file. It unlinks the file immediately, so that a crash
// leaves nothing behind. release closes the file and frees its slot in im.files.
func (im *importer) createFile() (_ *os.File, release func(), _ error) {
	select {
	case im.files <- struct{}{}:
	default:
		return nil, nil, status.Errorf(codes.ResourceExhausted,
			"%d imports are waiting for MultiIngest: try again", maxStagedFiles)
	}
	file, err := os.CreateTemp(im.server.importDir, "import-")
	release = func() {
		_ = file.Close()
		<-im.files
	}
	if err == nil {
		err = os.Remove(file.Name())
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return file, release, nil
}

// receivePairs writes the rest of a stream to a data file, as long as checkSpace allows it.
// checkSpace may be nil.
func receivePairs(
	stream grpc.ClientStreamingServer[importpb.WriteRequest, importpb.WriteResponse],
	file io.Writer,
	checkSpace func() error,
) (backup.Summary, error) {
	w := backup.NewWriter(file)
	var last []byte // the previous key
	for {
		req, err := stream.Recv()
		if err == io.EOF {
			return w.Finish()
		}
		if err != nil {
			return backup.Summary{}, err
		}
		if checkSpace != nil {
			if err := checkSpace(); err != nil {
				return backup.Summary{}, status.Error(codes.ResourceExhausted, err.Error())
			}
		}
		for _, p := range req.GetBatch().GetPairs() {
			if bytes.Compare(p.GetKey(), last) <= 0 {
				return backup.Summary{}, status.Errorf(codes.InvalidArgument,
					"key %.60q is empty or not greater than the previous one", p.GetKey())
			}
			last = p.GetKey()
			err := w.Add(backup.Pair{
				Key:      last,
				Value:    p.GetValue(),
				CommitTS: req.GetBatch().GetCommitTs(),
				Deleted:  p.GetOp() == importpb.Pair_Delete,
			})
			if err != nil {
				return backup.Summary{}, err
			}
		}
	}
}

// readVersions returns the versions in a data file. An error ends the sequence.
func readVersions(file io.Reader) iter.Seq2[txn.Version, error] {
	return func(yield func(txn.Version, error) bool) {
		r := backup.NewReader(file)
		for {
			p, err := r.Next()
			if err == io.EOF {
				return
			}
			v := txn.Version{Key: p.Key, Value: p.Value, CommitTS: p.CommitTS, Deleted: p.Deleted}
			if !yield(v, err) || err != nil {
				return
			}
		}
	}
}

// Download stages part of a backup file and returns the first and last keys of that part. It reads
// the whole file, so that corruption is detected before MultiIngest imports anything.
func (im *importer) Download(ctx context.Context, req *importpb.DownloadRequest) (*importpb.DownloadResponse, error) {
	var first, last txn.Version
	for v, err := range restoredVersions(req) {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return &importpb.DownloadResponse{
				Error: &importpb.Error{Message: fmt.Sprintf("restore %q: %v", req.GetName(), err)},
			}, nil
		}
		last = v
		if first.Key == nil {
			first = v
		}
	}
	if first.Key == nil {
		return &importpb.DownloadResponse{IsEmpty: true}, nil
	}
	im.stage(&staged{meta: req.GetSst(), versions: restoredVersions(req), release: func() {}})
	keys := &importpb.Range{
		Start: mvcc.NewKey(first.Key).At(first.CommitTS),
		End:   mvcc.NewKey(last.Key).At(last.CommitTS),
	}
	return &importpb.DownloadResponse{Range: keys}, nil
}

// restoredVersions returns the versions that a download asks for. The request's rewrite rule
// replaces each key's prefix and may replace the commit timestamp. An error ends the sequence.
func restoredVersions(req *importpb.DownloadRequest) iter.Seq2[txn.Version, error] {
	return func(yield func(txn.Version, error) bool) {
		file, err := openBackupFile(req)
		if err != nil {
			yield(txn.Version{}, err)
			return
		}
		defer file.Close()
		rule := req.GetRewriteRule()
		wanted := region.Range{Start: req.GetSst().GetRange().GetStart(), End: req.GetSst().GetRange().GetEnd()}
		for v, err := range readVersions(file) {
			rest, matches := bytes.CutPrefix(v.Key, rule.GetOldKeyPrefix())
			v.Key = slices.Concat(rule.GetNewKeyPrefix(), rest)
			if ts := rule.GetNewTimestamp(); ts != 0 {
				v.CommitTS = ts
			}
			isWanted := matches && wanted.Contains(v.Key)
			if err == nil && !isWanted { // never skip an error; its v is meaningless
				continue
			}
			if !yield(v, err) {
				return
			}
		}
	}
}

// openBackupFile opens the file for a download. It rejects a name or symbolic link that points
// outside the backup directory.
func openBackupFile(req *importpb.DownloadRequest) (*os.File, error) {
	if req.GetRequestType() != importpb.DownloadRequestType_Keyspace {
		return nil, errors.New("requests of type Legacy are not supported: use BR 7 or later")
	}
	dir, err := backupDir(req.GetStorageBackend())
	if err != nil {
		return nil, err
	}
	return os.OpenInRoot(dir, req.GetName())
}

// SetDownloadSpeedLimit rejects any limit.
func (im *importer) SetDownloadSpeedLimit(
	_ context.Context, req *importpb.SetDownloadSpeedLimitRequest,
) (*importpb.SetDownloadSpeedLimitResponse, error) {
	if req.GetSpeedLimit() != 0 {
		return nil, status.Error(codes.Unimplemented, errRateLimit.Error())
	}
	return &importpb.SetDownloadSpeedLimitResponse{}, nil
}

// MultiIngest imports staged pairs and then discards them.
func (im *importer) MultiIngest(
	ctx context.Context, req *importpb.MultiIngestRequest,
) (*importpb.IngestResponse, error) {
	var err error
	for _, meta := range req.GetSsts() {
		value, found := im.staged.LoadAndDelete(string(meta.GetUuid()))
		switch {
		case err != nil: // keep looping only to release the remaining pairs
		case !found:
			err = fmt.Errorf("no pairs are staged as %x on this store: stage them again", meta.GetUuid())
		default:
			err = im.ingest(ctx, req.GetContext(), value.(*staged))
		}
		if found {
			value.(*staged).release()
		}
	}
	if err == nil {
		return &importpb.IngestResponse{}, nil
	}
	if e := regionError(err, req); e != nil {
		return &importpb.IngestResponse{Error: e}, nil
	}
	return &importpb.IngestResponse{Error: &errorpb.Error{Message: err.Error()}}, nil
}

// Ingest is MultiIngest for one set of pairs.
func (im *importer) Ingest(ctx context.Context, req *importpb.IngestRequest) (*importpb.IngestResponse, error) {
	return im.MultiIngest(ctx, &importpb.MultiIngestRequest{
		Context: req.GetContext(),
		Ssts:    []*importpb.SSTMeta{req.GetSst()},
	})
}

// ingest writes one set of staged pairs in batches. The pairs must have been staged for rc's region
// and epoch.
func (im *importer) ingest(ctx context.Context, rc *kvrpcpb.Context, st *staged) error {
	epoch := regionpb.ToEpoch(st.meta.GetRegionEpoch())
	if st.meta.GetRegionId() != rc.GetRegionId() || epoch != regionpb.ToEpoch(rc.GetRegionEpoch()) {
		return fmt.Errorf("the pairs were staged for region %d at epoch %v: %w",
			st.meta.GetRegionId(), epoch, &region.EpochNotMatchError{})
	}
	batches := versionBatches{
		flush: func(versions []txn.Version) error { return im.server.importVersions(ctx, rc, versions) },
	}
	for v, err := range st.versions {
		if err != nil {
			return err
		}
		if err := batches.add(v); err != nil {
			return err
		}
	}
	return batches.finish()
}

// importVersions writes versions in one batch. It rejects commit timestamps in the future, because
// no transaction could write these keys until the scheduler's timestamps caught up.
func (s *Server) importVersions(ctx context.Context, rc *kvrpcpb.Context, versions []txn.Version) error {
	if s.rawOnly {
		return errRawOnly
	}
	keys := make([][]byte, len(versions))
	var newest uint64
	size := 0
	for i, v := range versions {
		keys[i] = v.Key
		newest = max(newest, v.CommitTS)
		size += len(v.Key) + len(v.Value)
	}
	if s.checkPut != nil {
		if err := s.checkPut(rc.GetRegionId(), size); err != nil {
			return err
		}
	}
	if err := s.checkAllocated(ctx, newest); err != nil {
		return err
	}
	const cfName = "" // any valid name works: txn.Import chooses its own column families
	return s.readModifyWrite(ctx, rc, cfName, keys, func(snap engine.Snapshot, _ engine.CF) (*engine.Batch, error) {
		return txn.Import(snap, versions)
	})
}

// DuplicateDetect sends the result of txn.FindDuplicates for a range within one region.
func (im *importer) DuplicateDetect(
	req *importpb.DuplicateDetectRequest, stream grpc.ServerStreamingServer[importpb.DuplicateDetectResponse],
) error {
	batches := versionBatches{flush: func(versions []txn.Version) error {
		res := &importpb.DuplicateDetectResponse{}
		for _, v := range versions {
			if req.GetKeyOnly() {
				v.Value = nil
			}
			res.Pairs = append(res.Pairs, &importpb.KvPair{Key: v.Key, Value: v.Value, CommitTs: v.CommitTS})
		}
		return stream.Send(res)
	}}
	err := im.server.readSnapshot(stream.Context(), req.GetContext(), func(snap engine.Snapshot) error {
		return txn.FindDuplicates(snap, req.GetStartKey(), req.GetEndKey(), req.GetMinCommitTs(), batches.add)
	})
	if err == nil {
		return batches.finish()
	}
	if e := regionError(err, req); e != nil {
		return stream.Send(&importpb.DuplicateDetectResponse{RegionError: e})
	}
	return stream.Send(&importpb.DuplicateDetectResponse{KeyError: &importpb.Error{Message: err.Error()}})
}

// versionBatches collects versions and calls flush with batches of at most importBytes bytes and
// importKeys versions. A version larger than importBytes gets its own batch.
type versionBatches struct {
	flush    func([]txn.Version) error
	versions []txn.Version
	bytes    int
}

func (b *versionBatches) add(v txn.Version) error {
	size := len(v.Key) + len(v.Value)
	if b.bytes+size > importBytes || len(b.versions) == importKeys {
		if err := b.finish(); err != nil {
			return err
		}
	}
	b.versions = append(b.versions, v)
	b.bytes += size
	return nil
}

// finish flushes the collected versions, if there are any. add may be called again afterwards.
func (b *versionBatches) finish() error {
	versions := b.versions
	b.versions = nil
	b.bytes = 0
	if len(versions) == 0 {
		return nil
	}
	return b.flush(versions)
}
