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

// clientPlayer adds calls of package percolator to the commands of package keys. Each call is a new
// transaction.
//
//	T1: Read KEY...          T1: Commit VALUE KEY...          T1: Continue
//	--until=COMMAND          pauses the call before it sends this command
//	--lose=COMMAND           loses the replies to this command
type clientPlayer struct {
	*keys.Player
	network
	calls map[string]*call
	clock uint64
}

// call implements smallworld.Network.
type call struct {
	*clientPlayer
	name    string
	options map[string]string
	pause   func(struct{}) bool
	resume  func() (struct{}, bool)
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

func (c *call) run(verb string, args []string) {
	t, _, err := percolatorworld.Worlds()[0].Protocol.Begin(c)
	must(err)
	if verb == "Read" {
		values, err := t.Read(args)
		must(err)
		for _, key := range args {
			c.Tell(c.name, fmt.Sprintf("reads %s → %s", key, cmp.Or(values[key], "none")))
		}
		return
	}
	c.Tell(c.name, "in Commit")
	result := "committed"
	if _, err := t.Commit(args[1:], args[0]); errors.Is(err, smallworld.ErrUndetermined) {
		result = "ErrUndetermined"
	} else if err != nil {
		result = "failed"
	}
	c.Tell(c.name, "Commit → "+result)
	t.Finish()
}

func (c *call) Timestamp() uint64 {
	c.clock += 10
	return c.clock
}

func (*call) Wait() error { return smallworld.ErrTimeout }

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
	key := fmt.Sprintf("key %c", 'a'+r.Region)
	text := strings.Split(r.Text, " --")[0]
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
