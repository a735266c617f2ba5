// These tests run random transactions on a small in-memory database. For each anomaly, the database
// is given a bug that causes it, and Check must find the anomaly.

package isolation

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// database provides snapshot isolation unless one of its first four fields is set.
type database struct {
	// visible reports whether a reader sees another transaction's write. The default is inSnapshot.
	visible func(reader *Transaction, r record) bool
	// timestamp orders the versions of a key. The default is the commit time.
	timestamp       func(r record) int64
	ignoreConflicts bool // a transaction commits even after a write conflict
	flipBits        int  // a mask of the bits to flip in each stored value

	records []record
}

// record is a write, regardless of its transaction's outcome.
type record struct {
	Op
	txn   *Transaction
	at    int64 // when the client issued it
	again bool  // the transaction had already written the key
}

func (r record) committedBefore(time int64) bool {
	return r.txn.Outcome == Committed && r.txn.End < time
}

func inSnapshot(reader *Transaction, r record) bool { return r.committedBefore(reader.Begin) }

// lag is a replica's delay or a clock's error. It is as long as a few transactions.
const lag = 40

// site returns which of two servers runs a transaction.
func site(t *Transaction) int64 { return t.Begin % 2 }

// bugs lists the name of each anomaly, a bug that causes it, and a database with that bug.
var bugs = []struct {
	anomaly, bug string
	database
}{
	{"lost update", "commits don't check for conflicts", database{ignoreConflicts: true}},
	{"dirty write", "writes take no locks",
		database{ignoreConflicts: true, timestamp: func(r record) int64 { return r.at }}},
	{"forked list", "concurrent writes are merged in the order of their start timestamps",
		database{ignoreConflicts: true, timestamp: func(r record) int64 { return r.txn.Begin }}},
	{"reversed order", "commit timestamps come from two clocks",
		database{timestamp: func(r record) int64 { return r.txn.End + lag*site(r.txn) }}},
	{"unknown value", "values have no checksum", database{flipBits: 1 << 20}},
	{"aborted read", "a rollback leaves the values", database{visible: func(reader *Transaction, r record) bool {
		// A transaction's outcome is Unknown only while it is running.
		return r.txn.Outcome != Unknown && r.txn.End < reader.Begin
	}}},
	{"intermediate read", "a commit stores only the first write of a key",
		database{visible: func(reader *Transaction, r record) bool {
			return inSnapshot(reader, r) && !r.again
		}}},
	{"circular information flow", "reads return uncommitted values",
		database{visible: func(_ *Transaction, r record) bool {
			return r.txn.Outcome != Aborted
		}}},
	{"unrepeatable read", "each read has its own snapshot", database{visible: func(_ *Transaction, r record) bool {
		return r.txn.Outcome == Committed
	}}},
	{"read skew", "snapshots are ordered by start timestamps",
		database{visible: func(reader *Transaction, r record) bool {
			return r.txn.Outcome == Committed && r.txn.Begin < reader.Begin
		}}},
	{"fractured read", "reads ignore the locks of secondary keys",
		database{visible: func(reader *Transaction, r record) bool {
			isPrimary := r.Key == r.txn.Ops[0].Key
			return r.committedBefore(reader.Begin-lag) || (inSnapshot(reader, r) && isPrimary)
		}}},
	{"long fork", "two servers replicate to each other asynchronously",
		database{visible: func(reader *Transaction, r record) bool {
			sameSite := site(reader) == site(r.txn)
			return r.committedBefore(reader.Begin-lag) || (inSnapshot(reader, r) && sameSite)
		}}},
	{"stale read", "a lagging follower serves the reads", database{visible: func(reader *Transaction, r record) bool {
		return r.committedBefore(reader.Begin - lag)
	}}},
	{"lost write", "one server acknowledges commits without storing them",
		database{visible: func(reader *Transaction, r record) bool {
			return inSnapshot(reader, r) && site(r.txn) == 0
		}}},
}

// A bug can cause several anomalies. The histories are kept short so that one anomaly doesn't
// always mask another.
func TestEachAnomalyIsFoundInADatabaseWithABug(t *testing.T) {
	const steps = 80
	for _, b := range bugs {
		t.Run(b.anomaly, func(t *testing.T) {
			found := map[string]int{}
			for seed := uint64(0); seed < 20_000 && found[b.anomaly] == 0; seed++ {
				for _, a := range Check(b.run(seed, steps)) {
					found[a.Name]++
				}
			}
			assert.Contains(t, found, b.anomaly, b.bug)
		})
	}
}

func TestSnapshotIsolationHasNoForbiddenAnomaly(t *testing.T) {
	const steps = 400
	skews := 0
	for seed := range uint64(300) {
		for _, a := range Check(database{}.run(seed, steps)) {
			require.True(t, a.Allowed, "seed %d: %v", seed, a)
			skews++
		}
	}
	assert.NotZero(t, skews, "histories with a write skew")
}

// run runs concurrent transactions on two registers and two lists in a copy of the database and
// returns their history. Each step begins a transaction, adds an operation to one, or commits one.
// No new transactions begin after the given number of steps.
func (d database) run(seed uint64, steps int64) (history []Transaction) {
	const (
		maxRunning        = 4
		opsPerTransaction = 4
	)
	random := rand.New(rand.NewPCG(seed, 0))
	keys := []string{"r1", "r2", "l1", "l2"}
	var running []*Transaction
	for now := int64(1); now <= steps || len(running) > 0; now++ {
		if now <= steps && len(running) < maxRunning {
			running = append(running, &Transaction{Name: "T" + strconv.Itoa(int(now)), Begin: now})
			continue
		}
		i := random.IntN(len(running))
		txn := running[i]
		key := keys[random.IntN(len(keys))]
		switch {
		case len(txn.Ops) == opsPerTransaction:
			d.commit(txn, now)
			history = append(history, *txn)
			running = slices.Delete(running, i, i+1)
		case random.IntN(2) == 0:
			d.read(txn, key)
		default:
			d.write(txn, key, now)
		}
	}
	return history
}

// read adds a read of key to txn. The read sees other transactions' visible writes in timestamp
// order, followed by the transaction's own writes.
func (d *database) read(txn *Transaction, key string) {
	visible, timestamp := d.visible, d.timestamp
	if visible == nil {
		visible = inSnapshot
	}
	if timestamp == nil {
		timestamp = func(r record) int64 { return r.txn.End }
	}

	var others, own []record
	for _, r := range d.records {
		switch {
		case r.Key != key: // skip the record
		case r.txn == txn:
			own = append(own, r)
		case visible(txn, r):
			others = append(others, r)
		}
	}
	slices.SortStableFunc(others, func(a, b record) int { return cmp.Compare(timestamp(a), timestamp(b)) })

	var values []int
	for _, r := range append(others, own...) {
		if r.Kind == Write {
			values = nil
		}
		values = append(values, r.Values[0]^d.flipBits)
	}
	txn.Ops = append(txn.Ops, Op{Kind: Read, Key: key, Values: values})
}

// write adds a write of key to txn, or an append if the key is a list (l1 or l2). The value is the
// current time, which is unique.
func (d *database) write(txn *Transaction, key string, now int64) {
	op := Op{Kind: Write, Key: key, Values: []int{int(now)}}
	if key[0] == 'l' {
		op.Kind = Append
	}
	d.records = append(d.records, record{Op: op, txn: txn, at: now, again: hasWritten(txn, key)})
	txn.Ops = append(txn.Ops, op)
}

// commit finishes txn. It aborts txn if, since txn began, another transaction has committed a key
// that txn writes.
func (d *database) commit(txn *Transaction, now int64) {
	conflict := slices.ContainsFunc(d.records, func(r record) bool {
		committedMeanwhile := r.txn.Outcome == Committed && r.txn.End > txn.Begin
		return committedMeanwhile && hasWritten(txn, r.Key)
	})
	txn.End = now
	txn.Outcome = Committed
	if conflict && !d.ignoreConflicts {
		txn.Outcome = Aborted
	}
}

func hasWritten(txn *Transaction, key string) bool {
	return slices.ContainsFunc(txn.Ops, func(o Op) bool { return o.Kind != Read && o.Key == key })
}
