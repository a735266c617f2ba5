// Background jobs of a store: sending, receiving and installing snapshots, and syncs of the data.
// Each job runs in steps, so everything else, including a crash, can happen between two of them.

package sim

import (
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
)

// snapshotFiles are the received snapshots of a store. They survive crashes.
type snapshotFiles struct{ *snapshot.Memory }

func newSnapshotFiles(c *Cluster, storeID uint64) snapshotFiles {
	seed := c.draw(drawChunk, storeID)
	return snapshotFiles{snapshot.NewMemory(rand.New(rand.NewPCG(seed, storeID)))}
}

// removeUnneededSnapshots removes files that a crash has left.
func (p *process) removeUnneededSnapshots() {
	names, _ := p.snapshotFiles.List()
	needed := p.core.SnapshotFiles()
	for _, name := range names {
		if !slices.Contains(needed, name) {
			p.c.cover("unneeded snapshot removed")
			_ = p.snapshotFiles.Remove(name)
		}
	}
}

// later schedules the next step of a job.
func (p *process) later(delay time.Duration, j job) {
	p.c.at(p.c.now+delay, event{kind: evJob, process: p, incarnation: p.incarnation, job: j})
}

// The few pairs of a simulated region take several chunks and several batches.
const (
	chunkBytes   = 150
	installBytes = 200
)

// stream transfers a snapshot, one chunk at a time.
type stream struct {
	c        *Cluster
	effect   store.Stream
	from, to *process
	number   uint64 // for draw
	source   *snapshot.Source
	receiver *snapshot.Receiver // nil before the first chunk has arrived
	chunks   uint64
	resent   bool
	ended    bool
}

func (p *process) stream(e store.Stream) {
	c := p.c
	c.streams++
	s := &stream{c: c, effect: e, from: p, to: c.process(e.Header.To.StoreID), number: c.streams,
		source: snapshot.NewSource(e.Source, e.Header, chunkBytes)}
	p.streams = append(p.streams, s)
	p.checkStreams()
	if c.opts.LogEvents {
		c.logf(p, "sends a snapshot of region %d at %v to store %d", e.Header.RegionID, e.Header.Position, s.to.id)
	}
	p.later(s.delay(), s)
}

// chance returns a random number for each chunk.
func (s *stream) chance() uint64 { return s.c.draw(drawChunk, s.number, s.chunks) }

func (s *stream) delay() time.Duration { return s.c.network.latency(s.chance()) }

// step sends the next chunk.
func (s *stream) step() {
	if s.ended || s.from.postpone(s, s.to.heldFor(holdStream, s.effect.Header.RegionID)) ||
		s.from.reachesCrashPoint("Chunk") {
		return
	}
	chunk, err := s.source.Next()
	if err == io.EOF {
		s.end(true)
		return
	}
	if err != nil {
		s.from.backgroundErr = err
		s.end(false)
		return
	}
	s.chunks++
	chance := s.chance()
	w := &s.c.network
	if w.link(s.from.id, s.to.id).cut || s.to.core == nil || int(chance%1000)*4 < w.lossPerMille {
		s.c.cover("stream broken")
		s.end(false)
		return
	}
	if !slices.Contains(s.to.streams, s) {
		s.to.streams = append(s.to.streams, s)
	}
	delivery := &chunkDelivery{stream: s, chunk: chunk}
	if delivery.damaged = s.c.faults && chance>>50%200 == 0; delivery.damaged {
		chunk[chance%uint64(len(chunk))] ^= 1 << (chance >> 20 % 8)
	}
	s.to.later(s.delay(), delivery)
}

// chunkDelivery is a chunk on its way to a store.
type chunkDelivery struct {
	stream  *stream
	chunk   snapshot.Chunk
	damaged bool
}

// step delivers the chunk.
func (d *chunkDelivery) step() {
	s, p := d.stream, d.stream.to
	if s.ended || p.reachesCrashPoint("Chunk") {
		return
	}
	if s.receiver == nil {
		s.receiver = snapshot.NewReceiver(p.snapshotFiles, snapshot.Expected{ClusterID: clusterID, StoreID: p.id})
	}
	complete, err := s.receiver.Accept(d.chunk)
	switch {
	case err != nil && !d.damaged:
		s.c.fail("snapshot", "store %d refuses a valid chunk: %v", p.id, err)
	case err != nil:
		s.c.cover("damaged chunk refused")
		s.end(false)
	case d.damaged:
		s.c.fail("snapshot", "store %d accepts a damaged chunk", p.id)
	case complete:
		s.complete()
	default:
		s.from.later(s.delay(), s)
	}
}

// complete passes a complete snapshot to its store. Some snapshots are sent twice.
func (s *stream) complete() {
	header, name := s.receiver.Header(), s.receiver.Name()
	s.c.cover("snapshot received")
	s.to.lastHeader = header
	s.closeReceiver()
	if s.c.faults && !s.resent && s.chance()>>30%8 == 0 {
		s.c.cover("snapshot sent twice")
		s.resent, s.receiver = true, nil
		s.source = snapshot.NewSource(s.effect.Source, s.effect.Header, chunkBytes)
		s.from.later(time.Duration(s.chance()%uint64(20*tick)), s)
	} else {
		s.end(!s.c.faults || s.chance()>>40%8 > 0) // the sender may not learn that it succeeded
	}
	s.to.receive(store.SnapshotReceived{Header: header, File: name})
}

func (s *stream) closeReceiver() {
	if s.receiver != nil {
		_ = s.receiver.Close()
	}
	s.to.streams = slices.DeleteFunc(s.to.streams, func(other *stream) bool { return other == s })
}

// end ends the stream on both sides.
func (s *stream) end(ok bool) {
	if s.ended {
		return
	}
	s.ended = true
	s.closeReceiver()
	_ = s.effect.Source.Close()
	s.from.streams = slices.DeleteFunc(s.from.streams, func(other *stream) bool { return other == s })
	if s.from.core != nil {
		s.from.receive(store.StreamEnded{ID: s.effect.ID, OK: ok})
	}
}

// breakStreams breaks all streams from and to a process that ends. The process receives no events
// about them.
func (p *process) breakStreams() {
	core := p.core
	p.core = nil
	for _, s := range slices.Clone(p.streams) {
		p.c.cover("stream broken")
		s.end(false)
	}
	p.core = core
}

// snapshotsInUse returns how many snapshots of the engine the process needs: one for each snapshot
// that it sends.
func (p *process) snapshotsInUse() (n int) {
	for _, s := range p.streams {
		if s.from == p {
			n++
		}
	}
	return n
}

// installJob installs a received snapshot, one batch at a time.
type installJob struct {
	p         *process
	effect    store.Install
	file      io.ReadCloser
	installer *snapshot.Installer
	batches   uint64
}

func (p *process) install(e store.Install) {
	if p.c.opts.LogEvents {
		p.c.logf(p, "installs %s at %v", e.File, e.Header.Position)
	}
	r := p.replica(e.RegionID)
	if strings.HasPrefix(e.File, forgedName) {
		r.fail("snapshot", "installs the forged snapshot %s", e.File)
	}
	if at := e.Header.Position.Index; r.exists && !r.installing && r.applied >= at {
		r.fail("snapshot", "installs a snapshot at %d, but has applied %d", at, r.applied)
	}
	r.checkInstallsAlone(&e.Header.Region)
	r.installing = true
	r.dataRange = e.Header.Region.Range
	r.compactable = 0
	r.checkViewWithdrawn()
	p.checkData([]*replicaState{r})
	j := &installJob{p: p, effect: e}
	p.later(j.pause(), j)
}

// step writes the next batch.
func (j *installJob) step() {
	p := j.p
	if p.postpone(j, p.heldFor(holdInstall, 0)) || p.reachesCrashPoint("InstallStep") {
		return
	}
	finished, err := j.write()
	switch {
	case err != nil:
		p.c.hashEvent(p, "install failed")
		p.installFailed = true
		p.receive(store.InstallEnded{RegionID: j.effect.RegionID, File: j.effect.File, Err: err})
	case finished:
		j.end()
	default:
		p.later(j.pause(), j)
	}
}

// pause returns how long the next batch takes. Now and then it is long enough for an election.
func (j *installJob) pause() time.Duration {
	p := j.p
	j.batches++
	chance := p.c.draw(drawInstall, p.id, uint64(p.incarnation), j.batches)
	if p.c.faults && chance%3 == 0 {
		return time.Duration(chance >> 8 % uint64(20*tick))
	}
	return p.data.latency(engine.Synced)
}

func (j *installJob) write() (finished bool, err error) {
	p := j.p
	if j.installer == nil {
		if j.file, err = p.snapshotFiles.Open(j.effect.File); err != nil {
			return false, err
		}
		j.installer = snapshot.NewInstaller(j.file, j.effect.Header, j.effect.Records, installBytes)
	}
	batch, err := j.installer.Next()
	if err == io.EOF {
		return true, errors.Join(p.engine.Write(new(engine.Batch), engine.Synced), j.file.Close())
	}
	if err != nil {
		return false, errors.Join(err, j.file.Close())
	}
	p.c.counts.DataWrites++
	return false, p.engine.Write(batch, engine.Buffered)
}

// end reports the end of an installation. From now on the data must match the model.
func (j *installJob) end() {
	p := j.p
	p.c.counts.DataSyncs++
	p.c.cover("snapshot installed")
	p.loadData()
	r := p.replica(j.effect.RegionID)
	if at := j.effect.Header.Position.Index; r.applied != at {
		r.fail("snapshot", "the data is at %d after the installation of a snapshot at %d", r.applied, at)
	}
	p.synced(p.written())
	p.c.hashEvent(p, "installed", r.id, r.applied)
	p.receive(store.InstallEnded{RegionID: j.effect.RegionID, File: j.effect.File})
}

// discard removes a snapshot file, now or later.
func (p *process) discard(e store.Discard) {
	p.discards++
	chance := p.c.draw(drawDiscard, p.id, uint64(p.incarnation), p.discards)
	if p.preempted && !p.c.livenessPhase && chance%2 == 0 {
		p.discarding++
		p.later(time.Duration(chance>>8%uint64(20*tick)), &discardJob{p, e.File})
		return
	}
	_ = p.snapshotFiles.Remove(e.File)
}

type discardJob struct {
	p    *process
	file string
}

func (j *discardJob) step() {
	j.p.discarding--
	_ = j.p.snapshotFiles.Remove(j.file)
}

// syncJob is a sync of the data. It takes effect at its end, and only for what was written before
// its start.
type syncJob struct {
	p       *process
	token   uint64
	finish  func() error
	covered written
}

func (p *process) syncData(e store.SyncData) {
	p.c.counts.DataSyncs++
	p.later(p.data.latency(engine.Synced), &syncJob{p, e.Token, p.engine.StartSync(), p.written()})
}

func (j *syncJob) step() {
	p := j.p
	if p.postpone(j, p.heldFor(holdSync, 0)) || p.reachesCrashPoint("SyncEnd") {
		return
	}
	if err := j.finish(); err != nil {
		p.backgroundErr = err
		p.turn()
		return
	}
	p.c.cover("data synced")
	p.synced(j.covered)
	if !p.reachesCrashPoint("DataSynced") {
		p.receive(store.DataSynced{Token: j.token})
	}
}

// written is what the data of a store has at one moment.
type written struct {
	peers []appliedBy
	write int // the number of the last write
}

type appliedBy struct {
	r           *replicaState
	peer, index uint64
}

func (p *process) written() written {
	w := written{write: p.c.counts.DataWrites}
	for _, r := range p.replicas {
		if r.exists {
			w.peers = append(w.peers, appliedBy{r, r.peer, r.applied})
		}
	}
	return w
}

// synced records that an earlier state of the data is durable.
func (p *process) synced(w written) {
	for _, a := range w.peers {
		if r := a.r; r.exists && r.peer == a.peer {
			r.durable.applied = max(r.durable.applied, a.index)
		}
	}
	p.released = slices.DeleteFunc(p.released, func(k released) bool { return k.write <= w.write })
}
