// Region and client states. Each state remembers its successor for each request or input, so the
// code under test runs only when the search needs a new transition.

package smallworld

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

// region is one state of a region.
type region struct {
	pairs    *engine.Batch // a batch that puts all the region's pairs
	snapshot engine.Snapshot
	effects  map[string]effect // by Request.ID
}

// effect is what a request does in a given region state.
type effect struct {
	reply Reply
	next  *region
}

// regionWith returns the state of a region after the batches are written. States with the same
// pairs share one pointer.
func (s *search) regionWith(batches ...*engine.Batch) *region {
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	s.Must("opening an engine", err)
	for _, b := range batches {
		s.Must("writing a batch", e.Write(b, engine.Buffered))
	}
	r := &region{pairs: &engine.Batch{}, effects: map[string]effect{}}
	r.snapshot, err = e.Snapshot()
	s.Must("a snapshot", err)

	// Copy all pairs and encode them in id, so that equal pairs give equal ids.
	var id []byte
	for _, cf := range engine.CFs {
		it, err := r.snapshot.Iterator(cf, engine.IterOptions{})
		s.Must("an iterator", err)
		for ok := it.First(); ok; ok = it.Next() {
			r.pairs.Put(cf, it.Key(), it.Value())
			id = fmt.Appendf(id, "%d %d %d %s%s", cf, len(it.Key()), len(it.Value()), it.Key(), it.Value())
		}
		s.Must("closing an iterator", it.Close())
	}
	if s.regions[string(id)] == nil {
		s.regions[string(id)] = r
	}
	return s.regions[string(id)]
}

// execute runs a request on its region and stores the region's next state in the array all.
func (s *search) execute(all *[regions]*region, request Request) Reply {
	r := all[request.Region]
	e, known := r.effects[request.ID]
	if !known {
		var batch *engine.Batch
		e.next = r
		e.reply, batch = request.Execute(r.snapshot)
		if batch != nil && batch.Len() > 0 {
			e.next = s.regionWith(r.pairs, batch)
		}
		r.effects[request.ID] = e
	}
	all[request.Region] = e.next
	return e.reply
}

// client is one state of a client: its inputs so far and what it does next.
type client struct {
	program int // an index into World.Clients
	inputs  []input
	knows   *knowledge
	done    bool
	request *Request           // the request the client sends next; nil if it wants a timestamp
	next    map[string]*client // the successor states, by input id
}

// input is a timestamp, a reply or a network error.
type input struct {
	ts    uint64
	reply Reply
	err   error
	to    *Request // the request this input responds to; nil for a timestamp
}

// knowledge is what a client's program has learned from the results of Begin, Read and Commit.
type knowledge struct {
	startTS, commitTS uint64
	hasRead           bool
	read              values
	failure           string // the error from a commit that definitely failed
	undetermined      bool
}

// replay is the Network for a client whose program is rerun from the start. It responds to calls
// with the client's recorded inputs and stops the program at the first call that has no input yet.
type replay struct {
	*client
	t     testing.TB
	at    int // the number of inputs replayed so far
	waits int // how many more times it may wait
}

// forTimestamp represents a Timestamp call when requests are compared.
var forTimestamp = &Request{Text: "a timestamp"}

// newCall is the panic value that ends a replay.
type newCall struct{}

// input returns the next input. If there is none, it records the request and ends the replay.
func (r *replay) input(request *Request) input {
	if r.at == len(r.inputs) {
		r.request = request
		panic(newCall{})
	}
	// Replaying the reply to a different request would produce an impossible counterexample.
	if was, is := cmp.Or(r.inputs[r.at].to, forTimestamp), cmp.Or(request, forTimestamp); was.ID != is.ID {
		r.t.Fatalf("The code is not deterministic: the same replies gave two different requests.\n%s\n"+
			"first:  %s\nsecond: %s", simkit.Nondeterminism, was.Text, is.Text)
	}
	r.at++
	return r.inputs[r.at-1]
}

func (r *replay) Timestamp() uint64 { return r.input(nil).ts }

func (r *replay) Send(request Request) (Reply, error) {
	in := r.input(&request)
	return in.reply, in.err
}

func (r *replay) Wait() error {
	r.waits--
	if r.waits < 0 {
		return ErrTimeout
	}
	return nil
}

// advance returns a client's state after an input. Equal inputs must have the same id.
func (s *search) advance(c *client, id string, in input) *client {
	if c.next[id] == nil {
		in.to = c.request
		c.next[id] = s.newClient(c.program, append(slices.Clip(c.inputs), in))
	}
	return c.next[id]
}

// newClient returns the state of a client that has received these inputs. Equal knowledge values
// share one pointer so that states can be compared.
func (s *search) newClient(program int, inputs []input) *client {
	c := &client{program: program, inputs: inputs, next: map[string]*client{}}
	var k knowledge
	c.done = s.runAgain(c, &k)
	if s.knowledge[k] == nil {
		s.knowledge[k] = &k
	}
	c.knows = s.knowledge[k]
	if !c.done {
		return c
	}
	// It no longer matters how a finished client got here.
	if s.finished[c.knows] == nil {
		s.finished[c.knows] = c
	}
	return s.finished[c.knows]
}

// runAgain runs a client's program on its inputs and reports whether the program finished.
func (s *search) runAgain(c *client, k *knowledge) (ended bool) {
	defer func() {
		if p := recover(); p != nil && p != any(newCall{}) {
			panic(p)
		}
	}()
	p := s.Clients[c.program]
	s.runProgram(&replay{client: c, t: s.T, waits: p.Waits}, p, names[c.program], k)
	return true
}

// names holds the clients' names, which are also the values they write.
var names = [clients]string{"T1", "T2"}

// runProgram runs a transaction that writes the given value. It records in k what the transaction
// is told.
func (s *search) runProgram(n Network, p Program, value string, k *knowledge) {
	t, startTS, err := s.Protocol.Begin(n)
	k.startTS = startTS
	if err != nil {
		k.failure = err.Error()
		return
	}
	if p.Reads != "" {
		found, err := t.Read(strings.Split(p.Reads, ""))
		if err != nil {
			return
		}
		k.read = valuesOf(found)
		k.hasRead = true
	}
	if p.Writes == "" {
		return
	}
	commitTS, err := t.Commit(strings.Split(p.Writes, ""), value)
	switch {
	case err == nil:
		k.commitTS = commitTS
	case errors.Is(err, ErrUndetermined):
		k.undetermined = true
	default:
		k.failure = err.Error()
	}
	t.Finish()
}

// alone is the Network for a client that runs on its own: either the transaction that writes the
// initial values or the third client.
type alone struct {
	*search
	regions [regions]*region
	clock   uint64
	calls   int      // counts towards maxCalls
	trace   []string // the write requests, as text; nil if no report needs them
}

func (a *alone) Timestamp() uint64 {
	a.clock++
	return a.clock
}

func (a *alone) Send(request Request) (Reply, error) {
	a.calls++
	if a.calls > maxCalls {
		return Reply{}, ErrTimeout
	}
	reply := a.execute(&a.regions, request)
	if a.trace != nil && request.Writes {
		a.trace = append(a.trace, fmt.Sprintf("    %s -> %s", request.Text, reply.Text))
	}
	return reply, nil
}

// Wait fails after a few calls, because there is no client to wait for.
func (a *alone) Wait() error {
	a.calls += maxCalls / 4
	if a.calls > maxCalls {
		return ErrTimeout
	}
	return nil
}
