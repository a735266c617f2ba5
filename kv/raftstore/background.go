// Background work: syncs, asynchronous apply, and snapshots. This work is slow and must not delay
// the store's loop (loop.go). Most jobs send the loop an event when they finish.

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
)

// background runs jobs. The store's state machine limits how many there are.
type background struct {
	ctx    context.Context // cancelled by stop
	cancel context.CancelFunc
	jobs   sync.WaitGroup
}

func newBackground() *background {
	b := &background{}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// start runs a job. Only the loop calls it, so no job starts after the loop has exited.
func (b *background) start(job func()) { b.jobs.Go(job) }

// stop cancels all jobs and waits for them to finish.
func (b *background) stop() {
	b.cancel()
	b.jobs.Wait()
}

// reportEnd tells the loop that a job has finished. If err is nil, it queues e. Otherwise it queues
// err, which stops the store.
func (s *RaftStore) reportEnd(e store.Event, err error) {
	if err != nil {
		_ = s.queue.add(queued{failure: err})
		return
	}
	s.report(e)
}

// syncData makes data engine writes durable.
func (s *RaftStore) syncData() error {
	s.beginWait(dataSync)
	defer s.endWait(dataSync)
	flush := func() error { return s.opts.Data.Write(&engine.Batch{}, engine.Synced) }
	if err := s.between(beforeSyncData, flush, afterSyncData); err != nil {
		return fmt.Errorf("sync the data: %w", err)
	}
	s.metrics.dataSyncs.Inc()
	return nil
}

// syncLog makes raft log writes durable.
func (s *RaftStore) syncLog() error {
	s.beginWait(logSync)
	defer s.endWait(logSync)
	begun := time.Now()
	if err := s.between(beforeSyncLog, s.opts.SyncLog, afterSyncLog); err != nil {
		return fmt.Errorf("sync the raft log: %w", err)
	}
	s.wroteLog(engine.Synced, time.Since(begun))
	return nil
}

// apply decodes committed writes and writes them to the data engine.
func (s *RaftStore) apply(e store.Apply) error {
	s.beginWait(applyTask)
	defer s.endWait(applyTask)
	batches, err := e.Job.Batches()
	if err != nil {
		return err
	}
	for _, b := range batches {
		if err := s.writeData(b); err != nil {
			return err
		}
	}
	return nil
}

// sendSnapshot streams a snapshot to another store and reports the outcome to the loop.
func (s *RaftStore) sendSnapshot(e store.Stream) {
	defer e.Source.Close()
	log := s.log.With("region", e.Header.RegionID, "to_store", e.Header.To.StoreID, "index", e.Header.Position.Index)
	send := func() error {
		source := snapshot.NewSource(e.Source, e.Header, snapshot.DefaultChunkBytes)
		return s.transport.SendSnapshot(s.background.ctx, e.Header.To.StoreID, source)
	}
	err := s.between(beforeStream, send, afterStream)
	switch {
	case errors.Is(err, transport.ErrSnapshotBackoff):
		// Nothing was sent, and the failure that started the backoff has already been logged.
	case err != nil:
		s.metrics.snapshots.WithLabelValues("send_failed").Inc()
		log.Warn("cannot send a snapshot, will send a new one", "err", err)
	default:
		s.metrics.snapshots.WithLabelValues("sent").Inc()
		log.Info("snapshot sent")
	}
	s.report(store.StreamEnded{ID: e.ID, OK: err == nil})
}

// installSnapshot replaces a region's data. If the store stops partway through, the installation is
// repeated on the next start.
func (s *RaftStore) installSnapshot(e store.Install) {
	err := s.between(beforeInstall, func() error { return s.writeSnapshot(e) }, afterInstall)
	if s.background.ctx.Err() != nil {
		return
	}
	if err != nil {
		err = fmt.Errorf("install the snapshot %s: %w", e.File, err)
	} else {
		s.metrics.snapshots.WithLabelValues("installed").Inc()
		s.log.Info("snapshot installed", "region", e.RegionID, "index", e.Header.Position.Index)
	}
	s.report(store.InstallEnded{RegionID: e.RegionID, File: e.File, Err: err})
}

// installFlushBytes is the number of snapshot bytes written between flushes. Client writes use the
// same engine memtables, so a snapshot must not fill them.
const installFlushBytes = 8 << 20

// writeSnapshot writes the contents of a received snapshot to the data engine and makes them
// durable.
func (s *RaftStore) writeSnapshot(e store.Install) (err error) {
	file, err := s.openSnapshot(e.File)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	installer := snapshot.NewInstaller(file, e.Header, e.Records, snapshot.DefaultBatchBytes)
	unflushed := 0
	for s.background.ctx.Err() == nil {
		batch, err := installer.Next()
		if errors.Is(err, io.EOF) {
			return s.opts.Data.Write(&engine.Batch{}, engine.Synced)
		}
		if err != nil {
			return err
		}
		if err := s.opts.Data.Write(batch, engine.Buffered); err != nil {
			return err
		}
		if err := s.opts.FailPoints.Hit(duringInstall); err != nil {
			return err
		}
		unflushed += batch.Size()
		if unflushed > installFlushBytes {
			unflushed = 0
			if err := s.opts.Data.Write(&engine.Batch{}, engine.Synced); err != nil {
				return err
			}
		}
	}
	return s.background.ctx.Err()
}

// openRetryInterval is how long openSnapshot waits before it tries again.
const openRetryInterval = 10 * time.Millisecond

// openSnapshot opens a received snapshot. An error would stop the store, so if the process has
// reached its open file limit, openSnapshot waits, as the engines do.
func (s *RaftStore) openSnapshot(name string) (io.ReadCloser, error) {
	for {
		file, err := s.opts.Snapshots.Open(name)
		noDescriptor := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
		if !noDescriptor || s.background.ctx.Err() != nil {
			return file, err
		}
		time.Sleep(openRetryInterval)
	}
}

// saveSnapshot saves a snapshot's chunks and returns its header and file name. On error, no file is
// left behind.
func (s *RaftStore) saveSnapshot(next func() (snapshot.Chunk, error)) (header snapshot.Header, file string, err error) {
	receiver := snapshot.NewReceiver(s.opts.Snapshots,
		snapshot.Expected{ClusterID: s.opts.ClusterID, StoreID: s.opts.StoreID})
	defer func() { err = errors.Join(err, receiver.Close()) }()
	complete, err := acceptAll(receiver, next)
	if err != nil {
		// receiver.Close removes the file only if it is incomplete. A complete file is useless too,
		// because the sender treats the stream as failed and sends a new snapshot.
		if complete {
			err = errors.Join(err, s.opts.Snapshots.Remove(receiver.Name()))
		}
		return snapshot.Header{}, "", err
	}
	if !complete {
		return snapshot.Header{}, "", errors.New("the snapshot ended before its last chunk")
	}
	return receiver.Header(), receiver.Name(), nil
}

// acceptAll passes chunks to the receiver until next returns io.EOF. It reports whether the file is
// complete, even on error.
func acceptAll(receiver *snapshot.Receiver, next func() (snapshot.Chunk, error)) (complete bool, err error) {
	for {
		chunk, err := next()
		if errors.Is(err, io.EOF) {
			return complete, nil
		}
		if err != nil {
			return complete, err
		}
		last, err := receiver.Accept(chunk)
		if err != nil {
			return complete, err
		}
		if last {
			complete = true
		}
	}
}

func (s *RaftStore) removeSnapshot(file string) {
	if err := s.opts.Snapshots.Remove(file); err != nil {
		s.log.Warn("cannot remove a snapshot, will retry at the next startup", "file", file, "err", err)
	}
}

// removeUnused removes all received snapshot files except those listed in used. A crash can leave
// unused files behind.
func removeUnused(snapshots snapshot.Storage, used []string) error {
	files, err := snapshots.List()
	if err != nil {
		return fmt.Errorf("list the received snapshots: %w", err)
	}
	for _, file := range files {
		if slices.Contains(used, file) {
			continue
		}
		if err := snapshots.Remove(file); err != nil {
			return fmt.Errorf("remove an unused snapshot: %w", err)
		}
	}
	return nil
}
