// Moves for transactions. A call into the real client chooses its own next request. A transaction
// that a script started with individual commands has no program, so the reader chooses from the
// commands that the protocol allows.

package main

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
	"tinykv/labs/tests/smallworld"
)

// maxClients keeps the lanes in the message panel from overlapping.
const maxClients = 6

// Moves implements scene.Game.
func (p *clientPlayer) Moves() []scene.Move {
	var m menu
	for _, name := range p.Clients() {
		if p.IsDead(name) {
			continue
		}
		m.about(name)
		t := p.newestOf(name)
		isScripted := t != nil && t.scripted && (!t.ended || len(t.locked) > 0)
		if p.calls[name] == nil && !p.IsWaiting(name) && !isScripted {
			continue
		}
		m.offer("Kill", name+": dies", "%s dies. Its locks remain.", name)
		switch {
		case p.calls[name] != nil:
			offerCall(&m, p.calls[name])
		case !p.IsWaiting(name):
			p.offerCommands(&m, t)
		}
	}

	m.about("")
	if len(p.runnable())+len(p.copies) > 0 {
		m.offer("Let everything settle", "settle", "The clients run to completion, one after another.")
	}
	if slices.ContainsFunc(p.Keys(), p.hasLiveLock) {
		m.offer("Let locks expire", "expire", "An hour passes, so all locks outlive their time to live.")
	}
	p.offerNewClient(&m)
	for i, c := range p.copies {
		m.aboutMessage(flightOf(c.client, c.Request))
		m.offer("Deliver", line("deliver", i+1), "The network delivers a copy of %s.", m.message())
		m.offer("Drop", line("drop", i+1), "The network loses a copy of %s.", m.message())
	}
	return m.moves
}

func (p *clientPlayer) hasLiveLock(key string) bool {
	lock, _ := p.Records(key)
	return lock != nil && p.clock < lock.StartTS+scripttest.Hour
}

// offerCall offers the moves for a paused call. Its next request is shown as a message in flight.
func offerCall(m *menu, c *call) {
	step := c.name + ": Step"
	if c.next == nil {
		m.offer("Begin", step, "%s begins and gets its start timestamp.", c.name)
		return
	}
	m.aboutMessage(flightOf(c.name, *c.next))
	request := m.message()
	m.offer("Deliver", step, "The network delivers %s and the reply.", request)
	m.offer("Drop", step+" --lose=request", "The network loses %s.", request)
	m.offer("Drop reply", step+" --lose=reply", "The network delivers %s, but loses the reply.", request)
	m.offer("Duplicate", c.name+": Duplicate", "The network duplicates %s.", request)
}

// flightOf returns a client's request as a message in flight, named after its command. Its
// timestamps are labelled as they are in a key's boxes.
func flightOf(client string, r smallworld.Request) scene.Flight {
	words := strings.Fields(textOf(r))
	var keys, timestamps []string
	for i, word := range words[1:] {
		_, err := scripttest.ParseTS(word)
		switch {
		case err == nil && i == 0:
			timestamps = append(timestamps, "start "+word)
		case err == nil:
			timestamps = append(timestamps, "commit "+word)
		default:
			keys = append(keys, word)
		}
	}
	detail := strings.Join(slices.Insert(timestamps, 0, strings.Join(keys, " ")), ", ")
	return scene.Flight{From: client, To: "key " + r.Key, Name: words[0], Detail: detail}
}

// offerNewClient offers transactions that use the real client.
func (p *clientPlayer) offerNewClient(m *menu) {
	if p.fixed || len(p.Clients()) >= maxClients {
		return
	}
	name := "T1"
	for n := 2; slices.Contains(p.Clients(), name); n++ {
		name = fmt.Sprint("T", n)
	}
	keys := strings.Join(p.Keys(), " ")
	m.offer("New reader", line(name+": Read", keys, "--until=begin"), "%s is about to read all keys.", name)
	m.offer("New writer", line(name+": Commit", name, keys, "--until=begin"),
		"%s is about to write its name to all keys.", name)
}

// offerCommands offers the next commands for a scripted transaction.
func (p *clientPlayer) offerCommands(m *menu, t *transaction) {
	name, start := t.client, scripttest.FormatTS(t.startTS)
	if t.commitTS > 0 {
		for _, key := range t.locked {
			m.offer("Commit "+key, line(name+": commit", start, scripttest.FormatTS(t.commitTS), key),
				"%s commits the secondary key %s.", name, key)
		}
		return
	}
	if !t.ended {
		for _, key := range p.Keys() {
			p.offerKey(m, t, key)
		}
	}
	if len(t.locked) == 0 {
		return
	}
	if !t.ended && len(t.prewritten) == len(t.wanted) {
		primary := t.locked[0]
		m.offer("Commit "+primary, line(name+": commit", start, scripttest.FormatTS(p.nextTimestamp()), primary),
			"%s gets a commit timestamp and commits its primary key %s.", name, primary)
	}
	m.offer("Roll back", line(name+": rollback", start, strings.Join(t.locked, " ")), "%s rolls back.", name)
}

// offerKey offers what an undecided transaction may do with a key. A client writes its own name as
// the value.
func (p *clientPlayer) offerKey(m *menu, t *transaction, key string) {
	name, start := t.client, scripttest.FormatTS(t.startTS)
	primary := "--primary=" + key
	if len(t.locked) > 0 {
		primary = "--primary=" + t.locked[0]
	}
	prewrite := func(mutation string) {
		m.offer("Prewrite "+key, line(name+": prewrite", start, mutation, primary),
			"%s prewrites its name as the value of %s.", name, key)
	}
	switch {
	case slices.Contains(t.prewritten, key):
	case t.forUpdateTS == 0:
		m.offer("Read "+key, line(name+": Get", start, key), "%s reads %s at its start timestamp.", name, key)
		prewrite(key + "=" + name)
	case slices.Contains(t.locked, key):
		prewrite(key + "?=" + name + " --for-update=" + scripttest.FormatTS(t.forUpdateTS))
	case len(t.prewritten) == 0:
		forUpdate := scripttest.FormatTS(p.nextTimestamp())
		m.offer("Lock "+key, line(name+": lock", start, forUpdate, key, "--values", primary),
			"%s requests a pessimistic lock on %s.", name, key)
	}
}
