// Commands of transactions: how a client sends them to the regions of its keys, and how a server
// executes them.

package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/client/routing"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// txnCommand is a command of package txn on keys of one region. Every command may be repeated.
type txnCommand struct {
	what   string
	keys   [][]byte
	access txn.Access
	reads  bool // it writes nothing
	scans  bool // it may read all keys of the region
	fast   bool // it may commit the transaction, at a timestamp that the server chooses
	round  *round
	answer reply // when the round has ended

	// run returns the result and what to write. It runs on the server.
	run func(engine.Snapshot, *attempt) (result any, batch *engine.Batch, err error)
}

// commandResult is what a command returns.
type commandResult struct {
	value any
	err   error // an error of package txn
}

// errNoAnswer means that the client has given up.
var errNoAnswer = errors.New("no answer to a command in time")

// send sends a command to the regions of the keys, and retries until each region has answered.
// build returns the command for the keys of one region, and done gets the results. Errors:
// errNoAnswer, or the first error that a command returns. unanswered reports that an attempt with
// an unknown outcome may still take effect.
func (t *transactor) send(
	keys [][]byte, build func(keys [][]byte, r region.Region) *txnCommand, done func(keys [][]byte, value any),
) (
	unanswered bool, err error,
) {
	for len(keys) > 0 {
		if t.isOver() {
			return unanswered, errNoAnswer
		}
		commands, rest := t.sendRound(keys, build)
		if len(commands) > 0 && !t.awaitRound(commands[0].round) {
			return true, errNoAnswer
		}
		keys = rest
		for _, cmd := range commands {
			var undetermined *region.UndeterminedError
			result, answered := cmd.answer.result.(commandResult)
			switch {
			case cmd.answer.lost, cmd.answer.err != nil, !answered:
				unanswered = unanswered || cmd.answer.lost || errors.As(cmd.answer.err, &undetermined)
				keys = append(keys, cmd.keys...)
			case result.err != nil && err == nil:
				err = result.err
			case result.err == nil:
				done(cmd.keys, result.value)
			}
		}
		if err != nil {
			return unanswered, err
		}
		if len(keys) > 0 {
			t.wait(1 + time.Duration(t.rnd.Int64N(int64(tick))))
		}
	}
	return unanswered, nil
}

// sendRound sends commands to the regions that the client knows. It returns the keys whose region
// it doesn't know.
func (t *transactor) sendRound(
	keys [][]byte, build func([][]byte, region.Region) *txnCommand,
) (sent []*txnCommand, rest [][]byte) {
	r := &round{by: t}
	for len(keys) > 0 {
		known, ok := t.c.locate(&t.client, txnName(keys[0]))
		if !ok {
			rest, keys = append(rest, keys[0]), keys[1:]
			continue
		}
		var here, others [][]byte
		for _, key := range keys {
			if known.Region.Range.Contains(txnName(key)) {
				here = append(here, key)
			} else {
				others = append(others, key)
			}
		}
		cmd := build(here, known.Region)
		cmd.keys, cmd.round = here, r
		sent, keys = append(sent, cmd), others
		r.open++
		t.sendCommand(cmd, known)
	}
	return sent, rest
}

func (t *transactor) sendCommand(cmd *txnCommand, known routing.Location) {
	c := t.c
	c.requests++
	to := known.Peer.StoreID
	if to == 0 || c.meter == nil && t.rnd.IntN(16) == 0 {
		to = 1 + t.rnd.Uint64N(uint64(len(c.processes)))
	}
	call := &call{id: c.requests, client: &t.client, kind: callCommand, command: cmd, start: c.now}
	call.attempt = &attempt{
		call:    call,
		id:      c.requests,
		region:  known.Region.ID,
		route:   via(known, to),
		process: c.process(to),
	}
	c.openCalls = append(c.openCalls, call)
	if c.opts.LogEvents {
		c.logf(nil, "client %d calls store %d: %s", t.number, to, c.describeCall(call.attempt))
	}
	c.at(c.now+commandTime, event{kind: evDeadline, call: call})
	if delay, lost := c.network.toStore(call.attempt.id); !lost {
		c.at(c.now+delay, event{kind: evRequest, attempt: call.attempt})
	}
}

// awaitRound waits for the answers of a round. It returns false if the client dies meanwhile.
func (t *transactor) awaitRound(r *round) bool {
	if t.isOver() {
		return false
	}
	t.waitsFor = r
	t.wait(0)
	t.waitsFor = nil
	return !t.stopped
}

// endCommand gives the client the answer to a command.
func (c *Cluster) endCommand(call *call, answer reply) {
	cmd := call.command
	call.done, cmd.answer = true, answer
	call.client.updateRoute(call.attempt, &answer)
	c.hashEvent(nil, "command ends", call.id)
	c.openCalls = slices.DeleteFunc(c.openCalls, isCall(call))
	cmd.round.open--
	if cmd.round.open == 0 && cmd.round.by.waitsFor == cmd.round {
		cmd.round.by.resume()
	}
}

// latchCommand is latch for the commands of transactions. A read at ts must not come between the
// choice of a commit timestamp and the commit: see kv/server/fast_commit.go.
func (p *process) latchCommand(a *attempt) bool {
	cmd := a.call.command
	p.timestamps.Observe(cmd.access)
	for _, other := range p.latched {
		if other.call.command == nil || cmd.reads && !other.call.command.fast {
			continue
		}
		if cmd.scans || slices.ContainsFunc(cmd.keys, func(key []byte) bool {
			return slices.ContainsFunc(other.call.command.keys, func(o []byte) bool { return bytes.Equal(o, key) })
		}) {
			p.c.cover("latched key of a transaction")
			return false
		}
	}
	if !cmd.reads {
		p.latched = append(p.latched, a)
	}
	return true
}

// runCommand runs a command on a snapshot. What it wants to write is in a.batch afterwards.
func (p *process) runCommand(snap engine.Snapshot, a *attempt) reply {
	cmd := a.call.command
	var value any
	batch, err := p.timestamps.Run(snap, cmd.access, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		value, batch, err = cmd.run(snap, a)
		return batch, err
	})
	if err != nil && p.corrupted {
		return reply{lost: true}
	}
	if errors.As(err, new(*txn.TooOldError)) {
		p.c.cover("transaction too old")
	}
	a.batch = batch
	a.result = commandResult{value, err}
	return reply{result: a.result}
}

// prewrite runs a prewrite with the timestamps of the store that has received it.
func (a *attempt) prewrite(snap engine.Snapshot, req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
	l := txn.Leadership{RegionID: a.region, Term: a.term, Version: a.route.Region.Epoch.Version}
	allocate := func() (uint64, error) { return a.process.c.scheduler.timestamp(), nil }
	scheduler := txn.Allocator{Allocate: allocate, TryAllocate: allocate}
	return a.process.timestamps.Prewrite(snap, req, l, scheduler, txn.Prewrite)
}

// Timestamp implements percolator.Cluster.
func (t *transactor) Timestamp(context.Context) (uint64, error) {
	if t.isOver() {
		return 0, errNoAnswer
	}
	t.wait(t.schedulerLatency())
	ts := t.c.scheduler.timestamp()
	t.wait(t.schedulerLatency())
	return ts, nil
}

// schedulerLatency returns how long a message to or from the scheduler takes.
func (t *transactor) schedulerLatency() time.Duration {
	if m := t.c.meter; m != nil {
		return m.RoundTrip / 2
	}
	return 1 + time.Duration(t.rnd.Int64N(int64(tick/20)))
}

// Now implements percolator.Cluster.
func (t *transactor) Now() time.Time { return time.UnixMilli(t.c.scheduler.millis()) }

// Wait implements percolator.Cluster.
func (t *transactor) Wait(_ context.Context, attempt int) error {
	if t.isOver() {
		return errNoAnswer
	}
	t.wait(min(tick<<min(attempt, 10), 10*tick))
	return nil
}

// ignore is for commands without a result.
func ignore([][]byte, any) {}

// BatchGet implements percolator.Cluster.
func (t *transactor) BatchGet(_ context.Context, keys [][]byte, read txn.Read) (pairs []txn.Pair, err error) {
	_, err = t.send(keys, func(keys [][]byte, _ region.Region) *txnCommand {
		return &txnCommand{
			what:   "get",
			access: txn.Reading(read.TS),
			reads:  true,
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				found, err := txn.BatchGet(snap, keys, read)
				return found, nil, err
			},
		}
	}, func(_ [][]byte, found any) { pairs = append(pairs, found.([]txn.Pair)...) })
	return pairs, err
}

// Scan implements percolator.Cluster. It reads the rest of a region.
func (t *transactor) Scan(_ context.Context, options txn.ScanOptions, read txn.Read) (page percolator.Page, err error) {
	keys := slices.DeleteFunc(t.c.keyspace.allTxnKeys(), func(key []byte) bool {
		return bytes.Compare(key, options.Start) < 0
	})
	if len(keys) == 0 {
		return page, nil
	}
	_, err = t.send(keys[:1], func(_ [][]byte, r region.Region) *txnCommand {
		return &txnCommand{
			what:   "scan",
			access: txn.Reading(read.TS),
			reads:  true,
			scans:  true,
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				rest := slices.IndexFunc(keys, func(key []byte) bool { return !r.Range.Contains(txnName(key)) })
				options := options
				if options.End = nil; rest >= 0 {
					options.End = keys[rest]
				}
				found, err := txn.Scan(snap, options, read)
				page := percolator.Page{Pairs: found, Next: options.End, More: rest >= 0}
				if len(found) == int(options.Limit) {
					page.Next = append(bytes.Clone(found[len(found)-1].Key), 0)
					page.More = true
				}
				return page, nil, err
			},
		}
	}, func(_ [][]byte, found any) { page = found.(percolator.Page) })
	return page, err
}

// Prewrite implements percolator.Cluster.
func (t *transactor) Prewrite(_ context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	mutations := func(keys [][]byte) (part []txn.Mutation) {
		for _, m := range req.Mutations {
			if slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, m.Key) }) {
				part = append(part, m)
			}
		}
		return part
	}
	var keys [][]byte
	for _, m := range req.Mutations {
		keys = append(keys, m.Key)
	}
	result.Unanswered, err = t.send(keys, func(keys [][]byte, _ region.Region) *txnCommand {
		part := req
		part.Mutations, part.OnePC = mutations(keys), req.OnePC && len(keys) == len(req.Mutations)
		if !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, req.Primary) }) {
			part.Secondaries = nil
		}
		return &txnCommand{what: "prewrite", access: part.Access(), fast: part.AsyncCommit || part.OnePC,
			run: func(snap engine.Snapshot, a *attempt) (any, *engine.Batch, error) {
				return unpack(a.prewrite(snap, part))
			}}
	}, func(keys [][]byte, prewritten any) {
		part := percolator.Part{Mutations: mutations(keys), Prewritten: prewritten.(txn.Prewritten)}
		if part.OnePCCommitTS > 0 {
			t.c.cover("commit in one phase")
		} else if part.MinCommitTS > 0 {
			t.c.cover("async commit")
		}
		result.Parts = append(result.Parts, part)
	})
	return result, err
}

// unpack converts the results of a txn function to the result types of txnCommand.run.
func unpack[T any](value T, batch *engine.Batch, err error) (any, *engine.Batch, error) {
	return value, batch, err
}

// write sends a command without a result.
func (t *transactor) write(
	what string, keys [][]byte, startTS uint64, f func(engine.Snapshot, [][]byte) (*engine.Batch, error),
) error {
	_, err := t.send(keys, func(keys [][]byte, _ region.Region) *txnCommand {
		return &txnCommand{
			what:   what,
			access: txn.Ending(startTS),
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				batch, err := f(snap, keys)
				return nil, batch, err
			},
		}
	}, ignore)
	return err
}

// CommitPrimary implements percolator.Cluster.
func (t *transactor) CommitPrimary(
	ctx context.Context, keys [][]byte, startTS, commitTS uint64,
) (rest [][]byte, err error) {
	return keys[1:], t.Commit(ctx, keys[:1], startTS, commitTS)
}

// Commit implements percolator.Cluster.
func (t *transactor) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return t.write("commit", keys, startTS, func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
		return txn.Commit(snap, keys, startTS, commitTS)
	})
}

// Rollback implements percolator.Cluster.
func (t *transactor) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	return t.write("roll back", keys, startTS, func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
		return txn.Rollback(snap, keys, startTS)
	})
}

// Heartbeat implements percolator.Cluster. Simulated clients send no heartbeats, so other clients
// may end a slow transaction.
func (t *transactor) Heartbeat(context.Context, []byte, uint64, uint64) error { return nil }

// CheckStatus implements percolator.Cluster.
func (t *transactor) CheckStatus(_ context.Context, req txn.StatusRequest) (status txn.Status, err error) {
	_, err = t.send([][]byte{req.Primary}, func([][]byte, region.Region) *txnCommand {
		return &txnCommand{
			what:   "check the status at",
			access: req.Access(),
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				return unpack(txn.CheckStatus(snap, req))
			},
		}
	}, func(_ [][]byte, found any) { status = found.(txn.Status) })
	return status, err
}

// CheckSecondaryLocks implements percolator.Cluster.
func (t *transactor) CheckSecondaryLocks(
	_ context.Context, keys [][]byte, startTS uint64,
) (status txn.SecondaryStatus, err error) {
	t.c.cover("async commit of a dead client")
	_, err = t.send(keys, func(keys [][]byte, _ region.Region) *txnCommand {
		return &txnCommand{
			what:   "check the locks of",
			access: txn.Ending(startTS),
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				return unpack(txn.CheckSecondaryLocks(snap, keys, startTS))
			},
		}
	}, func(_ [][]byte, found any) {
		part := found.(txn.SecondaryStatus)
		status.Locks = append(status.Locks, part.Locks...)
		status.CommitTS = max(status.CommitTS, part.CommitTS)
	})
	return status, err
}

// Resolve implements percolator.Cluster.
func (t *transactor) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return t.write("resolve", keys, startTS, func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
		return txn.ResolveKeys(snap, keys, startTS, commitTS)
	})
}

// LockKeys implements percolator.Cluster. The transactions lock one key at a time.
func (t *transactor) LockKeys(_ context.Context, req txn.LockRequest) (locked []txn.LockedKey, err error) {
	_, err = t.send([][]byte{req.Keys[0].Key}, func([][]byte, region.Region) *txnCommand {
		return &txnCommand{
			what:   "lock",
			access: req.Access(),
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				return unpack(txn.LockKeys(snap, req))
			},
		}
	}, func(_ [][]byte, found any) { locked = found.([]txn.LockedKey) })
	return locked, err
}

// UnlockKeys implements percolator.Cluster.
func (t *transactor) UnlockKeys(_ context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	return t.write("unlock", keys, startTS, func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
		return txn.UnlockKeys(snap, keys, startTS, forUpdateTS)
	})
}
