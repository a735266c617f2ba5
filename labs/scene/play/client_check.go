// The transaction history and its invariants. Package isolation finds anomalies such as lost
// updates. The player adds three invariants from package smallworld:
//
//	ends           a read fails only by timing out
//	atomic         no transaction is committed on one key and rolled back on another
//	acknowledged   what Commit told a client is true

package main

import (
	"math"
	"slices"
	"strings"

	"tinykv/kv/sim/isolation"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
)

// The results of a read that finds no value and of a Commit whose outcome is known.
const (
	noValue   = "none"
	committed = "committed"
	failed    = "failed"
)

// pair is a key and the value a read returned for it.
type pair struct{ key, value string }

// transaction is what a client knows about its transaction.
type transaction struct {
	client  string
	startTS uint64
	reads   []pair
	result  string // the result of the real client's Commit

	// The remaining fields are for a transaction made up of individual commands.
	scripted    bool
	wanted      []string // the keys it has tried to lock or prewrite
	locked      []string // the keys it has locked and not released, primary first
	prewritten  []string
	forUpdateTS uint64 // 0 in an optimistic transaction
	commitTS    uint64
	ended       bool // it has started to commit or roll back
}

func timestamp(word string) uint64 {
	ts, err := scripttest.ParseTS(word)
	must(err)
	return ts
}

// transactionAt returns the transaction with the given start timestamp, creating one for client if
// there is none.
func (p *clientPlayer) transactionAt(startTS uint64, client string) *transaction {
	i := slices.IndexFunc(p.transactions, func(t *transaction) bool { return t.startTS == startTS })
	if i < 0 {
		i = len(p.transactions)
		p.transactions = append(p.transactions, &transaction{client: client, startTS: startTS})
	}
	return p.transactions[i]
}

// newestOf returns a client's most recent transaction, or nil.
func (p *clientPlayer) newestOf(client string) *transaction {
	for _, t := range slices.Backward(p.transactions) {
		if t.client == client {
			return t
		}
	}
	return nil
}

// observe adds a single command to the history.
func (p *clientPlayer) observe(client, command string, keys []string, result string) {
	words, _ := parse(command)
	verb := words[0]
	own := []string{"get", "scan", "lock", "prewrite", "commit", "rollback", "unlock"}
	if !slices.Contains(own, verb) || timestamp(words[1]) == txn.Latest {
		return
	}
	t := p.transactionAt(timestamp(words[1]), client)
	t.scripted = true
	switch verb {
	case "get":
		if !strings.HasPrefix(result, "KeyIsLocked") {
			t.reads = append(t.reads, pair{keys[0], result})
		}
	case "lock":
		t.forUpdateTS = timestamp(words[2])
		p.observeLocks(t, keys)
	case "prewrite":
		p.observeLocks(t, keys)
	case "commit", "rollback", "unlock":
		t.ended = true
		if result != "ok" {
			break
		}
		t.locked = slices.DeleteFunc(t.locked, func(key string) bool { return slices.Contains(keys, key) })
		if verb == "commit" {
			t.commitTS = timestamp(words[2])
		}
	}
	p.clock = max(p.clock, t.startTS, t.forUpdateTS, t.commitTS)
}

// observeLocks records which of the keys a lock or prewrite command has locked.
func (p *clientPlayer) observeLocks(t *transaction, keys []string) {
	for _, key := range keys {
		t.wanted = with(t.wanted, key)
		if lock, _ := p.Records(key); lock != nil && lock.StartTS == t.startTS {
			t.locked = with(t.locked, key)
			if lock.Kind != mvcc.KindPessimistic {
				t.prewritten = with(t.prewritten, key)
			}
		}
	}
}

// with returns a list that contains the key once.
func with(keys []string, key string) []string {
	if slices.Contains(keys, key) {
		return keys
	}
	return append(keys, key)
}

// Violations implements scene.Game. The reads come from the clients and the writes from the store.
func (p *clientPlayer) Violations() []scene.Violation {
	var history []isolation.Transaction
	for _, t := range p.transactions {
		history = append(history, p.checkOutcome(t))
	}
	for _, a := range isolation.Check(history) {
		var names []string
		for _, t := range a.Transactions {
			names = append(names, t.Name)
		}
		slices.Sort(names)
		p.record(scene.Violation{
			Invariant: strings.ReplaceAll(a.Name, " ", "-"),
			Text:      "no serial order of " + strings.Join(names, " and ") + " produces these reads and writes",
			Allowed:   a.Allowed,
		})
	}
	return p.found
}

// checkOutcome checks a transaction's records and converts it for package isolation. That package
// needs unique values, so each value is represented by its writer's start timestamp.
func (p *clientPlayer) checkOutcome(t *transaction) isolation.Transaction {
	h := isolation.Transaction{Name: t.client, Begin: int64(t.startTS), End: math.MaxInt64, Outcome: isolation.Aborted}
	for _, r := range t.reads {
		h.Ops = append(h.Ops, isolation.Op{Kind: isolation.Read, Key: r.key, Values: p.writerOf(r, t.startTS)})
	}
	var committedKey, rolledBackKey string
	for _, key := range p.Keys() {
		lock, versions := p.Records(key)
		writes := lock != nil && lock.StartTS == t.startTS && isChange(lock.Kind)
		for _, v := range versions {
			switch {
			case v.StartTS != t.startTS:
			case v.Kind == mvcc.KindRollback:
				rolledBackKey = key
			default:
				committedKey = key
				writes = isChange(v.Kind)
				h.Outcome, h.End = isolation.Committed, int64(v.CommitTS)
			}
		}
		if writes {
			h.Ops = append(h.Ops, isolation.Op{Kind: isolation.Write, Key: key, Values: []int{int(t.startTS)}})
		}
	}

	switch isCommitted := committedKey != ""; {
	case isCommitted && rolledBackKey != "":
		p.violate("atomic", "%s is committed on %s but rolled back on %s", t.client, committedKey, rolledBackKey)
	case isCommitted && t.result == failed, !isCommitted && t.result == committed:
		p.violate("acknowledged", "%s was told that it had %s, but the keys say otherwise", t.client, t.result)
	}
	return h
}

func isChange(kind mvcc.Kind) bool { return kind == mvcc.KindPut || kind == mvcc.KindDelete }

// writerOf returns the start timestamp of the version returned by a read at ts, or nothing if the
// key had no version. Among versions with equal values, it picks the newest one visible to the
// read.
func (p *clientPlayer) writerOf(read pair, ts uint64) []int {
	_, versions := p.Records(read.key)
	for _, v := range versions {
		putsValue := v.Kind == mvcc.KindPut && string(v.ShortValue) == read.value
		deletesValue := v.Kind == mvcc.KindDelete && read.value == noValue
		if v.CommitTS <= ts && (putsValue || deletesValue) {
			return []int{int(v.StartTS)}
		}
	}
	if read.value == noValue {
		return nil
	}
	const noWriter = -1
	return []int{noWriter}
}
