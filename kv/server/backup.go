// The backup service for BR, TiDB's backup and restore tool. It writes data files in the format
// defined by package backup. import.go reads them during a restore.

package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"google.golang.org/grpc"

	"tinykv/internal/sys/atomicfile"
	"tinykv/kv/backup"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/brpb"
	"tinykv/proto/kvrpcpb"
)

// brErrorLimit is how many errors BR tolerates from one store in one round of requests (RunLoop in
// BR's own backup package).
const brErrorLimit = 10

var errRateLimit = errors.New("rate limits are not supported: omit --ratelimit")

// backupService serves brpb.Backup.
type backupService struct {
	brpb.UnimplementedBackupServer
	server *Server
}

// ledRegions returns a context for each region that the storage leads.
func (s *Server) ledRegions() []*kvrpcpb.Context {
	if leader, ok := s.store.(Leader); ok {
		return leader.Contexts()
	}
	return nil
}

// Backup saves the requested keys in each region that this store leads and reports each range.
func (b backupService) Backup(req *brpb.BackupRequest, stream grpc.ServerStreamingServer[brpb.BackupResponse]) error {
	dir, err := backupDir(req.GetStorageBackend())
	if err == nil {
		err = checkBackup(req)
	}
	if err != nil {
		return b.fail(stream, &brpb.Error{Msg: err.Error()})
	}
	wanted := req.GetSubRanges()
	if len(wanted) == 0 {
		wanted = []*kvrpcpb.KeyRange{{StartKey: req.GetStartKey(), EndKey: req.GetEndKey()}}
	}
	for _, rc := range b.server.ledRegions() {
		r, err := b.server.store.(Leader).Region(stream.Context(), rc)
		if err != nil {
			continue // BR requests the missing ranges again
		}
		rc.ResolvedLocks = req.GetContext().GetResolvedLocks()
		rc.CommittedLocks = req.GetContext().GetCommittedLocks()
		for _, w := range wanted {
			encoded := region.Range{Start: mvcc.NewBound(w.GetStartKey()), End: mvcc.NewBound(w.GetEndKey())}
			keys := r.Range.Intersect(encoded)
			if keys.IsEmpty() {
				continue
			}
			res := b.save(stream.Context(), rc, keys, req.GetEndVersion(), dir)
			if res.Error != nil && res.Error.Detail == nil { // neither a region error nor a lock
				return b.fail(stream, res.Error)
			}
			if err := stream.Send(res); err != nil {
				return err
			}
		}
	}
	return nil
}

// fail ends a backup with a permanent error. BR retries a backup forever unless a store reports
// more than brErrorLimit errors in one round, so fail sends the error brErrorLimit+1 times. It also
// logs the error, because BR doesn't show the message.
func (b backupService) fail(stream grpc.ServerStreamingServer[brpb.BackupResponse], e *brpb.Error) error {
	b.server.log.Warn("a BR backup failed", "err", e.GetMsg())
	for range brErrorLimit + 1 {
		if err := stream.Send(&brpb.BackupResponse{Error: e}); err != nil {
			return err
		}
	}
	return nil
}

// backupDir returns the backup's directory.
func backupDir(backend *brpb.StorageBackend) (string, error) {
	dir := backend.GetLocal().GetPath()
	if !filepath.IsAbs(dir) {
		return "", errors.New("only a directory shared by BR and all stores is supported: use --storage " +
			"local:///an/absolute/path")
	}
	return dir, nil
}

// checkBackup returns an error if the request asks for a feature this store doesn't support.
func checkBackup(req *brpb.BackupRequest) error {
	switch {
	case req.GetIsRawKv():
		return errors.New("BR backups of raw pairs are not supported: use tinykv backup")
	case req.GetStartVersion() != 0 && req.GetStartVersion() != req.GetEndVersion():
		return errors.New("incremental backups are not supported: omit --lastbackupts")
	case len(req.GetCipherInfo().GetCipherKey()) > 0:
		return errors.New("encrypted backups are not supported: omit --crypter.method")
	case req.GetRateLimit() != 0:
		return errRateLimit
	}
	return nil
}

// save reads a range at timestamp ts and writes its pairs to a file in dir. The keys argument is
// that range, with encoded bounds (mvcc.NewBound).
func (b backupService) save(
	ctx context.Context, rc *kvrpcpb.Context, keys region.Range, ts uint64, dir string,
) *brpb.BackupResponse {
	res := &brpb.BackupResponse{}
	read := readOptions(rc, ts)
	wholeRegion := fastcommit.Span{}
	err := b.server.query(ctx, rc, txn.Reading(ts), wholeRegion, func(snap engine.Snapshot) (err error) {
		if res.StartKey, err = userBound(keys.Start); err != nil {
			return err
		}
		if res.EndKey, err = userBound(keys.End); err != nil {
			return err
		}
		// The name depends on the region, the range and the timestamp, so two files with the same
		// name contain the same pairs, and a retried request may overwrite the file. BR looks for
		// "write" in the name.
		rangeHash := sha256.Sum256(fmt.Appendf(nil, "%x-%x", keys.Start, keys.End))
		name := fmt.Sprintf("%d_%.12x_%d_write.data", rc.GetRegionId(), rangeHash, ts)
		sum, err := writeDataFile(filepath.Join(dir, name), func(w *backup.Writer) error {
			return export(snap, res.StartKey, res.EndKey, read, w)
		})
		if err == nil && sum.Pairs > 0 {
			res.Files = []*brpb.File{{
				Name:       name,
				Sha256:     sum.SHA256,
				Size:       sum.Size,
				Cf:         "write",
				StartKey:   res.StartKey,
				EndKey:     res.EndKey,
				EndVersion: ts,
				Crc64Xor:   sum.XOR,
				TotalKvs:   sum.Pairs,
				TotalBytes: sum.Bytes,
			}}
		}
		return err
	})
	if err != nil {
		res.Error = backupError(err)
	}
	return res
}

// backupError converts an error to a message, which includes a detail if BR can act on the error.
func backupError(err error) *brpb.Error {
	message := &brpb.Error{Msg: err.Error()}
	if e := regionError(err, nil); e != nil {
		message.Detail = &brpb.Error_RegionError{RegionError: e}
	} else if errors.As(err, new(*txn.KeyIsLockedError)) {
		message.Detail = &brpb.Error_KvError{KvError: keyError(err)}
	}
	return message
}

// userBound undoes mvcc.NewBound.
func userBound(bound mvcc.Key) ([]byte, error) {
	if len(bound) == 0 {
		return nil, nil
	}
	return bound.User()
}

// export writes the pairs that a read finds in a range to w. Each pair gets read.TS as its commit
// timestamp.
// Errors: txn.KeyIsLockedError, or an error from the snapshot or w.
func export(snap engine.Snapshot, start, end []byte, read txn.Read, w *backup.Writer) (err error) {
	it, err := txn.NewIterator(snap, txn.ScanOptions{Start: start, End: end}, read)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, it.Close()) }()
	for p, ok := it.Next(); ok; p, ok = it.Next() {
		if p.Err != nil {
			return p.Err
		}
		if err := w.Add(backup.Pair{Key: p.Key, Value: p.Value, CommitTS: read.TS}); err != nil {
			return err
		}
	}
	return nil
}

// writeDataFile calls fill to write the file at path, and makes it durable. If fill writes no
// pairs, no file is left behind.
func writeDataFile(path string, fill func(*backup.Writer) error) (sum backup.Summary, err error) {
	file, err := atomicfile.Replace(path, 0o600) // a retried request may write the same file
	if err != nil {
		return sum, fmt.Errorf("%w: BR and all stores must share the directory", err)
	}
	defer file.Discard()
	w := backup.NewWriter(file)
	if err := fill(w); err != nil {
		return sum, err
	}
	sum, err = w.Finish()
	if err != nil || sum.Pairs == 0 {
		return sum, err
	}
	return sum, file.Commit()
}
