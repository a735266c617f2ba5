// Purging frees the oldest segment. Most of its records are garbage, but a few may belong to idle
// regions and must be copied first.

package segment

import (
	"bytes"

	"tinykv/kv/engine"
)

// maxFree limits the number of files awaiting reuse. One compaction of a busy region frees about
// maxFree/2 files.
const maxFree = 8

// shouldPurge reports whether more than half of the bytes in the sealed segments are garbage. Over
// time, this rule makes the log copy fewer bytes than it frees. The newest cachedSegments sealed
// segments are never purged.
func (l *Log) shouldPurge() bool {
	total := 0
	for _, size := range l.files.sealed {
		total += max(size, l.segmentBytes) // a segment sealed early by a restart counts as full
	}
	return len(l.files.sealed) > cachedSegments && total > 2*l.liveBytes
}

// purge copies the live records from the oldest sealed segment to the active one and marks the old
// file as free.
func (l *Log) purge() error {
	f := &l.files
	if err := l.copyLive(f.oldestSealed()); err != nil {
		return err
	}
	// copyLive didn't copy the removal records. They are no longer needed: segments are dropped
	// oldest first (S3), so no older record for a removed region remains.
	f.sealed = f.sealed[1:]
	f.free++
	if f.free <= maxFree {
		return nil
	}
	oldestFree := f.takeFree()
	if err := f.fs.Remove(oldestFree); err != nil {
		return err
	}
	return f.syncDir(f.dir)
}

// copyLive appends a segment's live records to the active segment and syncs. It syncs even if there
// is nothing to copy, because the writes that turned the other records into garbage must be durable
// before the segment is dropped.
func (l *Log) copyLive(segment uint32) error {
	var live []*slot
	regions, _ := l.Regions()
	for _, id := range regions {
		r := l.regions[id]
		if r.stateAt.segment == segment {
			l.change(id) // makes l.write append the region's state again
		}
		for i := range r.slots {
			if r.slots[i].segment == segment {
				live = append(live, &r.slots[i])
			}
		}
	}
	records, err := l.readSlots(segment, live)
	if err != nil {
		return err
	}
	addCopies := func() {
		for i := range records {
			live[i].location = l.files.add(&records[i])
		}
	}
	return l.write(addCopies, engine.Synced)
}

// readSlots returns the records for the given slots in a segment, using at most one read.
func (l *Log) readSlots(segment uint32, slots []*slot) ([]record, error) {
	if len(slots) == 0 {
		return nil, nil
	}
	content, err := l.files.content(segment)
	if err != nil {
		return nil, err
	}
	records := make([]record, len(slots))
	reader := bytes.NewReader(content)
	for i, s := range slots {
		if records[i], err = l.readRecord(reader, s.location); err != nil {
			return nil, err
		}
	}
	return records, nil
}
