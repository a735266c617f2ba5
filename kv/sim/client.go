// Clients: which calls they make, how they find the leader, and how they interpret replies.
//
// Keys and values are numbers here; keys.go converts them to bytes. A key's bytes are its name.

package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/kv/client/routing"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

type callKind uint8

const (
	callPut callKind = iota + 1
	callDelete
	callGet
	callSwap        // puts a value and returns the previous one
	callDeleteRange // deletes keys in a region, in the raw column family
	callCommand     // a transaction command
)

var callNames = [...]string{"", "put", "delete", "get", "swap", "delete-range", "command"}

func (k callKind) String() string { return callNames[k] }

// client makes one call after another.
type client struct {
	number int
	rnd    *rand.Rand
	cache  *routing.Cache

	followerReads bool // the client's gets may go to any replica
}

// newClient returns a client with its own random source, derived from the seed and from number. The
// constant used for the source is arbitrary.
func newClient(c *Cluster, number int) client {
	return client{
		number:        number,
		rnd:           rand.New(rand.NewPCG(c.seed, 0xc11e47+uint64(number))),
		cache:         new(routing.Cache),
		followerReads: number < c.opts.FollowerReaders,
	}
}

// route returns the region that contains a call's first key (locate).
func (c *Cluster) route(call *call) (routing.Location, bool) {
	return c.locate(call.client, c.keyspace.name(call.keys[0]))
}

// locate returns the region that contains a key's name. If the region is missing from the client's
// cache or is outdated, the client asks the scheduler, which may not know it either.
func (c *Cluster) locate(cl *client, name []byte) (routing.Location, bool) {
	if at, ok := cl.cache.Find(name); ok && !at.Outdated {
		return at, true
	}
	if known, ok := c.scheduler.RegionByKey(name); ok {
		cl.cache.Insert(known.Region, known.Leader)
	}
	return cl.cache.Find(name)
}

// via returns a copy of a location that directs requests to the given store. The store need not
// host the leader, or any of the region's peers: clients occasionally try the wrong store to test
// its response.
func via(at routing.Location, storeID uint64) routing.Location {
	at.Peer, _ = at.Region.PeerOn(storeID)
	at.Peer.StoreID = storeID
	return at
}

// A call atomically reads or writes some keys in one region. It is retried until it has a result or
// reaches its deadline.
type call struct {
	id      uint64
	client  *client
	kind    callKind
	keys    []int
	start   time.Duration
	attempt *attempt // the current attempt; nil while the client waits to retry
	tries   int
	done    bool
	err     error       // nil if the call succeeded
	unknown bool        // the write may have taken effect
	command *txnCommand // a transaction command, used instead of keys
}

// attempt is one request to one store. Each attempt at a write uses its own value.
type attempt struct {
	call        *call // nil for operator requests
	id          uint64
	region      uint64
	route       routing.Location // where the client located the region; zero for operator requests
	value       uint32
	process     *process
	incarnation int

	reads bool   // the next answer is for a read; a swap reads before it writes
	old   uint32 // the value a swap read
	term  uint64 // the term of the leader that confirmed this read

	ackedBefore []position    // the last acknowledged write in each key's region when the request arrived
	leaseView   replica.View  // the view used to serve a lease read
	atServer    bool          // the request is waiting in the server (serve.go), not in the store
	batch       *engine.Batch // what a command wants to write
	result      any           // the result of the command
	reply       reply

	// Used only in measurements:
	journey    journey
	waitsUntil time.Duration // when the request stops waiting for locks; 0 before its first wait
}

// reply is what a client receives for an attempt.
type reply struct {
	err    error
	lost   bool // the connection broke
	values []uint32
	result any // the result of a command
}

// Errors for calls that no store responded to.
var (
	errNotServed = errors.New("no store served the request in time")
	errTimeout   = errors.New("no response in time")
	errRefused   = errors.New("connection refused")
	errSplit     = errors.New("the keys are now in different regions")
)

func (c *Cluster) startClients() {
	for i := range c.clients {
		c.at(c.now+c.thinkTime(&c.clients[i]), event{kind: evNextCall, client: i})
	}
}

// thinkTime returns how long a client waits before its next call.
func (c *Cluster) thinkTime(cl *client) time.Duration {
	return time.Duration(cl.rnd.Int64N(int64(2 * tick)))
}

// nextCall chooses a random call for a client and starts it.
func (c *Cluster) nextCall(cl *client) {
	if c.finishing {
		return
	}
	if c.idle {
		c.at(c.now+tick, event{kind: evNextCall, client: cl.number})
		return
	}
	d := Decision{Verb: VerbCall, Client: cl.number, Value: c.lastCall + 1}
	d.For = tick * time.Duration(5+cl.rnd.IntN(40)) // the timeout
	d.Keys = c.chooseKeys(cl)
	known, cached := cl.cache.Find(c.keyspace.name(d.Keys[0]))

	// Out of 40 calls, 18 are puts, 2 are deletes, 3 are swaps and 16 are gets. The remaining one
	// deletes a range if the client knows a region with suitable keys, and is a swap otherwise.
	switch n := cl.rnd.IntN(40); {
	case n < 18:
		d.What = "put"
	case n < 20:
		d.What = "delete"
	case n == 20 && cached && len(c.keyspace.rawIn(known.Region.Range)) > 0:
		d.What = "delete-range"
		d.Keys = c.keyspace.rawIn(known.Region.Range)
	case n < 24:
		d.What = "swap"
		d.Keys = d.Keys[:1]
	default:
		d.What = "get"
	}

	// Ask the cached leader, but ask a random store if no leader is cached, for one call in 8, and
	// for follower reads.
	d.Store = known.Peer.StoreID
	followerRead := cl.followerReads && d.What == "get"
	if d.Store == 0 || cl.rnd.IntN(8) == 0 || followerRead {
		d.Store = 1 + cl.rnd.Uint64N(uint64(len(c.processes)))
	}
	c.do(d)
}

// chooseKeys returns the keys for a call. Two calls in 8 use pairKey (keys.go). One call in 8 uses
// two keys, if they are in the same region. All other calls use one key.
func (c *Cluster) chooseKeys(cl *client) []int {
	n := c.keyspace.size()
	key := 1 + cl.rnd.IntN(n)
	switch cl.rnd.IntN(8) {
	case 0, 1:
		return []int{pairKey}
	case 2:
		second := 1 + cl.rnd.IntN(n)
		known, cached := cl.cache.Find(c.keyspace.name(key))
		sameRegion := cached && known.Region.Range.Contains(c.keyspace.name(second))
		if sameRegion && second != key {
			return []int{key, second}
		}
	}
	return []int{key}
}

// startCall starts the call described by a VerbCall decision and schedules its deadline.
func (c *Cluster) startCall(d *Decision) *call {
	call := &call{
		id:     d.Value,
		client: &c.clients[d.Client],
		kind:   callKind(slices.Index(callNames[:], d.What)),
		keys:   d.Keys,
		start:  c.now,
	}
	c.lastCall = max(c.lastCall, call.id)
	c.openCalls[call] = true
	c.sendRequest(call, d.Store)
	c.at(c.now+d.For, event{kind: evDeadline, call: call})
	return call
}

// sendRequest sends a new attempt at a call to a store. If the client can't find a region for the
// call, it retries later. If a split has separated the call's keys, the call fails.
func (c *Cluster) sendRequest(call *call, storeID uint64) {
	call.tries++
	known, ok := c.route(call)
	if !ok {
		c.retryLater(call)
		return
	}
	for _, key := range call.keys {
		if !known.Region.Range.Contains(c.keyspace.name(key)) {
			c.cover("call ended by a split")
			call.err = errSplit
			c.endCall(call)
			return
		}
	}
	c.requests++
	c.values++
	a := &attempt{
		call:    call,
		id:      c.requests,
		region:  known.Region.ID,
		route:   via(known, storeID),
		value:   c.values,
		process: c.process(storeID),
	}
	call.attempt = a
	if c.opts.LogEvents {
		c.logf(nil, "client %d calls store %d: %s", call.client.number, storeID, c.describeCall(a))
	}
	c.transmitRequest(a)
}

// transmitRequest hands a request to the network, which may drop it.
func (c *Cluster) transmitRequest(a *attempt) {
	if c.meter != nil {
		c.meter.sendRequest(a)
	} else if delay, lost := c.network.toStore(a.id); !lost {
		c.at(c.now+delay, event{kind: evRequest, attempt: a})
	}
}

// sendReply sends a reply to the client. The network may drop it.
func (c *Cluster) sendReply(a *attempt, r reply) {
	a.reply = r
	if a.call == nil {
		return
	}
	if c.meter != nil {
		c.meter.sendReply(a)
	} else if delay, lost := c.network.toClient(a.id); !lost {
		c.at(c.now+delay, event{kind: evReply, attempt: a})
	}
}

// receiveReply ends or retries a call, depending on the reply. It ignores late replies.
func (c *Cluster) receiveReply(a *attempt) {
	call := a.call
	if call.done || call.attempt != a {
		return
	}
	c.logDetail(nil, "client %d gets the reply to request %d", call.client.number, a.id)
	if call.command != nil {
		c.endCommand(call, a.reply)
		return
	}
	r := &a.reply
	outcomeUnknown := r.lost || isError[*region.UndeterminedError](r.err)
	if call.kind != callGet && outcomeUnknown {
		c.completeCall(call, never) // the write may still take effect, so the client can't retry it
		return
	}
	call.client.updateRoute(a, r)
	if r.err == nil && !r.lost {
		c.succeed(a)
		return
	}
	call.attempt = nil
	c.retryLater(call)
}

func (c *Cluster) retryLater(call *call) {
	backoff := c.draw(drawBackoff, call.id, uint64(call.tries)).upTo(tick)
	if c.meter != nil {
		backoff = measuredBackoff
	}
	c.at(c.now+backoff, event{kind: evRetry, call: call})
}

// retry resends a request to the leader known to the client, or to a random store.
func (c *Cluster) retry(call *call) {
	if call.done {
		return
	}
	known, _ := c.route(call)
	to := known.Peer.StoreID
	chance := c.draw(drawStore, call.id, uint64(call.tries))
	if to == 0 || chance.oneIn(6) {
		rest := chance / 6 // the part of the number that oneIn didn't use
		to = pick(rest, c.processes...).id
	}
	c.sendRequest(call, to)
}

// updateRoute corrects the cache based on a reply.
func (cl *client) updateRoute(a *attempt, r *reply) {
	switch {
	case r.lost || r.err == errRefused:
		cl.cache.MarkUnreachable(a.route)
	case r.err == nil && !a.anyReplica():
		cl.cache.SetLeader(a.route.Region, a.route.Peer) // it may differ from the cached peer
		cl.cache.Correct(a.route, nil)
	default:
		cl.cache.Correct(a.route, r.err)
	}
}

func (c *Cluster) succeed(a *attempt) {
	if a.call.kind == callGet {
		c.counts.Reads++
	} else {
		c.counts.Writes++
	}
	c.completeCall(a.call, c.now)
}

// timeOut ends a call at its deadline. The server cancels the request.
func (c *Cluster) timeOut(call *call) {
	if call.done {
		return
	}
	a := call.attempt
	if a == nil {
		call.err = errNotServed
		c.endCall(call)
		return
	}
	if a.incarnation == a.process.incarnation {
		a.process.cancel(a)
	}
	if call.command != nil {
		c.endCommand(call, reply{lost: true})
		return
	}
	c.completeCall(call, never)
}

// completeCall adds a call to the history and ends it. end is the time of the reply, or the
// constant never if the outcome is unknown. Reads without a result are left out of the history.
func (c *Cluster) completeCall(call *call, end time.Duration) {
	if end == never {
		call.unknown = call.kind != callGet
		call.err = errTimeout
	}
	readWithoutResult := call.kind == callGet && end == never
	if !readWithoutResult {
		c.addToHistory(call, end)
	}
	if call.unknown {
		c.counts.Unknown++
		c.cover("unknown outcome")
	}
	c.endCall(call)
}

// addToHistory adds one operation per key in a call.
func (c *Cluster) addToHistory(call *call, end time.Duration) {
	a := call.attempt
	for i, key := range call.keys {
		op := operation{
			key:    key,
			client: call.client.number,
			kind:   call.kind,
			value:  a.value,
			start:  call.start,
			end:    end,
			store:  a.process.id,
		}
		switch call.kind {
		case callGet:
			op.value = a.reply.values[i]
		case callSwap:
			op.swap = a
		case callPut: // op.value is the attempt's value
		default: // a delete or a range delete
			op.kind = callDelete
			op.value = 0
		}
		c.history.add(op)
	}
}

// endCall ends a call and lets its client continue.
func (c *Cluster) endCall(call *call) {
	call.done = true
	c.hashEvent(nil, "call ends", call.id, uint64(c.now))
	if c.opts.LogEvents && call.attempt != nil {
		c.logf(nil, "client %d ends: %s", call.client.number, c.describeCall(call.attempt))
	}
	delete(c.openCalls, call)

	// In a measurement, a coroutine is waiting for the call (meter.call). In a replay, the trace
	// supplies the next call.
	if c.meter != nil {
		c.transactors[call.client.number].resume()
	} else if !c.replaying {
		c.at(c.now+c.thinkTime(call.client), event{kind: evNextCall, client: call.client.number})
	}
}

// removed returns list without element. It modifies list in place.
func removed[T comparable](list []T, element T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == element })
}
