// Runs that no person has chosen: generated transactions, and all orders of two.

package stage6b_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/sim/isolation"
	"tinykv/labs/tests/explain"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/textbook/percolator"
)

// awkwardKeys are on one store, and look like each other with a separator or a timestamp appended.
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

// Calls don't overlap here, so a map is an exact model.
func TestGeneratedCalls(t *testing.T) {
	type open struct {
		*client
		view    pairs
		written map[string]bool
	}
	run(t, 600, func(c *cluster) {
		keys := []string{"a", "b", explain.Pick(c.t, awkwardKeys...), explain.Pick(c.t, awkwardKeys...)}
		grows := explain.Grows(c.t, "keys", "versions", "bytes")
		for i := 0; grows == "bytes" && i < 2; i++ { // they differ only at the end
			keys[i] = strings.Repeat("k", 1100) + keys[i]
		}
		var more []string // keys that only large transactions write
		newest := pairs{}
		// The last commit of each key, and the last attempt.
		committedAt := map[string]uint64{}
		triedAt := map[string]uint64{}
		for _, key := range keys {
			newest[key] = absent
		}
		var slots [3]*open
		for i := range c.t.Steps(30) {
			slot := c.t.IntN(len(slots))
			kind := c.t.IntN(7)
			key := explain.Pick(c.t, keys...)
			value := explain.Pick(c.t, fmt.Sprint("v", i), absent, "", "\x00\"é")
			if grows == "bytes" && value != absent {
				value = strings.Repeat("v", c.t.Scale(0, 70_000)) + value
			}
			if grows == "versions" && c.clients < 70 && kind == 0 {
				n := c.t.Scale(1, 70)
				if committedAt[key] > 0 { // a design may leave locks to readers
					c.begin().expect(snapshot, key, newest[key])
				}
				c.crowd(key, n, true)
				newest[key] = fmt.Sprint(n)
				committedAt[key] = c.clock
				triedAt[key] = c.clock
			}
			if slots[slot] == nil {
				slots[slot] = &open{c.begin(), maps.Clone(newest), map[string]bool{}}
			}
			switch k := slots[slot]; {
			case kind < 2:
				k.expect(snapshot, key, k.view[key])
			case kind < 5:
				k.write(key, value)
				k.view[key], k.written[key] = value, true
				if grows == "keys" && len(more) == 0 {
					steps := c.Steps()
					for j := range c.t.Scale(0, 1100) {
						key := fmt.Sprintf("%c-%d", "ab"[j%2], j)
						k.write(key, key)
						k.view[key] = key
						k.written[key] = true
						newest[key] = absent
						more = append(more, key)
						c.ForgetSteps(steps)
						c.Logf("%s: Set for %d more keys", k.name, j+1)
					}
					k.quiet = len(more) > 0
				}
			default:
				_, err := k.commit()
				mayFail := false
				for _, key := range slices.Sorted(maps.Keys(k.written)) {
					c.require(conflicts, err != nil || committedAt[key] < k.startTS,
						fmt.Sprintf("Commit fails, because %.40q has changed", key), "no error")
					mayFail = mayFail || triedAt[key] >= k.startTS
					triedAt[key] = c.clock
					if err == nil {
						newest[key], committedAt[key] = k.view[key], c.clock
					}
				}
				c.require(progress, err == nil || mayFail, "Commit succeeds", "%s", explain.Error(err))
				slots[slot] = nil
			}
		}
		last := c.begin()
		steps := c.Steps()
		for _, key := range slices.Concat(keys, more) {
			c.ForgetSteps(steps)
			last.expect(snapshot, key, newest[key])
		}
	})
}

// Three clients at a time, with lost and late requests, deaths and expiry. Package isolation judges
// what they saw.
func TestGeneratedHistories(t *testing.T) {
	keys := []string{"a", "b", "c"}
	run(t, 1500, func(c *cluster) {
		var history []*isolation.Transaction
		var now int64
		// transact reads some keys, and then writes some. Each bit is a key.
		transact := func(k *client, reads, writes int) {
			now++
			record := &isolation.Transaction{Name: k.name, Begin: now}
			history = append(history, record)
			value := len(history)
			for i, key := range keys {
				if reads>>i&1 == 1 {
					got, err := k.get(key)
					c.require(progress, err == nil || k.unanswered || k.waits > patience, "Get succeeds", "%s",
						explain.Error(err))
					if err != nil {
						return
					}
					op := isolation.Op{Kind: isolation.Read, Key: key}
					if n, _ := strconv.Atoi(got); got != absent {
						op.Values = []int{n}
					}
					record.Ops = append(record.Ops, op)
				}
			}
			for i, key := range keys {
				if writes>>i&1 == 1 {
					k.write(key, strconv.Itoa(value))
					record.Ops = append(record.Ops, isolation.Op{Kind: isolation.Write, Key: key, Values: []int{value}})
				}
			}
			if _, err := k.commit(); err == nil {
				record.Outcome = isolation.Committed
			} else if !errors.Is(err, percolator.ErrUndetermined) {
				record.Outcome = isolation.Aborted
			}
			now++
			record.End = now
		}
		var clients [3]*client
		var steps [3]func() bool
		for range c.t.Steps(25) {
			slot := c.t.IntN(len(clients))
			kind := c.t.IntN(16)
			n := c.t.IntN(60)
			reads := c.t.IntN(8)
			writes := c.t.IntN(8)
			switch {
			case kind == 15:
				c.expire()
			case kind >= 13 && len(c.sent) > 0:
				c.repeat(c.sent[len(c.sent)-1-n%min(len(c.sent), 12)])
			case kind == 12 && clients[slot] != nil:
				c.Logf("the client of %s dies", clients[slot].name)
				clients[slot] = nil
			default:
				if clients[slot] == nil {
					k := c.begin()
					clients[slot], steps[slot] = k, k.background(func() { transact(k, reads, writes) })
				}
				clients[slot].fault = []fault{9: twice, 10: replyLost, 11: requestLost, 15: none}[kind]
				clients[slot].outage = n / 20
				for range 1 + n%5 {
					if !steps[slot]() {
						clients[slot] = nil
					}
				}
			}
		}
		c.expire()
		last := c.begin()
		transact(last, 7, 0)
		c.require(progress, history[len(history)-1].Outcome == isolation.Committed,
			"the last transaction can read", "it can't")
		var all []isolation.Transaction
		for _, record := range history {
			all = append(all, *record)
		}
		for _, anomaly := range isolation.Check(all) {
			c.require(isolated, anomaly.Allowed, "no anomaly but write skew", "%v", anomaly)
		}
	})
}

func TestSmallWorlds(t *testing.T) {
	type clients = [2]smallworld.Program
	writer := smallworld.Program{Writes: "ab"}
	smallworld.Check(t, "6b", isolated,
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

func (n *network) Send(key string, data []byte) ([]byte, error) {
	if n.calls++; n.calls > maxCalls {
		panic("the transaction sends requests on and on, although they fail")
	}
	request := string(data)
	execute := func(snap engine.Snapshot) (smallworld.Reply, *engine.Batch) {
		reply, writes, err := percolator.Execute(snap, []byte(request))
		if err != nil {
			panic(fmt.Sprintf("Execute of %s fails without an error of the engine: %v", explain.Text(request), err))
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
		if !errors.Is(err, smallworld.ErrRetry) {
			// the network repeats the request, so that each design meets two copies
			return []byte(reply.ID), err
		}
	}
}
