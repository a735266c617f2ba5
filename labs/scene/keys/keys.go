package keys

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/kv/txn/lockwait"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
)

// Player implements scene.Player. It runs commands from several clients on one store and has a row
// for each client and each key.
type Player struct {
	Store *scripttest.Store
	// Observe is called after each command the store runs; it may be nil.
	Observe func(client, command string, keys []string, result string)
	// Told is called with each result that a client gets; it may be nil.
	Told func(client, result string)

	clients  []*client
	keys     map[string]bool // every key named in a command so far
	queue    *lockwait.Queue
	requests []request       // the requests that have waited; a request's id in the queue is its index plus 1
	sent     []scene.Message // the current command's messages
}

// client is the state of a client's row.
type client struct {
	name    string
	dead    bool
	results []string
	shown   bool // State has shown the results, so the next result replaces them
}

// request is a command and its client's name. The name is empty if the figure doesn't show the
// client.
type request struct{ client, command string }

// New returns a player with an empty store.
func New(t testing.TB) *Player {
	p := &Player{Store: scripttest.New(t), keys: map[string]bool{}, queue: lockwait.New()}
	p.Store.Quick = true // without Quick, each write command runs twice
	return p
}

// Do implements scene.Player.
func (p *Player) Do(line string) []scene.Message {
	p.sent = nil
	name, command, named := strings.Cut(line, ": ")
	switch {
	case !named:
		p.run(request{command: line})
	case command == "dies":
		p.client(name).dead = true
		p.sent = []scene.Message{{From: name, To: name, Text: "dies"}}
	default:
		for _, key := range p.keysOf(command) {
			p.sent = append(p.sent, scene.Message{From: name, To: "key " + key, Text: command})
		}
		p.run(request{name, command})
	}
	return p.sent
}

// keysOf returns the keys named in a command and adds them to p.keys. If the command doesn't name
// any, keysOf returns all of p.keys.
func (p *Player) keysOf(command string) (keys []string) {
	for _, word := range strings.Fields(command)[1:] {
		// Cut the key out of a mutation such as a=1, -a, =a, +a=1, !a or a?=1.
		key, _, _ := strings.Cut(strings.TrimLeft(word, "-=+!"), "=")
		key = strings.TrimSuffix(key, "?")
		isOption := strings.HasPrefix(word, "--")
		isTimestamp := key < "A" || key == "latest" // digits sort before letters
		if !isOption && !isTimestamp {
			keys = append(keys, key)
			p.keys[key] = true
		}
	}
	if keys == nil {
		return p.Keys()
	}
	return keys
}

// run executes a request and sends the result to its client. A pessimistic lock request may have to
// wait instead. Finally, run wakes the requests waiting for keys that are now free.
func (p *Player) run(r request) {
	keys := p.keysOf(r.command)
	words := strings.Fields(r.command)
	result := cmp.Or(p.Store.Do(r.command), "nothing")

	// If the command "lock START FORUPDATE KEY" encounters a lock, it joins the queue. The queue
	// rejects a request that would cause a deadlock.
	waits := false
	locksOneKey := words[0] == "lock" && len(keys) == 1
	if locksOneKey && strings.HasPrefix(result, "KeyIsLocked") {
		p.requests = append(p.requests, r)
		w := lockwait.Wait{ID: uint64(len(p.requests)), Key: []byte(keys[0]), LockedBy: p.lock(keys[0]).StartTS}
		w.StartTS, _ = scripttest.ParseTS(words[1])
		waits = p.queue.Add(w) == nil
		if waits {
			result = fmt.Sprint("waits for ", w.LockedBy)
		} else {
			result = "Deadlock"
		}
	}

	if p.Observe != nil {
		p.Observe(r.client, r.command, keys, result)
	}
	if r.client != "" {
		verbAndKeys := append([]string{words[0]}, keys...)
		p.Tell(r.client, strings.Join(verbAndKeys, " ")+" → "+result)
		for _, key := range keys {
			to := r.client
			if waits { // there is no reply yet, so the result is an event at the key
				to = "key " + key
			}
			p.sent = append(p.sent, scene.Message{From: "key " + key, To: to, Text: result})
		}
	}
	p.wake(keys)
}

// Wake runs the next request waiting for a key, if the key is free, and returns the messages. Call
// it after a write to Store that bypassed Do.
func (p *Player) Wake(key string) []scene.Message {
	p.sent = nil
	p.wake([]string{key})
	return p.sent
}

// wake runs the next waiting request for each unlocked key.
func (p *Player) wake(keys []string) {
	for _, key := range keys {
		if p.lock(key) != nil {
			continue
		}
		if id, ok := p.queue.Released([]byte(key)); ok {
			p.queue.Remove(id)
			p.run(p.requests[id-1])
		}
	}
}

// client returns the client with the given name, adding it if the name is new.
func (p *Player) client(name string) *client {
	i := slices.IndexFunc(p.clients, func(c *client) bool { return c.name == name })
	if i < 0 {
		i = len(p.clients)
		p.clients = append(p.clients, &client{name: name})
	}
	return p.clients[i]
}

// Keys returns the keys named in commands so far, in sorted order.
func (p *Player) Keys() []string { return slices.Sorted(maps.Keys(p.keys)) }

// Clients returns the names of all clients, in row order.
func (p *Player) Clients() (names []string) {
	for _, c := range p.clients {
		names = append(names, c.name)
	}
	return names
}

// IsDead reports whether a client has died.
func (p *Player) IsDead(name string) bool { return p.client(name).dead }

// IsWaiting reports whether a client has a request waiting for a lock.
func (p *Player) IsWaiting(name string) bool {
	return slices.ContainsFunc(p.queue.Waits(), func(w lockwait.Wait) bool { return p.requests[w.ID-1].client == name })
}

// Tell shows a result in a client's row.
func (p *Player) Tell(name, result string) {
	c := p.client(name)
	if c.shown {
		c.results = nil
		c.shown = false
	}
	c.results = append(c.results, result)
	if p.Told != nil {
		p.Told(name, result)
	}
}

// Records returns a key's lock (or nil) and its versions, newest first.
func (p *Player) Records(name string) (lock *mvcc.Lock, versions []mvcc.Version) {
	snap, err := p.Store.Engine.Snapshot()
	must(err)
	defer snap.Close()
	key := mvcc.NewKey([]byte(name))
	end := mvcc.Key(key.At(0)) // timestamp 0 sorts after all versions of the key
	must(mvcc.WalkLocks(snap, key, end, func(_ mvcc.Key, l *mvcc.Lock) (bool, error) {
		lock = l
		return true, nil
	}))
	must(mvcc.WalkVersions(snap, key, end, func(_ mvcc.Key, v mvcc.Version) (bool, error) {
		v.ShortValue = slices.Clone(v.ShortValue)
		versions = append(versions, v)
		return true, nil
	}))
	return lock, versions
}

func (p *Player) lock(key string) *mvcc.Lock {
	lock, _ := p.Records(key)
	return lock
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Box colours.
const versionColour, lockColour = 1, 2

// State implements scene.Player. A key's versions appear in commit order, and its lock is the last
// box.
func (p *Player) State() (s scene.State) {
	for _, c := range p.clients {
		row := scene.Row{Name: c.name, Note: strings.Join(c.results, "; ")}
		c.shown = true
		if c.dead {
			row.Fault = "dead"
		}
		s.Rows = append(s.Rows, row)
	}
	for _, key := range p.Keys() {
		row := scene.Row{Name: "key " + key}
		// add puts a box in the next free column.
		add := func(look scene.Look, colour uint64, lines ...string) {
			n := len(row.Boxes)
			row.Boxes = append(row.Boxes, scene.Box{From: n, To: n + 1, Lines: lines, Look: look, Colour: colour})
		}
		lock, versions := p.Records(key)
		for _, v := range slices.Backward(versions) {
			value := valueOf(v.Kind, v.ShortValue)
			start := "start " + scripttest.FormatTS(v.StartTS)
			if v.Kind == mvcc.KindRollback {
				add(scene.Faint, versionColour, value, start)
			} else {
				add(scene.Filled, versionColour, value, start, "commit "+scripttest.FormatTS(v.CommitTS))
			}
		}
		if lock != nil {
			value := valueOf(lock.Kind, lock.ShortValue)
			start := "start " + scripttest.FormatTS(lock.StartTS)
			add(scene.Dashed, lockColour, value, start, "primary "+string(lock.Primary))
		}
		for _, w := range p.queue.Waits() {
			if string(w.Key) == key {
				row.Note += fmt.Sprintf("%s waits. ", p.requests[w.ID-1].client)
			}
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// valueOf returns the first line of a box: the value for a put, and otherwise the first word of the
// kind, such as "delete" or "pessimistic".
func valueOf(kind mvcc.Kind, value []byte) string {
	if kind == mvcc.KindPut && value != nil {
		return string(value)
	}
	return strings.Fields(kind.String())[0]
}

// Legend implements scene.Player.
func (*Player) Legend() []scene.Box {
	return []scene.Box{
		{Look: scene.Filled, Colour: versionColour, Lines: []string{"version"}},
		{Look: scene.Dashed, Colour: lockColour, Lines: []string{"lock"}},
		{Look: scene.Faint, Lines: []string{"rollback record"}},
	}
}
