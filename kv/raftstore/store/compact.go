// A limit for all logs together. Each region limits its own log, but a thousand logs within their
// limits would take 32 GiB, and a restart reads them all. TiKV has such a limit, too
// (raft-engine.purge-threshold).

package store

// logChecks says how often limitLogs adds up the sizes of the logs: once for every
// StoreCompactBytes/logChecks bytes that are written.
const logChecks = 8

// lagFactor bounds the logs that wait for lagging members while the disks have room: they may take
// this many times StoreCompactBytes. That covers a restart of a member. More would make this
// store's own restart slow.
const lagFactor = 5

// countWritten is called after a client's write was proposed, with the size of that write.
func (s *Store) countWritten(bytes int) {
	s.written += uint64(bytes)
	if s.written >= s.shared.Limits.StoreCompactBytes/logChecks {
		s.limitLogs()
	}
}

// diskSpace handles the event DiskSpace. Logs that have used the room must shrink even if no write
// follows, because a full disk refuses writes.
func (s *Store) diskSpace(e DiskSpace) {
	s.hasRoom = e.HasRoom
	if !s.hasRoom {
		s.limitLogs()
	}
}

// limitLogs requests the compaction of the logs of the regions that this store leads, if they
// exceed Limits.StoreCompactBytes together. It does that for all logs at once, so that they share
// one sync of the data. Such a sync is expensive, because it flushes a memtable of the engine.
//
// It skips logs of less than half the average size: their compaction frees little, and would wake
// regions that hibernate.
//
// A requested compaction waits for lagging members, which saves them a snapshot. While the disks
// have room, the logs that wait have a limit of their own: see lagFactor. Otherwise the store's
// limit must hold while a member is down, so they may take only half of it.
func (s *Store) limitLogs() {
	limit := s.shared.Limits.StoreCompactBytes
	s.written = 0
	var total, logs, waiting, waitingLogs uint64
	for _, p := range s.peers {
		if bytes := p.CompactableBytes(); bytes > 0 {
			total += bytes
			logs++
			if p.CompactionPending() {
				waiting += bytes
				waitingLogs++
			}
		}
	}
	givesUp := waiting > limit/2
	if s.hasRoom && waiting <= lagFactor*limit {
		givesUp = false
		total -= waiting
		logs -= waitingLogs
	}
	if total <= limit {
		return
	}
	average := total / logs
	for _, p := range s.peers {
		switch {
		case p.CompactableBytes() <= average/2:
		case !p.CompactionPending():
			s.wakeSoon(p)
			p.RequestCompaction()
		case givesUp:
			s.wakeSoon(p)
			p.ForceCompaction()
		}
	}
}
