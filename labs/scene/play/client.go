// Scenes that use the real transaction client.

package main

import (
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
	"tinykv/labs/scene/keys"
	"tinykv/labs/tests/smallworld"
)

// clientPlayer extends the commands in package keys with calls to package percolator. Each of the
// first four starts a new transaction.
//
//	T1: Read KEY...
//	T1: Commit VALUE KEY...
//	T1: Add KEY=NUMBER...    reads the keys and adds a number to each
//	T1: Leave OWN OTHER      sets OWN to off if OTHER is on
//	T1: Get TS KEY           reads at a timestamp and pauses before its second request
//	T1: Continue             resumes the client's paused call
//
// A call takes these options:
//
//	--until=COMMAND    pauses the call before it sends this command; with "begin", before it begins
//	--lose=COMMAND     drops the replies to this command
//
// The remaining commands are for the reader:
//
//	T1: Step [--lose=request|reply]    resumes the call for one request
//	T1: Duplicate                      puts a copy of the call's next request into the network
//	deliver N | drop N                 the Nth of these copies
//	expire                             lets an hour pass
//	settle                             runs each call to completion, then delivers the copies
//	fixed                              the reader can't add clients
type clientPlayer struct {
	*keys.Player
	network
	violations
	calls        map[string]*call // each client's unfinished call, by client name
	copies       []requestCopy
	transactions []*transaction
	clock        uint64 // the highest timestamp so far
	fixed        bool   // see the fixed command
}

// requestCopy is a duplicate request in the network. No client is waiting for its reply.
type requestCopy struct {
	client string
	smallworld.Request
}

func newClientPlayer() scene.Player {
	p := &clientPlayer{Player: keys.New(harness{}), calls: map[string]*call{}}
	p.Observe = p.observe
	p.Told = func(client, result string) { p.tell(client, "%s", resultInWords(result)) }
	return p
}

// Do implements scene.Player.
func (p *clientPlayer) Do(line string) []scene.Message {
	p.network = network{}
	name, command, _ := strings.Cut(line, ": ")
	verb, argument, _ := strings.Cut(line, " ")
	switch {
	case command != "" && command < "a": // commands in package keys begin with a lowercase letter
		p.onCall(name, command)
	case verb == "deliver":
		p.takeCopy(int(number(argument))-1, "")
	case verb == "drop":
		p.takeCopy(int(number(argument))-1, "lost")
	case verb == "expire":
		for _, key := range p.Keys() {
			if p.hasLiveLock(key) {
				p.event("key "+key, "the lock has expired")
			}
		}
		p.clock += scripttest.Hour
	case verb == "settle":
		p.settle()
	case verb == "fixed":
		p.fixed = true
	default:
		return p.Player.Do(line)
	}
	return p.sent
}

// onCall runs a command that starts or resumes a client's call.
func (p *clientPlayer) onCall(name, command string) {
	words, options := parse(command)
	switch words[0] {
	case "Continue":
		p.calls[name].proceed(options)
	case "Step":
		options["until"] = anyCommand
		p.calls[name].proceed(options)
	case "Duplicate":
		p.copies = append(p.copies, requestCopy{name, *p.calls[name].next})
	case "Get":
		p.startCall(name, words).proceed(map[string]string{"until": anyCommand})
		if p.calls[name] != nil {
			p.onCall(name, "Step")
		}
	default:
		p.startCall(name, words).proceed(options)
	}
}

// runnable returns the unfinished calls of live clients.
func (p *clientPlayer) runnable() (calls []*call) {
	for _, name := range p.Clients() {
		if c := p.calls[name]; c != nil && !p.IsDead(name) {
			calls = append(calls, c)
		}
	}
	return calls
}

func (p *clientPlayer) settle() {
	for _, c := range p.runnable() {
		c.proceed(nil)
	}
	for len(p.copies) > 0 {
		p.takeCopy(0, "")
	}
}

// takeCopy delivers or drops the copy at index i.
func (p *clientPlayer) takeCopy(i int, fate string) {
	c := p.copies[i]
	p.copies = slices.Delete(p.copies, i, i+1)
	p.send(c.client, "key "+c.Key, textOf(c.Request), fate)
	if fate == "" {
		p.deliver(c.client, c.Request, "")
	}
}

// deliver executes a request on the store and shows its reply with the given fate.
func (p *clientPlayer) deliver(client string, r smallworld.Request, fate string) (reply smallworld.Reply) {
	execute(p.Store.Engine, func(snap engine.Snapshot) (batch *engine.Batch) {
		reply, batch = r.Execute(snap)
		return batch
	})
	p.send("key "+r.Key, client, reply.Text, fate)
	p.sent = append(p.sent, p.Wake(r.Key)...)
	return reply
}

// textOf returns a request's command without its options.
func textOf(r smallworld.Request) string { return strings.Split(r.Text, " --")[0] }

// nextTimestamp returns a timestamp that is higher than all others and whose logical counter is a
// multiple of 10.
func (p *clientPlayer) nextTimestamp() uint64 { return p.clock - p.clock%10 + 10 }

// Close implements scene.Game.
func (p *clientPlayer) Close() {
	for _, c := range p.calls {
		c.stop()
	}
}

// execute runs a command on a snapshot and writes its batch.
func execute(e engine.Engine, command func(engine.Snapshot) *engine.Batch) {
	snap, err := e.Snapshot()
	must(err)
	defer snap.Close()
	if batch := command(snap); batch != nil {
		must(e.Write(batch, engine.Buffered))
	}
}
