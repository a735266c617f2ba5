// Generated runs: random transactions, and all interleavings of two transactions.
//
// The cluster and its clients are in cluster_test.go. A few of the generated cases are "large";
// explain.Grows and Case.Scale enlarge only those.

package stage6b_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/sim/isolation"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/textbook/percolator"
)

// awkwardKeys are all on one store and look like one another with a separator or timestamp
// appended.
var awkwardKeys = []string{
	"a",
	"a\x00",
	"a\x00\x00\x00\x00\x00\x00\x00\x00\x07",
	"aa",
	"a/",
	"a/7",
	"a:7",
	"a@7",
	"a_7",
	"a|7",
	"a 7",
	"a0",
	"aÿ",
}

// Up to three transactions are open at a time, making random calls. Each call completes before the
// next one begins, so a map is an exact model.
func TestGeneratedCalls(t *testing.T) {
	run(t, 600, func(c *cluster) {
		m := newModel(c)
		var slots [3]*open
		for i := range c.t.Steps(30) {
			slot := c.t.IntN(len(slots))
			// "crowd and get" is a get. In some large cases, many versions of the key are committed
			// first.
			call := explain.Pick(c.t, "crowd and get", "get", "write", "write", "write", "commit", "commit")
			key := explain.Pick(c.t, m.keys...)
			value := explain.Pick(c.t, fmt.Sprint("v", i), absent, "", "\x00\"é")
			if m.grows == "bytes" && value != absent {
				value = strings.Repeat("v", c.t.Scale(0, 70_000)) + value
			}
			mayAddVersions := m.grows == "versions" && c.clients < 70
			if mayAddVersions && call == "crowd and get" {
				m.addVersions(key)
			}

			if slots[slot] == nil {
				slots[slot] = &open{client: c.begin(), view: maps.Clone(m.newest), written: map[string]bool{}}
			}
			k := slots[slot]
			switch call {
			case "crowd and get", "get":
				k.expect(snapshot, key, k.view[key])
			case "write":
				k.set(key, value)
				if m.grows == "keys" && len(m.more) == 0 {
					m.writeMoreKeys(k)
				}
			case "commit":
				m.commit(k)
				slots[slot] = nil
			}
		}

		// A final transaction must see the newest value of every key.
		last := c.begin()
		steps := c.Steps()
		for _, key := range slices.Concat(m.keys, m.more) {
			c.ForgetSteps(steps)
			last.expect(snapshot, key, m.newest[key])
		}
	})
}

// open is a transaction that has not called Commit yet.
type open struct {
	*client
	view    pairs // what it must read
	written map[string]bool
}

func (k *open) set(key, value string) {
	k.write(key, value)
	k.view[key] = value
	k.written[key] = true
}

// model is what the cluster's stores must contain.
type model struct {
	c           *cluster
	grows       string // what is large in this case: "keys", "versions", "bytes", or "" if nothing is
	keys        []string
	more        []string // keys that only large transactions write
	newest      pairs
	committedAt map[string]uint64 // per key, the clock after its last commit
	triedAt     map[string]uint64 // per key, the clock after the last attempt to commit it
}

func newModel(c *cluster) *model {
	m := &model{c: c, newest: pairs{}, committedAt: map[string]uint64{}, triedAt: map[string]uint64{}}
	m.keys = []string{"a", "b", explain.Pick(c.t, awkwardKeys...), explain.Pick(c.t, awkwardKeys...)}
	m.grows = explain.Grows(c.t, "keys", "versions", "bytes")
	if m.grows == "bytes" { // two long keys that differ only at the end
		prefix := strings.Repeat("k", 1100)
		m.keys[0], m.keys[1] = prefix+"a", prefix+"b"
	}
	for _, key := range m.keys {
		m.newest[key] = absent
	}
	return m
}

// addVersions commits many versions of a key.
func (m *model) addVersions(key string) {
	c := m.c
	n := c.t.Scale(1, 70)
	if m.committedAt[key] > 0 { // a design may leave a commit's locks for a reader to resolve
		c.begin().expect(snapshot, key, m.newest[key])
	}
	const allCommit = true
	c.crowd(key, n, allCommit)
	m.newest[key] = fmt.Sprint(n)
	m.committedAt[key] = c.clock
	m.triedAt[key] = c.clock
}

// writeMoreKeys makes a transaction write many new keys on both stores, logged as one story line.
func (m *model) writeMoreKeys(k *open) {
	c := m.c
	steps := c.Steps()
	for i := range c.t.Scale(0, 1100) {
		key := fmt.Sprintf("%c-%d", 'a'+i%2, i)
		k.set(key, key)
		m.newest[key] = absent
		m.more = append(m.more, key)
		c.ForgetSteps(steps)
		c.Logf("%s: Set for %d more keys", k.name, i+1)
	}
	k.quiet = len(m.more) > 0
}

// commit commits a transaction. The commit must fail if another transaction has committed one of
// the written keys since this one started. It may also fail if another transaction has tried and
// failed to commit one of those keys.
func (m *model) commit(k *open) {
	c := m.c
	_, err := k.commit()
	mayFail := false
	for _, key := range slices.Sorted(maps.Keys(k.written)) {
		c.require(conflicts, err != nil || m.committedAt[key] < k.startTS,
			fmt.Sprintf("Commit fails, because %.40q has changed", key), "no error")
		mayFail = mayFail || m.triedAt[key] >= k.startTS
		m.triedAt[key] = c.clock
		if err == nil {
			m.newest[key] = k.view[key]
			m.committedAt[key] = c.clock
		}
	}
	c.require(progress, err == nil || mayFail, "Commit succeeds", "%s", explain.Error(err))
}

// history records what transactions have read and written.
type history struct {
	records []*isolation.Transaction
	now     int64 // a logical clock for transaction start and end times
}

// transact runs a transaction that reads some of the keys a, b and c, writes some, and commits.
// reads and writes are key sets: bit 0 stands for a, bit 1 for b, and bit 2 for c. The recorded
// outcome remains isolation.Unknown if the client dies or can't determine it.
func (h *history) transact(k *client, reads, writes int) {
	h.now++
	record := &isolation.Transaction{Name: k.name, Begin: h.now}
	h.records = append(h.records, record)
	value := len(h.records) // each transaction writes its own number

	for _, key := range keysOf(reads) {
		got, err := k.get(key)
		mayFail := k.unanswered || k.waits > maxWaits
		k.c.require(progress, err == nil || mayFail, "Get succeeds", "%s", explain.Error(err))
		if err != nil {
			return
		}
		op := isolation.Op{Kind: isolation.Read, Key: key}
		if got != absent {
			n, _ := strconv.Atoi(got)
			op.Values = []int{n}
		}
		record.Ops = append(record.Ops, op)
	}
	for _, key := range keysOf(writes) {
		k.write(key, strconv.Itoa(value))
		record.Ops = append(record.Ops, isolation.Op{Kind: isolation.Write, Key: key, Values: []int{value}})
	}

	_, err := k.commit()
	if err == nil {
		record.Outcome = isolation.Committed
	} else if !errors.Is(err, percolator.ErrUndetermined) {
		record.Outcome = isolation.Aborted
	}
	h.now++
	record.End = h.now
}

// keysOf returns the keys whose bits are set.
func keysOf(bits int) (keys []string) {
	for i, key := range []string{"a", "b", "c"} {
		if bits>>i&1 == 1 {
			keys = append(keys, key)
		}
	}
	return keys
}

// ruleOfAnomaly maps an anomaly from package isolation to the rule it breaks. The other anomalies
// are cycles, which can have any cause.
var ruleOfAnomaly = map[string]explain.Rule{
	"unknown value":     snapshot,
	"unrepeatable read": snapshot,
	"stale read":        snapshot,
	"read skew":         snapshot,
	"lost update":       conflicts,
	"dirty write":       conflicts,
	"fractured read":    atomic,
	"aborted read":      truthful,
	"lost write":        truthful,
}

// Three clients run concurrently. Requests are lost or delayed, clients die, and locks expire.
// Package isolation then checks what the transactions read and wrote.
func TestGeneratedHistories(t *testing.T) {
	faultOfKind := map[int]fault{9: twice, 10: replyLost, 11: requestLost} // other kinds have no fault
	run(t, 1500, func(c *cluster) {
		var h history
		var clients [3]*client
		var steps [3]func() bool

		// Each step draws one of 16 kinds. Kind 15 expires the locks, 13 and 14 repeat a recent
		// request, and 12 kills a client. All other kinds advance a client by a few steps.
		for range c.t.Steps(25) {
			slot := c.t.IntN(len(clients))
			kind := c.t.IntN(16)
			n := c.t.IntN(60) // each kind derives its own parameters from n
			reads := c.t.IntN(8)
			writes := c.t.IntN(8)
			switch {
			case kind == 15:
				c.expire()
			case kind >= 13 && len(c.sent) > 0:
				age := n % min(len(c.sent), 12)
				c.repeat(c.sent[len(c.sent)-1-age])
			case kind == 12 && clients[slot] != nil:
				c.Logf("%s's client dies", clients[slot].name)
				clients[slot] = nil
			default:
				if clients[slot] == nil {
					k := c.begin()
					clients[slot] = k
					steps[slot] = k.background(func() { h.transact(k, reads, writes) })
				}
				clients[slot].fault = faultOfKind[kind]
				clients[slot].outage = n / 20 // 0 to 2
				for range 1 + n%5 {
					if more := steps[slot](); !more {
						clients[slot] = nil
					}
				}
			}
		}

		// A final transaction reads all keys.
		c.expire()
		last := c.begin()
		const allKeys, noKeys = 0b111, 0
		h.transact(last, allKeys, noKeys)
		c.require(progress, h.records[len(h.records)-1].Outcome == isolation.Committed,
			"the last transaction can read", "it can't")

		var all []isolation.Transaction
		for _, record := range h.records {
			all = append(all, *record)
		}
		for _, anomaly := range isolation.Check(all) {
			rule := cmp.Or(ruleOfAnomaly[anomaly.Name], isolated)
			c.require(rule, anomaly.Allowed, "no anomalies except write skew", "%v", anomaly)
		}
	})
}

// Package smallworld tries all interleavings of two transactions. In a Program, each letter is a
// key.
func TestSmallWorlds(t *testing.T) {
	type clients = [2]smallworld.Program
	writer := smallworld.Program{Writes: "ab"}
	rules := smallworld.Rules{
		Ends: progress, Atomic: atomic, Acknowledged: truthful, LostUpdate: conflicts, Snapshot: snapshot,
	}
	smallworld.Check(t, "6b", rules,
		smallworld.World{
			Name:     "a writer and a reader",
			Protocol: protocol{},
			Clients:  clients{writer, {Reads: "ba", Waits: 1}},
			Timeout:  true,
			Expiry:   true,
		},
		smallworld.World{
			Name:     "two writers of b",
			Protocol: protocol{},
			Clients:  clients{writer, {Writes: "b"}},
			Timeout:  true,
			Expiry:   true,
		},
		smallworld.World{
			Name:     "two writers of a",
			Protocol: protocol{},
			Clients:  clients{writer, {Writes: "a"}},
			Timeout:  true,
			Expiry:   true,
		},
	)
}

// protocol implements smallworld.Protocol.
type protocol struct{}

func (protocol) Begin(n smallworld.Network) (smallworld.Transaction, uint64, error) {
	ts := n.Timestamp()
	return transaction{percolator.Begin(&network{Network: n}, ts)}, ts, nil
}

func (protocol) Read(n smallworld.Network, ts uint64, keys []string) (map[string]string, error) {
	return transaction{percolator.Begin(&network{Network: n}, ts)}.Read(keys)
}

// transaction implements smallworld.Transaction.
type transaction struct{ txn percolator.Transaction }

func (t transaction) Read(keys []string) (map[string]string, error) {
	values := map[string]string{}
	for _, key := range keys {
		value, found, err := t.txn.Get(key)
		if err != nil {
			return nil, err
		}
		if found {
			values[key] = value
		}
	}
	return values, nil
}

func (t transaction) Commit(keys []string, value string) (uint64, error) {
	for _, key := range keys {
		t.txn.Set(key, value)
	}
	ts, err := t.txn.Commit()
	if errors.Is(err, percolator.ErrUndetermined) {
		err = smallworld.ErrUndetermined
	}
	return ts, err
}

func (transaction) Finish() {}

// network implements percolator.Cluster.
type network struct {
	smallworld.Network
	calls int
}

// Send hands a request to package smallworld's search, which decides when to execute it.
func (n *network) Send(key string, data []byte) ([]byte, error) {
	n.calls++
	if n.calls > maxCalls {
		panic("the transaction keeps sending requests even though they fail")
	}
	request := string(data)
	execute := func(snap engine.Snapshot) (smallworld.Reply, *engine.Batch) {
		reply, writes, err := percolator.Execute(snap, []byte(request))
		if err != nil {
			panic(fmt.Sprintf("Execute of %s fails without an engine error: %v", explain.Text(request), err))
		}
		return smallworld.Reply{Text: explain.Text(string(reply)), ID: string(reply)}, writes
	}
	for {
		reply, err := n.Network.Send(smallworld.Request{
			Region:  smallworld.RegionOf(key),
			Text:    explain.Text(request),
			ID:      key + request,
			Writes:  true,
			Execute: execute,
		})
		// On ErrRetry, the loop resends the request so that a store receives two copies even if the
		// student's client never retries.
		if !errors.Is(err, smallworld.ErrRetry) {
			return []byte(reply.ID), err
		}
	}
}
