// Tests of Reader and Scanner, using records written directly.

package mvcc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

// newEngine returns an in-memory engine containing the records in batch.
func newEngine(t *testing.T, batch *engine.Batch) engine.Engine {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, e.Close()) }) // this would hang if a snapshot were still open
	require.NoError(t, e.Write(batch, engine.Buffered))
	return e
}

// countingSnapshot counts how often its iterators move.
type countingSnapshot struct {
	engine.Snapshot
	moves int
}

func (s *countingSnapshot) Iterator(cf engine.CF, options engine.IterOptions) (engine.Iterator, error) {
	it, err := s.Snapshot.Iterator(cf, options)
	return &countingIterator{it, s}, err
}

type countingIterator struct {
	engine.Iterator
	snapshot *countingSnapshot
}

func (it *countingIterator) Next() bool {
	it.snapshot.moves++
	return it.Iterator.Next()
}

func (it *countingIterator) Prev() bool {
	it.snapshot.moves++
	return it.Iterator.Prev()
}
func (it *countingIterator) SeekGE(key []byte) bool {
	it.snapshot.moves++
	return it.Iterator.SeekGE(key)
}
func (it *countingIterator) SeekLT(key []byte) bool {
	it.snapshot.moves++
	return it.Iterator.SeekLT(key)
}

func newSnapshot(t *testing.T, batch *engine.Batch) *countingSnapshot {
	t.Helper()
	snap, err := newEngine(t, batch).Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { snap.Close() })
	return &countingSnapshot{Snapshot: snap}
}

// A key has a put at 5, rollbacks from 10 to 999, and newer puts from 1000 to 1999. Reads at 999
// must find the put at 5 without stepping through the other records.
func TestNewerVersionsAndRollbacksCostNothing(t *testing.T) {
	batch := &engine.Batch{}
	key := NewKey([]byte("hot"))
	PutWrite(batch, key, 5, Write{Kind: KindPut, StartTS: 4, ShortValue: []byte("old")})
	for ts := uint64(10); ts < 1000; ts++ {
		PutWrite(batch, key, ts, Write{
			Kind:       KindRollback,
			StartTS:    ts,
			LastChange: LastChange{CommitTS: 5, Records: ts - 9}, // 1 for the first rollback
		})
	}
	for ts := uint64(1000); ts < 2000; ts++ {
		PutWrite(batch, key, ts, Write{Kind: KindPut, StartTS: ts - 1, ShortValue: []byte("new")})
	}
	PutWrite(batch, NewKey([]byte("next")), 5, Write{Kind: KindPut, StartTS: 4, ShortValue: []byte{}})
	snap := newSnapshot(t, batch)

	reader := NewReader(snap)
	defer reader.Close()
	value, found, err := reader.Get(key, 999)
	require.NoError(t, err)
	require.True(t, found)
	assert.Equal(t, "old", string(value))
	assert.LessOrEqual(t, snap.moves, 2) // one seek to the rollback at 999 and one to the put

	for _, reverse := range []bool{false, true} {
		snap.moves = 0
		assert.Equal(t, "hot=old next=", scan(t, snap, ScanOptions{TS: 999, Reverse: reverse}))
		// A scanner may step over nearRecords records before each of its few seeks.
		assert.LessOrEqual(t, snap.moves, 10+4*nearRecords)
	}
}

// scan returns a scan's entries as text, such as "a=1 b locked by 10". The keys are in ascending
// order, even for a reverse scan.
func scan(t *testing.T, snap engine.Snapshot, options ScanOptions) string {
	t.Helper()
	scanner, err := NewScanner(snap, options)
	require.NoError(t, err)
	var entries [][]byte
	for {
		entry, ok := scanner.Next()
		if !ok {
			break
		}
		user, err := entry.Key.User()
		require.NoError(t, err)
		text := user
		if entry.Found {
			text = fmt.Appendf(text, "=%s", entry.Value)
		}
		if entry.Lock != nil {
			text = fmt.Appendf(text, " locked by %d", entry.Lock.StartTS)
		}
		entries = append(entries, text)
	}
	require.NoError(t, scanner.Close())
	if options.Reverse {
		slices.Reverse(entries)
	}
	return string(bytes.Join(entries, []byte(" ")))
}

// Six keys are given random histories. At many timestamps, Get and scans in both directions must
// agree with a model that keeps a plain list of each key's puts and deletes.
func TestReadsMatchModel(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 2))
		batch := &engine.Batch{}
		model := make([]modelKey, 6)
		for i := range model {
			model[i].fill(random, batch, NewKey(modelName(i)))
		}
		snap := newSnapshot(t, batch)
		reader := NewReader(snap)
		for ts := uint64(0); ts < 130; ts += 1 + uint64(random.IntN(5)) {
			var all [][]byte // the entries that a scan at ts must return
			for i := range model {
				want, exists := model[i].at(ts)
				value, found, err := reader.Get(NewKey(modelName(i)), ts)
				require.NoError(t, err)
				require.Equal(t, exists, found, "seed %d, key %d at %d", seed, i, ts)
				require.Equal(t, want, string(value), "seed %d, key %d at %d", seed, i, ts)

				// A scan returns the key if it has a value or a lock.
				text := modelName(i)
				if exists {
					text = fmt.Appendf(text, "=%s", want)
				}
				if model[i].lock > 0 {
					text = fmt.Appendf(text, " locked by %d", model[i].lock)
				}
				if exists || model[i].lock > 0 {
					all = append(all, text)
				}
			}
			wantScan := string(bytes.Join(all, []byte(" ")))
			require.Equal(t, wantScan, scan(t, snap, ScanOptions{TS: ts}), "seed %d at %d", seed, ts)
			require.Equal(t, wantScan, scan(t, snap, ScanOptions{TS: ts, Reverse: true}),
				"seed %d at %d, reverse", seed, ts)
		}
		reader.Close()
	}
}

// modelName returns the i-th user key. Each key is a prefix of the next.
func modelName(i int) []byte { return bytes.Repeat([]byte("k"), 1+3*i) }

// modelKey is the history of a key.
type modelKey struct {
	changes []Version // puts and deletes, oldest first
	lock    uint64    // its lock's start timestamp; 0 means no lock
}

// fill adds random records for key to batch and tracks them in m. Most are lock and rollback
// records, so these form long runs. About half of them have no LastChange.
func (m *modelKey) fill(random *rand.Rand, batch *engine.Batch, key Key) {
	last := LastChange{Records: 1} // the correct LastChange for the next record
	ts := uint64(1)
	for range random.IntN(60) {
		ts += 1 + uint64(random.IntN(3))
		v := Version{CommitTS: ts, Write: Write{Kind: KindPut, StartTS: ts - 1}}
		switch random.IntN(12) {
		case 0:
			v.Kind = KindDelete
		case 1: // a put with a long value
			PutValue(batch, key, ts-1, fmt.Appendf(nil, "long%d", ts-1))
		case 2: // a put with a short value
			v.ShortValue = fmt.Append(nil, ts-1)
		default:
			v.Kind = KindLock
			if random.IntN(2) == 1 {
				v.Kind = KindRollback
			}
			if random.IntN(2) == 0 {
				v.LastChange = last
			}
		}
		last.Records++
		if v.Kind.changes() {
			m.changes = append(m.changes, v)
			last = LastChange{CommitTS: ts, Records: 1}
		}
		PutWrite(batch, key, ts, v.Write)
	}
	if random.IntN(3) == 0 {
		m.lock = 1000
		PutLock(batch, key, Lock{Kind: KindPut, Primary: []byte("p"), StartTS: m.lock})
	}
}

// at returns the key's value at ts.
func (m *modelKey) at(ts uint64) (value string, found bool) {
	for _, v := range slices.Backward(m.changes) {
		switch {
		case v.CommitTS > ts: // too new: look at the next older version
		case v.Kind == KindDelete:
			return "", false
		case v.ShortValue != nil:
			return string(v.ShortValue), true
		default:
			return fmt.Sprint("long", v.StartTS), true
		}
	}
	return "", false
}

// The put has no short value, and the default column family has no long value for it.
func TestMissingValueIsCorrupt(t *testing.T) {
	batch := &engine.Batch{}
	key := NewKey([]byte("k"))
	PutWrite(batch, key, 15, Write{Kind: KindPut, StartTS: 10})
	snap := newSnapshot(t, batch)
	reader := NewReader(snap)
	defer reader.Close()
	_, _, err := reader.Get(key, 20)
	assert.ErrorIs(t, err, engine.ErrCorrupt)
	scanner, err := NewScanner(snap, ScanOptions{TS: 20})
	require.NoError(t, err)
	_, ok := scanner.Next()
	assert.False(t, ok)
	assert.ErrorIs(t, scanner.Close(), engine.ErrCorrupt)
}

// The LastChange of the record at 20 points to that record itself. Reads must ignore the pointer,
// or they would never end.
func TestLastChangeNeverLeadsUpwards(t *testing.T) {
	batch := &engine.Batch{}
	key := NewKey([]byte("k"))
	PutWrite(batch, key, 10, Write{Kind: KindPut, StartTS: 9, ShortValue: []byte("v")})
	PutWrite(batch, key, 20, Write{Kind: KindLock, StartTS: 15, LastChange: LastChange{CommitTS: 20, Records: 1}})
	snap := newSnapshot(t, batch)
	reader := NewReader(snap)
	defer reader.Close()
	value, found, err := reader.Get(key, 30)
	require.NoError(t, err)
	assert.True(t, found)
	assert.Equal(t, "v", string(value))
	assert.Equal(t, "k=v", scan(t, snap, ScanOptions{TS: 30}))
}
