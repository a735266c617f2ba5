// Scenes with the real client of transactions.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"strings"

	"tinykv/kv/engine"
	"tinykv/labs/scene"
	"tinykv/labs/scene/keys"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
)

// clientPlayer adds calls of package percolator to the commands of package keys. Each Read and each
// Commit is a new transaction. Continue resumes the client's paused call.
//
//	T1: Read KEY...
//	T1: Commit VALUE KEY...
//	T1: Continue
//
// Each of the three takes these options:
//
//	--until=COMMAND    pauses the call before it sends this command
//	--lose=COMMAND     loses the replies to this command
type clientPlayer struct {
	*keys.Player
	network
	calls map[string]*call // the last call of each client, by the client's name
	clock uint64           // the last timestamp that was allocated
}

// call is one Read or Commit. It runs as a coroutine (see iter.Pull), so that it can pause in one
// step of a scene and continue in a later step. It implements smallworld.Network for its
// transaction.
type call struct {
	*clientPlayer
	name    string                  // the name of the client
	options map[string]string       // the options of the command that has started or resumed the call
	pause   func(struct{}) bool     // returns control to Do
	resume  func() (struct{}, bool) // runs the call until it pauses or ends
}

// Do implements scene.Player.
func (p *clientPlayer) Do(line string) []scene.Message {
	name, command, _ := strings.Cut(line, ": ")
	words, options := parse(command)
	if len(words) == 0 || words[0] >= "a" { // the commands of package keys begin with a small letter
		return p.Player.Do(line)
	}
	if words[0] != "Continue" {
		c := &call{clientPlayer: p, name: name}
		c.resume, _ = iter.Pull(func(yield func(struct{}) bool) {
			c.pause = yield
			c.run(words[0], words[1:])
		})
		p.calls[name] = c
	}
	p.sent = nil
	p.calls[name].options = options
	p.calls[name].resume()
	return p.sent
}

// run runs the transaction of a Read or a Commit, and shows its result in the client's row.
func (c *call) run(verb string, args []string) {
	twoPhase := percolatorworld.Worlds()[0].Protocol // the first world commits in two phases
	txn, _, err := twoPhase.Begin(c)
	must(err)
	if verb == "Read" {
		values, err := txn.Read(args)
		must(err)
		for _, key := range args {
			c.Tell(c.name, fmt.Sprintf("reads %s → %s", key, cmp.Or(values[key], "none")))
		}
		return
	}
	c.Tell(c.name, "in Commit")
	result := "committed"
	value, writtenKeys := args[0], args[1:]
	if _, err := txn.Commit(writtenKeys, value); errors.Is(err, smallworld.ErrUndetermined) {
		result = "ErrUndetermined"
	} else if err != nil {
		result = "failed"
	}
	c.Tell(c.name, "Commit → "+result)
	txn.Finish()
}

// Timestamp returns 10, 20, 30, and so on.
func (c *call) Timestamp() uint64 {
	c.clock += 10
	return c.clock
}

// Wait gives up at once: no other client runs during a call, so waiting would change nothing.
func (*call) Wait() error { return smallworld.ErrTimeout }

// Send executes a request on the store, and shows the request and its reply as messages.
func (c *call) Send(r smallworld.Request) (smallworld.Reply, error) {
	verb, _, _ := strings.Cut(r.Text, " ")
	if verb == c.options["until"] {
		c.pause(struct{}{})
	}
	var reply smallworld.Reply
	execute(c.Store.Engine, func(snap engine.Snapshot) (batch *engine.Batch) {
		reply, batch = r.Execute(snap)
		return batch
	})

	key := fmt.Sprintf("key %c", 'a'+r.Region) // region 0 holds the key a, and region 1 the key b
	text := strings.Split(r.Text, " --")[0]    // the command without its options
	c.send(c.name, key, text, "")
	if verb == c.options["lose"] {
		c.send(key, c.name, reply.Text, "lost")
		return smallworld.Reply{}, smallworld.ErrTimeout
	}
	c.send(key, c.name, reply.Text, "")
	return reply, nil
}

// execute runs a command on a snapshot, and writes its batch.
func execute(e engine.Engine, command func(engine.Snapshot) *engine.Batch) {
	snap, err := e.Snapshot()
	must(err)
	defer snap.Close()
	if batch := command(snap); batch != nil {
		must(e.Write(batch, engine.Buffered))
	}
}
