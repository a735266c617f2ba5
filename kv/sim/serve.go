// The simulator's server, which sits between the clients and a store's loop. It takes latches,
// serves lease reads, and splits a swap or a transaction's command into a read and a later write.

package sim

import (
	"errors"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// receiveRequest handles a request when it arrives at its store.
func (c *Cluster) receiveRequest(a *attempt) {
	p := a.process
	if !p.Running() {
		c.sendReply(a, reply{err: errRefused})
		return
	}
	a.incarnation = p.incarnation

	// Record which writes have been acknowledged so far. A read must see them (checkFresh).
	for _, name := range c.names(a.call) {
		id := c.model.Owner(name).ID
		a.ackedBefore = append(a.ackedBefore, position{region: id, index: c.model.ackedIndex(id)})
	}
	c.hashEvent(p, "request", a.id)
	if latched := p.latch(a); !latched {
		if c.meter != nil {
			p.blocked = append(p.blocked, a)
			return
		}
		c.sendReply(a, reply{err: &region.BusyError{Reason: "the key is latched"}})
		return
	}
	p.waiting[a.id] = a
	a.reads = a.call.kind == callGet || a.call.kind == callSwap || a.call.kind == callCommand
	if a.reads {
		p.read(a)
		return
	}
	p.write(a)
}

// names returns the byte strings used to route a call's keys to their regions.
func (c *Cluster) names(call *call) (names [][]byte) {
	for _, key := range call.keys {
		names = append(names, c.keyspace.name(key))
	}
	if call.command != nil {
		for _, key := range call.command.keys {
			names = append(names, txnName(key))
		}
	}
	return names
}

// write passes a write to the store. A write that follows a read is bound to that read's term.
func (p *process) write(a *attempt) {
	if a.call.kind == callSwap {
		p.c.model.swaps[a.value] = a
	}
	p.Receive(store.Write{ID: a.id, RequestContext: a.context(), Term: a.term, Batch: p.c.batch(a)})
}

// latch locks a write's keys: while a swap is in progress, this server rejects all other writes to
// its keys. It reports whether the keys were free.
func (p *process) latch(a *attempt) bool {
	if a.call.kind == callGet {
		return true
	}
	if a.call.kind == callCommand {
		return p.latchCommand(a)
	}
	for _, other := range p.latched {
		oneIsSwap := a.call.kind == callSwap || other.call.kind == callSwap
		isShared := func(key int) bool { return slices.Contains(other.call.keys, key) }
		if oneIsSwap && slices.ContainsFunc(a.call.keys, isShared) {
			p.c.cover("latched key")
			return false
		}
	}
	p.latched = append(p.latched, a)
	return true
}

// unlatch releases the keys once the write's outcome is known, or when this store can't find it
// out.
func (p *process) unlatch(a *attempt) {
	p.latched = removed(p.latched, a)
	if a.call != nil && a.call.command != nil {
		a.call.command.release()
		p.retryBlocked()
	}
}

// context returns what a request says about the region.
func (a *attempt) context() store.RequestContext {
	return store.RequestContext{
		ClusterID: clusterID,
		StoreID:   a.process.id,
		RegionID:  a.region,
		Epoch:     a.route.Region.Epoch,
	}
}

// anyReplica reports whether a follower may serve the request.
func (a *attempt) anyReplica() bool { return a.call.kind == callGet && a.call.client.followerReads }

// batch returns a write's operations.
func (c *Cluster) batch(a *attempt) *engine.Batch {
	if a.call.kind == callCommand {
		return a.batch
	}
	b := new(engine.Batch)
	if a.call.kind == callDeleteRange {
		first := c.keyspace.name(a.call.keys[0])
		last := c.keyspace.name(a.call.keys[len(a.call.keys)-1])
		afterLast := slices.Concat(last, []byte{0}) // the end of a range is exclusive
		b.DeleteRange(engine.Raw, first, afterLast)
		return b
	}
	for _, key := range a.call.keys {
		for _, at := range c.keyspace.places(key) {
			if a.call.kind == callDelete {
				b.Delete(at.cf, at.key)
			} else {
				b.Put(at.cf, at.key, c.sizedValue(a.value))
			}
		}
	}
	return b
}

// cancel tells the store that a request's caller has given up.
func (p *process) cancel(a *attempt) {
	if p.waiting[a.id] == a && !a.atServer {
		p.cancelled = append(p.cancelled, a.id)
		p.Receive(store.Cancel{ID: a.id, RegionID: a.region})
	}
}

// read serves a read under the store's published lease, or passes it to the store.
func (p *process) read(a *attempt) {
	if !p.mayServeLeaseRead(a) {
		p.readInLoop(a)
		return
	}
	a.leaseView = p.replica(a.region).view

	// A reader may be delayed between checking the lease and reading.
	chance := p.c.draw(drawLeaseRead, a.id)
	most := pick(chance, leaseReadDelays[:]...)
	if most == 0 || p.c.meter != nil {
		p.leaseRead(a)
		return
	}
	a.atServer = true
	p.at(p.c.now+chance.skip(8).upTo(most), event{kind: evLeaseRead, attempt: a})
}

func (p *process) readInLoop(a *attempt) {
	a.journey.readInLoop = true
	p.Receive(store.Read{ID: a.id, RequestContext: a.context(), AnyReplica: a.anyReplica()})
}

// leaseReadDelays are the maximum delays between the lease check and the read. Each read picks one
// element at random; 13 of the 16 are 0.
var leaseReadDelays = [16]time.Duration{tick, tick, 40 * tick}

// mayServeLeaseRead reports whether the published view allows a read to bypass the store's loop.
// Some readers use the loop anyway.
func (p *process) mayServeLeaseRead(a *attempt) bool {
	v := p.replica(a.region).published()
	if v == nil || p.paused() {
		return false
	}
	if !v.Serves(a.context(), clusterID, anyTerm, p.Now()) {
		return false
	}
	if p.c.meter != nil {
		return !p.c.meter.LoopReads
	}
	// The 1 makes this number differ from the one that process.read draws.
	usesLoop := p.c.draw(drawLeaseRead, a.id, 1).oneIn(4)
	return !usesLoop
}

// leaseRead takes the engine snapshot for a lease read, possibly some time after the lease check.
func (p *process) leaseRead(a *attempt) {
	if p.waiting[a.id] != a {
		return
	}
	a.atServer = false
	snap := p.dataSnapshot()

	// If the region or its leader has changed since the lease check, the snapshot may be missing
	// keys or be ahead of the new leader's data.
	if !a.leaseView.Unchanged(p.replica(a.region).published()) {
		snap.Close()
		p.readInLoop(a)
		return
	}
	delete(p.waiting, a.id)
	p.c.cover("lease read")
	a.term = a.leaseView.Term
	p.checkFresh(a)
	result := p.serve(snap, a)
	snap.Close()
	p.afterRead(a, result)
	p.Receive(store.Used{RegionID: a.region})
}

// afterRead sends a read's result to the client, or continues a swap or a command.
func (p *process) afterRead(a *attempt, r reply) {
	a.reads = false
	if waits := p.waitBriefly(a); waits {
		return
	}
	commandWrites := a.batch != nil && a.batch.Len() > 0
	writes := a.call.kind == callSwap || commandWrites
	if !writes || r.lost || r.err != nil {
		p.unlatch(a)
		p.c.sendReply(a, r)
		return
	}
	if a.call.kind == callSwap {
		p.c.cover("swap")
		a.old = r.values[0]
	}

	// The write is a new request to the store. One write in 4 is delayed, except in measurements.
	p.c.requests++
	a.id = p.c.requests
	p.waiting[a.id] = a
	chance := p.c.draw(drawSwap, a.id)
	if !chance.oneIn(4) || p.c.meter != nil {
		p.write(a)
		return
	}
	a.atServer = true
	delay := chance.skip(8).upTo(30 * tick)
	p.at(p.c.now+delay, event{kind: evSwapWrite, attempt: a})
}

// swapWrite issues the write for a swap or a command some time after its read. Another store may
// have become leader in the meantime. The server stops if the client has given up.
func (p *process) swapWrite(a *attempt) {
	if p.waiting[a.id] != a {
		return
	}
	if a.call.done {
		delete(p.waiting, a.id)
		p.unlatch(a)
		return
	}
	a.atServer = false
	p.write(a)
}

// serve reads a call's keys from an engine snapshot. If a read fails because of a flipped bit, the
// client gets no result and the store learns that its disk has failed.
func (p *process) serve(snap engine.Snapshot, a *attempt) reply {
	if a.call.kind == callCommand {
		return p.runCommand(snap, a)
	}
	var r reply
	for _, key := range a.call.keys {
		n, err := p.get(snap, key)
		if err != nil {
			p.c.cover("corrupt value found")
			p.FailLater(err)
			return reply{lost: true}
		}
		r.values = append(r.values, n)
	}
	if p.c.opts.LogEvents {
		p.c.logf(p, "serves %s: %v", p.c.describeCall(a), r.values)
	}
	return r
}

// get returns the number of a key's value. Both halves of the pair must have the same number.
func (p *process) get(snap engine.Snapshot, key int) (uint32, error) {
	places := p.c.keyspace.places(key)
	n, err := p.getAt(snap, places[0])
	if err != nil {
		return 0, err
	}
	if key != pairKey {
		return n, nil
	}
	second, err := p.getAt(snap, places[1])
	if err == nil && second != n {
		p.c.fail("atomic-batch",
			"store %d: the two keys of the pair contain %s and %s, but they are always written together",
			p.id, valueName(n), valueName(second))
	}
	return n, err
}

// getAt returns the number of the value at one place, or 0 if there is no value.
func (p *process) getAt(snap engine.Snapshot, at place) (uint32, error) {
	b, err := snap.Get(at.cf, at.key)
	switch {
	case errors.Is(err, engine.ErrNotFound):
		return 0, nil
	case err != nil && p.corrupted:
		return 0, err
	case err != nil:
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	n, ok := valueOf(b)
	if !ok {
		p.c.fail("disk", "store %d has value %q for key %s, which no client wrote", p.id, b, at.key)
	}
	return n, nil
}
