// Purging frees the oldest segment. Most of its records are garbage, but a few may belong to idle
// regions and must be copied first.

package segment

import (
	"bytes"

	"tinykv/kv/engine"
)

// maxFree bounds the files that wait for reuse. One compaction of a busy region frees about
// maxFree/2 files.
const maxFree = 8

// shouldPurge reports whether more than half of the bytes in the sealed segments are garbage. With
// that rule the log copies, over time, fewer bytes than it frees. The newest cachedSegments sealed
// segments are never purged.
func (l *Log) shouldPurge() bool {
	total := 0
	for _, size := range l.files.sealed {
		total += max(size, l.segmentBytes) // a segment that a restart has sealed early counts as full
	}
	return len(l.files.sealed) > cachedSegments && total > 2*l.liveBytes
}

// purge copies the live records of the oldest sealed segment to the active one, and makes its file
// free.
func (l *Log) purge() error {
	f := &l.files
	if err := l.copyLive(f.oldestSealed()); err != nil {
		return err
	}
	// copyLive has not copied removal records. They are no longer needed: segments disappear oldest
	// first (S3), so no older record of a removed region remains.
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

// copyLive appends the live records of a segment to the active segment, and syncs. It syncs even if
// it has nothing to copy: the writes that made the other records garbage must be durable before the
// segment disappears.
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

// readSlots returns the records of slots in a segment, with at most one read.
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
