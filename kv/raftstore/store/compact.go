// A limit on the total size of all logs. Each region limits its own log, but a thousand logs within
// their limits would take up 32 GiB, and a restart reads them all. TiKV has a similar limit
// (raft-engine.purge-threshold).

package store

// logChecks sets how often limitLogs adds up the log sizes: once per StoreCompactBytes/logChecks
// bytes written.
const logChecks = 8

// lagFactor bounds the logs waiting for lagging members while the disks have room: they may take up
// this many times StoreCompactBytes. That is enough to cover a member's restart. More would make
// this store's own restart slow.
const lagFactor = 5

// countWritten is called with the size of a client write after the write is proposed.
func (s *Store) countWritten(bytes int) {
	s.written += uint64(bytes)
	if s.written >= s.shared.Limits.StoreCompactBytes/logChecks {
		s.limitLogs()
	}
}

// diskSpace handles the DiskSpace event. Logs that grew while there was room must shrink even if no
// write follows, because a full disk refuses writes.
func (s *Store) diskSpace(e DiskSpace) {
	s.hasRoom = e.HasRoom
	if !s.hasRoom {
		s.limitLogs()
	}
}

// limitLogs requests log compaction for the regions this store leads if their logs together exceed
// Limits.StoreCompactBytes. It does so for all logs at the same time so that they share one data
// sync. Such a sync is expensive because it flushes an engine memtable.
//
// It skips logs smaller than half the average size: compacting them frees little space and would
// wake hibernating regions.
//
// A requested compaction waits for lagging members so that they don't need a snapshot. While the
// disks have room, the waiting logs have their own limit; see lagFactor. Otherwise they may use
// only half of the store's limit, because that limit must hold while a member is down.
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
