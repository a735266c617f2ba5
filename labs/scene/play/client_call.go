// A call into the real client that can pause before each request.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
)

// anyCommand is the --until value that pauses a call before its next request.
const anyCommand = "any"

// inCommit is the note shown for a client whose Commit has not returned yet.
const inCommit = "in Commit"

// errStopped is the panic that unwinds a paused call when its player is closed.
var errStopped = errors.New("the scene has ended")

// call runs as a coroutine (see iter.Pull), so that it can pause in one step of a scene and resume
// in a later one. It implements smallworld.Network for its transaction.
type call struct {
	*clientPlayer
	name    string              // the client's name
	options map[string]string   // the options of the command that started or resumed the call
	next    *smallworld.Request // the request the paused call is about to send; nil until the call begins
	waited  bool                // the call has waited since it was last resumed

	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

// startCall returns a call that hasn't done anything yet.
func (p *clientPlayer) startCall(name string, words []string) *call {
	c := &call{clientPlayer: p, name: name}
	c.resume, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if failure := recover(); failure != nil && failure != errStopped {
				panic(scene.DescribePanic(failure)) // the coroutine's stack ends here
			}
		}()
		c.yield = yield
		c.run(words[0], words[1:])
	})
	p.calls[name] = c
	return c
}

// proceed runs the call until it pauses or completes.
func (c *call) proceed(options map[string]string) {
	c.options = options
	c.waited = false
	if _, paused := c.resume(); !paused {
		delete(c.calls, c.name)
	}
}

func (c *call) pause() {
	if !c.yield(struct{}{}) {
		panic(errStopped)
	}
}

// run executes the call and shows its results in the client's row.
func (c *call) run(verb string, args []string) {
	cluster := percolatorworld.NewCluster(c)
	cluster.FormatTS = scripttest.FormatTS
	if verb == "Get" {
		ts := timestamp(args[0])
		c.read(percolator.Snapshot{Cluster: cluster, TS: ts}.BatchGet, ts, args[1:])
		return
	}
	startsPaused := c.options["until"] == "begin"
	if startsPaused {
		c.Tell(c.name, "has not begun")
		c.pause()
	}
	t, err := percolator.Begin(context.Background(), cluster)
	must(err)
	c.transactionAt(t.TS, c.name)
	if startsPaused {
		c.Tell(c.name, "began at "+scripttest.FormatTS(t.TS))
		c.event(c.name, "begins at "+scripttest.FormatTS(t.TS))
	}

	switch verb {
	case "Read":
		c.read(t.BatchGet, t.TS, args)
	case "Commit":
		for _, key := range args[1:] {
			must(t.Set([]byte(key), []byte(args[0])))
		}
		c.commit(t)
	case "Add":
		c.add(t, args)
	case "Leave":
		own, other := args[0], args[1]
		if values, _ := c.read(t.BatchGet, t.TS, []string{other}); string(values[other]) == "on" {
			must(t.Set([]byte(own), []byte("off")))
			c.commit(t)
		}
	default:
		panic("unknown command " + verb)
	}
}

// add runs the transaction for the Add command.
func (c *call) add(t *percolator.Transaction, pairs []string) {
	for _, pair := range pairs {
		key, digits, _ := strings.Cut(pair, "=")
		amount, err := strconv.Atoi(digits)
		must(err)
		values, ok := c.read(t.BatchGet, t.TS, []string{key})
		if !ok {
			return
		}
		old, _ := strconv.Atoi(string(values[key])) // a key without a number counts as 0
		must(t.Set([]byte(key), fmt.Append(nil, old+amount)))
	}
	c.commit(t)
}

// batchGet is the BatchGet method of a transaction or snapshot.
type batchGet func(context.Context, [][]byte) (map[string][]byte, error)

// read reads keys for the transaction that began at startTS. ok is false if the read failed.
func (c *call) read(get batchGet, startTS uint64, names []string) (values map[string][]byte, ok bool) {
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, []byte(name))
	}
	values, err := get(context.Background(), keys)
	if errors.Is(err, smallworld.ErrTimeout) {
		c.Tell(c.name, "the read times out")
		return nil, false
	}
	if err != nil {
		c.Tell(c.name, "the read fails")
		c.violate("ends", "a read by %s fails: %v", c.name, err)
		return nil, false
	}
	t := c.transactionAt(startTS, c.name)
	for _, key := range names {
		value := cmp.Or(string(values[key]), noValue)
		t.reads = append(t.reads, pair{key, value})
		c.Tell(c.name, fmt.Sprintf("reads %s → %s", key, value))
	}
	return values, true
}

func (c *call) commit(t *percolator.Transaction) {
	c.Tell(c.name, inCommit)
	result := committed
	if _, err := t.Commit(context.Background(), percolator.TwoPhase); errors.Is(err, percolator.ErrUndetermined) {
		result = "ErrUndetermined"
	} else if err != nil {
		result = failed
	}
	c.transactionAt(t.TS, c.name).result = result
	c.Tell(c.name, "Commit → "+result)
	_ = t.Finish(context.Background()) // on error, other clients resolve the remaining locks
}

// Timestamp returns 10, 20, 30, and so on.
func (c *call) Timestamp() uint64 {
	c.clock = c.nextTimestamp()
	return c.clock
}

// Wait lets the call retry only if it will pause first. Otherwise no other client could run in the
// meantime, so waiting wouldn't change anything.
func (c *call) Wait() error {
	if c.options["until"] != anyCommand || c.waited {
		return smallworld.ErrTimeout
	}
	c.waited = true
	c.event(c.name, "waits and will retry")
	return nil
}

// Send executes a request on the store and shows the request and its reply as messages.
func (c *call) Send(r smallworld.Request) (smallworld.Reply, error) {
	verb, _, _ := strings.Cut(r.Text, " ")
	if until := c.options["until"]; until == verb || until == anyCommand {
		c.next = &r
		c.pause()
	}
	lose := c.options["lose"]
	if lose == "request" {
		c.send(c.name, "key "+r.Key, textOf(r), "lost")
		return smallworld.Reply{}, smallworld.ErrTimeout
	}
	c.send(c.name, "key "+r.Key, textOf(r), "")
	if lose == "reply" || lose == verb {
		c.deliver(c.name, r, "lost")
		return smallworld.Reply{}, smallworld.ErrTimeout
	}
	return c.deliver(c.name, r, ""), nil
}
