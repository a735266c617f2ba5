// Versions: which transaction wrote what another one read, and how a key's versions are ordered.

package isolation

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

// checker holds the state of one Check call. Transactions are numbered by their position in the
// history.
type checker struct {
	txns      []Transaction
	committed []bool
	keys      map[string]*keyVersions
	graph     graph
	anomalies []Anomaly
}

// keyVersions is what all transactions reveal about a key. A version of the key is identified by
// the last value written or appended. Version 0 is the initial state, with no value.
type keyVersions struct {
	list   bool          // the key is a list, not a register
	writes map[int]write // by value
	reads  []read        // all transactions' reads, excluding their own writes
}

// write records which transaction wrote a value.
type write struct {
	txn  int
	last bool // the transaction doesn't write the key again
}

// read is what a transaction saw of other transactions' writes to one key.
type read struct {
	txn    int
	values []int
	writes bool // the transaction also writes the key and commits
}

// version returns the version that the read saw.
func (r *read) version() int {
	if len(r.values) == 0 {
		return 0
	}
	return r.values[len(r.values)-1]
}

func (c *checker) sortedKeys() []string { return slices.Sorted(maps.Keys(c.keys)) }

// indexWrites populates c.keys and records the writer of each value.
func (c *checker) indexWrites() {
	for i, t := range c.txns {
		previous := map[string]int{} // the last value this transaction wrote, by key
		for _, o := range t.Ops {
			k := c.keys[o.Key]
			if k == nil {
				k = &keyVersions{writes: map[int]write{}}
				c.keys[o.Key] = k
			}
			if o.Kind == Read {
				continue
			}
			value := o.Values[0]
			if _, twice := k.writes[value]; twice || value == 0 {
				panic(fmt.Sprintf("isolation: %v by %s: a key's values must be distinct and not 0", o, t.Name))
			}
			k.list = o.Kind == Append
			k.writes[value] = write{txn: i, last: true}
			if before, again := previous[o.Key]; again { // the transaction overwrites its own value
				k.writes[before] = write{txn: i, last: false}
			}
			previous[o.Key] = value
		}
	}
}

// collectReads collects the reads of all transactions. A program acts on what it reads before it
// commits, so even a transaction that never commits needs a snapshot. Such a transaction counts as
// read-only.
func (c *checker) collectReads() {
	for i, t := range c.txns {
		c.committed[i] = c.committed[i] || t.Outcome == Committed
		reads := c.readsOf(i)
		for _, key := range slices.Sorted(maps.Keys(reads)) {
			c.addRead(key, reads[key])
		}
	}
	for _, k := range c.keys {
		for i, r := range k.reads {
			k.reads[i].writes = r.writes && c.committed[r.txn]
		}
	}
}

// addRead adds a read and reports any values it should not have seen. The read proves that the
// writers of its values committed.
func (c *checker) addRead(key string, r read) {
	k := c.keys[key]
	k.reads = append(k.reads, r)
	for _, value := range r.values {
		w, known := k.writes[value]
		switch {
		case !known:
			c.report("unknown value", fmt.Sprintf("%s=%d was never written", key, value), r.txn)
		case c.txns[w.txn].Outcome == Aborted:
			text := fmt.Sprintf("%s=%d was written by a transaction that was rolled back", key, value)
			c.report("aborted read", text, w.txn, r.txn)
		default:
			c.committed[w.txn] = true
		}
	}

	// If a read's version comes from another transaction, it must be that transaction's last write
	// to the key.
	w := k.writes[r.version()]
	writtenByOther := r.version() != 0 && w.txn != r.txn
	if writtenByOther && !w.last {
		text := fmt.Sprintf("%s=%d was overwritten by the transaction that wrote it", key, r.version())
		c.report("intermediate read", text, w.txn, r.txn)
	}
}

// readsOf returns a transaction's reads of other transactions' writes, by key. It keeps the first
// such read of each key. It reports any read that misses the transaction's own writes or differs
// from the first read.
func (c *checker) readsOf(txn int) map[string]read {
	reads := map[string]read{}
	own := map[string][]int{} // the values that the transaction has written so far
	for _, o := range c.txns[txn].Ops {
		switch o.Kind {
		case Append:
			own[o.Key] = append(own[o.Key], o.Values[0])
		case Write:
			own[o.Key] = o.Values
		case Read:
			others, seesOwn := cutSuffix(o.Values, own[o.Key])
			// Once a transaction has written a register, it no longer sees other transactions'
			// values.
			seesOthers := c.keys[o.Key].list || len(own[o.Key]) == 0
			before, again := reads[o.Key]
			differs := again && seesOthers && !slices.Equal(before.values, others)
			if !seesOwn || differs {
				text := fmt.Sprintf("%v is inconsistent with the transaction's earlier reads and writes", o)
				c.report("unrepeatable read", text, txn)
			}
			if !again && seesOthers {
				reads[o.Key] = read{txn: txn, values: others}
			}
		}
	}
	for key, r := range reads {
		r.writes = len(own[key]) > 0
		reads[key] = r
	}
	return reads
}

// cutSuffix is like strings.CutSuffix, but for a list of values.
func cutSuffix(values, suffix []int) (before []int, found bool) {
	n := len(values) - len(suffix)
	if n < 0 || !slices.Equal(values[n:], suffix) {
		return values, false
	}
	return values[:n], true
}

// connect adds the dependencies that arise from a key.
func (c *checker) connect(key string, k *keyVersions) {
	readers := map[int][]read{} // by version
	for _, r := range k.reads {
		readers[r.version()] = append(readers[r.version()], r)
	}
	c.findLostUpdates(key, readers)

	// Other transactions may see version 0 and the last write of each committed transaction.
	versions := []int{0}
	for _, value := range slices.Sorted(maps.Keys(k.writes)) {
		if w := k.writes[value]; w.last && c.committed[w.txn] {
			versions = append(versions, value)
		}
	}
	writes := versions[1:] // excluding version 0
	var next func(version int) []int
	if k.list {
		next = c.nextInList(key, k, writes)
	} else {
		next = c.nextInRegister(k, writes, readers)
	}

	for _, version := range versions {
		writer := noWriter
		if version != 0 {
			writer = k.writes[version].txn
		}
		for _, r := range readers[version] {
			c.graph.add(writer, r.txn, link{kind: wr, key: key, value: version})
		}
		for _, after := range next(version) {
			overwriter := k.writes[after].txn
			c.graph.add(writer, overwriter, link{kind: ww, key: key, value: after})
			for _, r := range readers[version] {
				if c.committed[r.txn] || !c.txns[r.txn].Locking {
					c.graph.add(r.txn, overwriter, link{kind: rw, key: key, value: after})
				}
			}
		}
	}
}

// findLostUpdates finds transactions that read the same version and then replaced it: the second
// one to commit didn't see the first.
func (c *checker) findLostUpdates(key string, readers map[int][]read) {
	for _, version := range slices.Sorted(maps.Keys(readers)) {
		var writers []int
		for _, r := range readers[version] {
			if r.writes {
				writers = append(writers, r.txn)
			}
		}
		if len(writers) > 1 {
			sharedRead := Op{Key: key}
			if version != 0 { // 0 means that the key had no value
				sharedRead.Values = []int{version}
			}
			text := fmt.Sprintf("after %v each transaction wrote %s, and only one of the writes counts",
				sharedRead, key)
			c.report("lost update", text, writers...)
		}
	}
}

// nextInList returns a function that maps a version of a list to its possible successors. The
// longest read determines the version order. A write missing from that read either came later or
// was lost, so it counts as a successor of the read's last version.
func (c *checker) nextInList(key string, k *keyVersions, writes []int) func(version int) []int {
	var longest read
	for _, r := range k.reads {
		if len(r.values) > len(longest.values) {
			longest = r
		}
	}

	// Every read must be a prefix of the longest read.
	for _, r := range k.reads {
		if !slices.Equal(r.values, longest.values[:len(r.values)]) {
			c.report("forked list", fmt.Sprintf("the two reads of %s disagree about its prefix", key),
				r.txn, longest.txn)
			break
		}
	}

	order := append([]int{0}, longest.values...)
	unread := slices.DeleteFunc(slices.Clone(writes), func(value int) bool { return slices.Contains(order, value) })
	next := map[int][]int{order[len(order)-1]: unread}
	for i := 1; i < len(order); i++ {
		next[order[i-1]] = order[i : i+1]
	}
	return func(version int) []int { return next[version] }
}

// nextInRegister returns a function that maps a version of a register to its possible successors.
// If a transaction read the version and then wrote the register, that write is the successor.
// Otherwise only real time orders the writes. A writer that began after the version was committed
// is a successor unless another such writer ended before it began.
//
// nextInRegister sorts writes in place by the start time of each value's transaction.
func (c *checker) nextInRegister(k *keyVersions, writes []int, readers map[int][]read) func(version int) []int {
	written := map[int]int{} // values by transaction
	for _, value := range writes {
		written[k.writes[value].txn] = value
	}
	begin := func(value int) int64 { return c.txns[k.writes[value].txn].Begin }
	slices.SortStableFunc(writes, func(a, b int) int { return cmp.Compare(begin(a), begin(b)) })
	return func(version int) []int {
		for _, r := range readers[version] {
			if r.writes {
				return []int{written[r.txn]}
			}
		}

		committedAt := int64(math.MinInt64)
		if version != 0 {
			committedAt = c.end(k.writes[version].txn)
		}
		var next []int
		earliestEnd := int64(math.MaxInt64) // earliest end time of the transactions in next
		for _, value := range writes {
			if begin(value) > earliestEnd {
				break // this write and all later ones come after a write in next
			}
			if begin(value) > committedAt {
				next = append(next, value)
				earliestEnd = min(earliestEnd, c.end(k.writes[value].txn))
			}
		}
		return next
	}
}

// end returns the time by which a committed transaction had certainly ended. It returns
// math.MaxInt64 if the client never learned of the commit.
func (c *checker) end(txn int) int64 {
	if c.txns[txn].Outcome != Committed {
		return math.MaxInt64
	}
	return c.txns[txn].End
}
