// Anomalies: their names and explanations.
//
// Many anomalies are dependency cycles between transactions. Transaction A comes before B if:
//
//	ww  B overwrote what A wrote
//	wr  B read what A wrote
//	rw  B overwrote what A read
//	rt  A was committed before B began, in real time

package isolation

import (
	"fmt"
	"slices"
	"strings"
)

// Anomaly is something that doesn't happen when transactions run serially.
type Anomaly struct {
	Name         string
	Allowed      bool // under snapshot isolation
	Explanation  string
	Transactions []Transaction // the transactions involved
	Dependencies []string      // the edges of a cycle, one per transaction: why it comes before the next
}

// String returns the anomaly as several lines of text.
func (a Anomaly) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %s\n", a.Name, a.Explanation)
	for _, t := range a.Transactions {
		fmt.Fprintf(&text, "    %v\n", &t)
	}
	for _, d := range a.Dependencies {
		fmt.Fprintf(&text, "  %s\n", d)
	}
	return text.String()
}

// Check returns the anomalies in a history. It first looks for anomalies visible in a single key or
// transaction. If there are none, it looks for dependency cycles and returns the shortest one. It
// returns an allowed anomaly only if there is no other.
//
// It panics if two writes to a key have the same value.
func Check(history []Transaction) []Anomaly {
	c := &checker{txns: history, committed: make([]bool, len(history)), keys: map[string]*keyVersions{}}
	c.graph.links = make([][]link, len(history))
	c.indexWrites()
	c.collectReads()
	for _, key := range c.sortedKeys() {
		c.connect(key, c.keys[key])
	}
	c.connectTime()
	if len(c.anomalies) == 0 {
		c.findCycle()
	}
	return c.anomalies
}

// report adds an anomaly. txns are the indexes in c.txns of the transactions involved.
func (c *checker) report(name, explanation string, txns ...int) {
	a := Anomaly{Name: name, Explanation: explanation}
	for _, txn := range txns {
		a.Transactions = append(a.Transactions, c.txns[txn])
	}
	c.anomalies = append(c.anomalies, a)
}

// findCycle reports the shortest cycle of the worst kind. The filters are ordered from the worst
// kind to write skew, which snapshot isolation allows. Only the last filter allows two consecutive
// rw links.
func (c *checker) findCycle() {
	for _, f := range []filter{
		{kinds: []kind{ww}},
		{kinds: []kind{ww, wr}},
		{kinds: []kind{ww, wr, rw}},
		{kinds: []kind{ww, wr, rt}},
		{kinds: []kind{ww, wr, rw, rt}},
		{kinds: []kind{ww, wr, rw}, writeSkew: true},
	} {
		cycle := c.graph.shortestCycle(f)
		if cycle == nil {
			continue
		}
		cycle = c.withoutMoments(cycle)
		name, explanation := c.name(cycle)
		var txns []int
		for _, l := range cycle {
			txns = append(txns, l.from)
		}
		c.report(name, explanation, txns...)
		a := &c.anomalies[len(c.anomalies)-1]
		a.Allowed = f.writeSkew
		for _, l := range cycle {
			a.Dependencies = append(a.Dependencies, c.describe(l))
		}
		return
	}
}

// withoutMoments returns the cycle with only transactions as nodes. The graph also has a node for
// the moment of each commit, and an rt dependency passes through a chain of such moments (see
// graph). withoutMoments replaces each chain with a single link.
func (c *checker) withoutMoments(cycle []link) []link {
	isTxn := func(l link) bool { return l.from < len(c.txns) } // higher-numbered nodes are moments

	// Go around the cycle, starting at a transaction.
	first := slices.IndexFunc(cycle, isTxn)
	var short []link
	for _, l := range slices.Concat(cycle[first:], cycle[:first]) {
		if isTxn(l) {
			short = append(short, l)
		} else {
			short[len(short)-1].to = l.to
		}
	}
	return short
}

// name returns the usual name for a cycle and what it means.
func (c *checker) name(cycle []link) (name, explanation string) {
	count := map[kind]int{}
	for _, l := range cycle {
		count[l.kind]++
	}
	switch {
	case hasTwoRWInARow(cycle):
		return "write skew", "each read what another then changed, and all committed; snapshot isolation allows this"
	case count[rt] > 0 && count[rw] == 0:
		return "reversed order", "a transaction is ordered before one that had already committed when it began"
	case count[rt] > 0 && c.isLost(cycle):
		return "lost write", "a committed write is invisible to a transaction that began later, and to all others"
	case count[rt] > 0:
		return "stale read", "a transaction misses a write that had been committed when it began"
	case count[rw] > 1:
		return "long fork", "transactions see independent writes in different orders"
	case count[rw] == 1 && count[wr] == 1 && len(cycle) == 2:
		return "fractured read", "a transaction sees one of another transaction's writes but misses another"
	case count[rw] == 1:
		return "read skew", "a transaction sees the effect of a write that it misses"
	case count[wr] > 0:
		return "circular information flow", "transactions have read or overwritten what the others wrote, in a cycle"
	default:
		return "dirty write", "transactions overwrote each other's writes"
	}
}

func hasTwoRWInARow(cycle []link) bool {
	for i, l := range cycle {
		next := cycle[(i+1)%len(cycle)]
		if l.kind == rw && next.kind == rw {
			return true
		}
	}
	return false
}

// isLost reports whether a transaction in the cycle misses a write that no transaction has read.
func (c *checker) isLost(cycle []link) bool {
	for _, l := range cycle {
		hasValue := func(r read) bool { return slices.Contains(r.values, l.value) }
		if l.kind == rw && !slices.ContainsFunc(c.keys[l.key].reads, hasValue) {
			return true
		}
	}
	return false
}

func (c *checker) describe(l link) string {
	from, to := c.txns[l.from].Name, c.txns[l.to].Name
	why := ""
	switch l.kind {
	case ww:
		why = fmt.Sprintf("%s wrote %s=%d after %s wrote %s", to, l.key, l.value, from, l.key)
	case wr:
		why = fmt.Sprintf("%s read %s=%d, which %s wrote", to, l.key, l.value, from)
	case rw:
		why = fmt.Sprintf("%s read %s before %s wrote %s=%d", from, l.key, to, l.key, l.value)
	case rt:
		why = fmt.Sprintf("%s was committed before %s began", from, to)
	}
	return fmt.Sprintf("%s ──%v──► %s  %s", from, l.kind, to, why)
}
