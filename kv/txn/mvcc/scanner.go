// Scanner: the keys of a range in order, each with its lock and its visible value.
//
// The scanner has one iterator over locks and one over write records. Its next key is whichever key
// the two iterators reach first. To find a version of that key, it first steps from record to
// record, and seeks only if the version is not near.

package mvcc

import (
	"bytes"
	"cmp"

	"tinykv/kv/engine"
)

// nearRecords is how many records the scanner steps over before it seeks. In pebble a seek costs as
// much as about 40 steps.
const nearRecords = 24

// ScanOptions say what a Scanner returns.
type ScanOptions struct {
	Lower, Upper Key // Lower <= key < Upper; an empty bound is no bound
	TS           uint64
	Reverse      bool // from Upper downwards
	KeyOnly      bool // without values
}

// Entry is a key that has a lock, a visible value, or both.
type Entry struct {
	Key   Key
	Lock  *Lock // nil if the key is not locked; whether the lock concerns the reader is the caller's decision
	Found bool  // the key has a value at the scanner's timestamp, as for Reader.Get
	Value []byte
}

// Scanner returns the entries of a range, one after the other. Close it before the snapshot.
type Scanner struct {
	options ScanOptions
	reader  *Reader // for long values, and for keys with many versions
	writes  engine.Iterator
	locks   engine.Iterator
	target  []byte // the buffer of forwardTo, reused
	err     error
}

// NewScanner returns a scanner before its first entry. Errors come from the snapshot.
func NewScanner(snapshot engine.Snapshot, options ScanOptions) (*Scanner, error) {
	bounds := engine.IterOptions{Lower: options.Lower, Upper: options.Upper}
	locks, err := snapshot.Iterator(engine.Lock, bounds)
	if err != nil {
		return nil, err
	}
	writes, err := snapshot.Iterator(engine.Write, bounds)
	if err != nil {
		_ = locks.Close()
		return nil, err
	}
	if options.Reverse {
		locks.Last()
		writes.Last()
	} else {
		locks.First()
		writes.First()
	}
	return &Scanner{options: options, reader: NewReader(snapshot), writes: writes, locks: locks}, nil
}

// Close releases the scanner. It returns the error that ended the scan early, if there was one: an
// error from the snapshot, or engine.ErrCorrupt.
func (s *Scanner) Close() error {
	s.reader.Close()
	// A value whose read has failed looks corrupt, so the iterator's error comes first.
	s.err = cmp.Or(s.locks.Close(), s.writes.Close(), s.err)
	return s.err
}

// Next returns the next entry, or false at the end of the range and after an error, which Close
// returns. The entry belongs to the caller.
func (s *Scanner) Next() (entry Entry, ok bool) {
	for s.err == nil {
		key := s.nearest()
		if key == nil {
			break
		}
		entry = Entry{Key: key}
		if bytes.Equal(s.locks.Key(), key) {
			entry.Lock, s.err = decodeLock(s.locks.Value())
			s.moveLocks()
		}
		if s.err == nil && key.hasVersion(s.writes.Key()) {
			s.readVersion(&entry)
		}
		if s.err == nil && (entry.Lock != nil || entry.Found) {
			return entry, true
		}
	}
	return Entry{}, false
}

// nearest returns a copy of the next key that has a lock or a write record, or nil at the end and
// after an error.
func (s *Scanner) nearest() Key {
	// A failed iterator looks like one at the end of its range, but it may hide the next key.
	s.err = cmp.Or(s.locks.Err(), s.writes.Err())
	if s.err != nil {
		return nil
	}
	lockKey := s.locks.Key() // nil after the last lock
	if !s.writes.Valid() {   // only locks can be left
		return bytes.Clone(lockKey)
	}
	writeKey, _, err := splitVersion(s.writes.Key())
	if err != nil {
		s.err = err
		return nil
	}
	lockFirst := bytes.Compare(lockKey, writeKey) < 0
	if s.options.Reverse {
		lockFirst = !lockFirst
	}
	if lockKey != nil && lockFirst {
		return bytes.Clone(lockKey)
	}
	return bytes.Clone(writeKey)
}

func (s *Scanner) moveLocks() {
	if s.options.Reverse {
		s.locks.Prev()
	} else {
		s.locks.Next()
	}
}

// readVersion sets the entry's Found and Value, and moves s.writes to the next key.
func (s *Scanner) readVersion(entry *Entry) {
	find, leave := s.findForward, s.leaveForward
	if s.options.Reverse {
		find, leave = s.findReverse, s.leaveReverse
	}
	version, found, err := find(entry.Key)
	if err == nil && found && version.Kind == KindPut {
		entry.Found = true
		if !s.options.KeyOnly {
			entry.Value, err = s.reader.Value(entry.Key, version)
		}
	}
	if err != nil {
		s.err = err
		return
	}
	leave(entry.Key)
}

// findForward returns the newest put or delete of a key at the scanner's timestamp. The iterator is
// on the newest record of the key.
func (s *Scanner) findForward(key Key) (Version, bool, error) {
	ts := s.options.TS
	for {
		s.target = key.appendAt(s.target[:0], ts)
		s.forwardTo(s.target)
		if !key.hasVersion(s.writes.Key()) {
			return Version{}, false, s.writes.Err()
		}
		version, err := decodeVersion(s.writes)
		if err != nil {
			return Version{}, false, err
		}
		if version.Kind.changes() {
			return version, true, nil
		}
		// This lock or rollback record changes no value, so continue below it.
		before, more := version.before()
		if !more {
			return Version{}, false, nil
		}
		ts = before
	}
}

// leaveForward moves past the oldest record of a key.
func (s *Scanner) leaveForward(key Key) {
	// Timestamp 0 gives the greatest stored key that a version of key can have. One more byte
	// gives a target just after it.
	oldest := key.appendAt(s.target[:0], 0)
	s.target = append(oldest, 0)
	s.forwardTo(s.target)
}

// forwardTo moves to the first write record at or after target.
func (s *Scanner) forwardTo(target []byte) {
	for range nearRecords {
		if !s.writes.Valid() || bytes.Compare(s.writes.Key(), target) >= 0 {
			return
		}
		s.writes.Next()
	}
	if s.writes.Valid() && bytes.Compare(s.writes.Key(), target) < 0 {
		s.writes.SeekGE(target)
	}
}

// findReverse returns the same version as findForward, but starts on the oldest record of the key.
// It steps towards newer records, and remembers the last put or delete that is not above the
// scanner's timestamp.
func (s *Scanner) findReverse(key Key) (visible Version, found bool, err error) {
	for range nearRecords {
		if !key.hasVersion(s.writes.Key()) {
			return visible, found, s.writes.Err()
		}
		version, err := decodeVersion(s.writes)
		if err != nil || version.CommitTS > s.options.TS {
			return visible, found, err
		}
		if version.Kind.changes() {
			visible, found = version, true
		}
		s.writes.Prev()
	}
	return s.reader.Change(key, s.options.TS) // the key has many records, so a seek is faster
}

// leaveReverse moves before the newest record of a key.
func (s *Scanner) leaveReverse(key Key) {
	for range nearRecords {
		if !key.hasVersion(s.writes.Key()) {
			return
		}
		s.writes.Prev()
	}
	s.writes.SeekLT(key) // a key without a timestamp sorts before all its versions
}
