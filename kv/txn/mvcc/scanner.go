// Scanner: the keys in a range, in order, each with its lock and visible value.
//
// The scanner has one iterator over locks and one over write records. Its next key is whichever key
// the two iterators reach first. To find a version of that key, it first steps from record to
// record and seeks only if the version isn't nearby.

package mvcc

import (
	"bytes"
	"cmp"

	"tinykv/kv/engine"
)

// nearRecords is how many records the scanner steps over before it seeks. In pebble, a seek costs
// about as much as 40 steps.
const nearRecords = 24

// ScanOptions control what a Scanner returns.
type ScanOptions struct {
	Lower, Upper Key // Lower <= key < Upper; empty means no bound
	TS           uint64
	Reverse      bool // from Upper downwards
	KeyOnly      bool // omit values
}

// Entry is a key that has a lock, a visible value, or both.
type Entry struct {
	Key   Key
	Lock  *Lock // nil if the key is not locked; the caller decides whether the lock affects the reader
	Found bool  // the key has a value at the scanner's timestamp, as in Reader.Get
	Value []byte
}

// Scanner returns the entries in a range, one at a time. Close it before closing the snapshot.
type Scanner struct {
	options ScanOptions
	reader  *Reader // for long values, and for keys with many versions
	writes  engine.Iterator
	locks   engine.Iterator
	target  []byte // reusable buffer for forwardTo
	err     error
}

// NewScanner returns a scanner positioned before its first entry. Errors come from the snapshot.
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

// Close releases the scanner. It returns the error that ended the scan early, if any: an error from
// the snapshot, or engine.ErrCorrupt.
func (s *Scanner) Close() error {
	s.reader.Close()
	// A value that couldn't be read looks corrupt, so the iterator's error takes precedence.
	s.err = cmp.Or(s.locks.Close(), s.writes.Close(), s.err)
	return s.err
}

// Next returns the next entry, or false at the end of the range or after an error, which Close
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

// nearest returns a copy of the next key that has a lock or a write record, or nil at the end or
// after an error.
func (s *Scanner) nearest() Key {
	// A failed iterator looks like an exhausted one, but it may be hiding the next key.
	s.err = cmp.Or(s.locks.Err(), s.writes.Err())
	if s.err != nil {
		return nil
	}
	lockKey := s.locks.Key() // nil after the last lock
	if !s.writes.Valid() {   // only locks can remain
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

// readVersion sets the entry's Found and Value fields and moves s.writes to the next key.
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

// findForward returns a key's newest put or delete as of the scanner's timestamp. The iterator
// starts at the key's newest record.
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
		// This lock or rollback record doesn't change the value, so continue below it.
		before, more := version.before()
		if !more {
			return Version{}, false, nil
		}
		ts = before
	}
}

// leaveForward moves past a key's oldest record.
func (s *Scanner) leaveForward(key Key) {
	// Timestamp 0 gives the largest stored key that a version of key can have. Appending a byte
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

// findReverse returns the same version as findForward, but starts at the key's oldest record. It
// steps towards newer records and remembers the last put or delete at or below the scanner's
// timestamp.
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

// leaveReverse moves to just before a key's newest record.
func (s *Scanner) leaveReverse(key Key) {
	for range nearRecords {
		if !key.hasVersion(s.writes.Key()) {
			return
		}
		s.writes.Prev()
	}
	s.writes.SeekLT(key) // a key without a timestamp sorts before all its versions
}
