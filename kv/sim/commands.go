// Transaction commands, such as prewrite and commit. The first part of the file is the client side:
// a transactor (a client that runs transactions) implements txncluster.Network. It sends commands
// in rounds, one command per region, and waits for all the responses in a round. The second part is
// the server side.

package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"tinykv/kv/client/routing"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
)

// txnCommand is a command in flight to one store.
type txnCommand struct {
	*txncluster.Command
	keys     [][]byte
	round    *round
	answer   reply  // valid once the round has ended
	withdraw func() // non-nil while the command is an announced fast commit
}

// commandResult is what a command returns.
type commandResult struct {
	value any
	err   error // an error from package txn
}

// errNoAnswer means that the client has given up.
var errNoAnswer = errors.New("no response to a command in time")

// Timestamp implements txncluster.Network.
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
	return t.upTo(tick / 20)
}

// Now implements txncluster.Network.
func (t *transactor) Now() time.Time { return time.UnixMilli(t.c.scheduler.millis()) }

// Wait implements txncluster.Network.
func (t *transactor) Wait(_ context.Context, attempt int) error {
	if t.isOver() {
		return errNoAnswer
	}
	if t.c.meter != nil {
		t.wait(t.lockBackoff(attempt))
		return nil
	}
	backoff := tick << min(attempt, 10) // doubles with each attempt; the cap prevents overflow
	t.wait(min(backoff, 10*tick))
	return nil
}

// Round implements txncluster.Network.
func (t *transactor) Round(attempt int, keys [][]byte, build func([][]byte) *txncluster.Command) []txncluster.Reply {
	if attempt > 0 {
		t.wait(t.upTo(tick))
	}
	if t.isOver() {
		return []txncluster.Reply{{Keys: keys, Err: errNoAnswer}}
	}
	commands, unlocated := t.sendRound(keys, build)
	if len(commands) > 0 {
		if alive := t.awaitRound(commands[0].round); !alive { // all commands share one round
			return []txncluster.Reply{{Keys: keys, Err: errNoAnswer, Unanswered: true}}
		}
	}
	var replies []txncluster.Reply
	if len(unlocated) > 0 {
		replies = append(replies, txncluster.Reply{Keys: unlocated, Again: true})
	}
	for _, cmd := range commands {
		replies = append(replies, cmd.reply())
	}
	return replies
}

// reply returns what the client learns from a command's answer.
func (cmd *txnCommand) reply() txncluster.Reply {
	result, answered := cmd.answer.result.(commandResult)
	if answered && !cmd.answer.lost && cmd.answer.err == nil {
		return txncluster.Reply{Keys: cmd.keys, Result: result.value, Err: result.err}
	}
	undetermined := errors.As(cmd.answer.err, new(*region.UndeterminedError))
	return txncluster.Reply{Keys: cmd.keys, Again: true, Unanswered: cmd.answer.lost || undetermined}
}

// sendRound sends commands to the regions the client knows about. It also returns the keys whose
// region the client doesn't know.
func (t *transactor) sendRound(
	keys [][]byte, build func([][]byte) *txncluster.Command,
) (sent []*txnCommand, unlocated [][]byte) {
	r := &round{by: t}
	for len(keys) > 0 {
		known, ok := t.c.locate(&t.client, txnName(keys[0]))
		if !ok {
			unlocated = append(unlocated, keys[0])
			keys = keys[1:]
			continue
		}
		var inside [][]byte
		inside, keys = divide(keys, known.Region.Range)
		if command := build(inside); command != nil {
			cmd := &txnCommand{Command: command, keys: inside, round: r}
			sent = append(sent, cmd)
			r.open++
			t.sendCommand(cmd, known)
		}
	}
	return sent, unlocated
}

// divide separates the transaction keys inside a region's range from those outside it.
func divide(keys [][]byte, r region.Range) (inside, outside [][]byte) {
	for _, key := range keys {
		if r.Contains(txnName(key)) {
			inside = append(inside, key)
		} else {
			outside = append(outside, key)
		}
	}
	return inside, outside
}

// sendCommand sends a command to the leader known to the client, or occasionally to a random store.
func (t *transactor) sendCommand(cmd *txnCommand, known routing.Location) {
	c := t.c
	c.requests++
	to := known.Peer.StoreID
	// Choose a random store if no leader is known. Outside measurements, also do so one time in 16.
	if to == 0 || (c.meter == nil && t.rnd.IntN(16) == 0) {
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
	c.openCalls[call] = true
	if c.opts.LogEvents {
		c.logf(nil, "client %d calls store %d: %s", t.number, to, c.describeCall(call.attempt))
	}
	c.at(c.now+commandTime, event{kind: evDeadline, call: call})
	c.transmitRequest(call.attempt)
}

// awaitRound waits for a round's answers. It returns false if the client dies in the meantime.
func (t *transactor) awaitRound(r *round) bool {
	if t.isOver() {
		return false
	}
	t.waitsFor = r
	t.wait(0) // until endCommand resumes the client
	t.waitsFor = nil
	return !t.stopped
}

// endCommand delivers a command's answer to the client.
func (c *Cluster) endCommand(call *call, answer reply) {
	call.done = true
	call.command.answer = answer
	call.client.updateRoute(call.attempt, &answer)
	c.hashEvent(nil, "command ends", call.id)
	delete(c.openCalls, call)
	r := call.command.round
	r.open--
	if r.open == 0 && r.by.waitsFor == r {
		r.by.resume()
	}
}

// latchCommand does for a transaction command what process.latch does for a raw call. It returns
// false where a real server would wait for a key's latch or for a fast commit. The client then
// resends the command.
func (p *process) latchCommand(a *attempt) bool {
	cmd := a.call.command
	p.timestamps.Observe(cmd.Access)
	if cmd.Reads != nil { // the command is read-only and needs no latches
		if p.fastCommits.MustWait(a.region, *cmd.Reads) {
			p.c.cover("read meets a fast commit")
			return false
		}
		return true
	}
	if slices.ContainsFunc(p.latched, cmd.sharesKeyWith) {
		p.c.cover("latched key of a transaction")
		return false
	}
	p.latched = append(p.latched, a)
	if cmd.Access.Fast {
		cmd.withdraw = p.fastCommits.Announce(a.region, cmd.keys)
	}
	return true
}

// sharesKeyWith reports whether other is a command that has a key in common with cmd.
func (cmd *txnCommand) sharesKeyWith(other *attempt) bool {
	if other.call.command == nil {
		return false
	}
	for _, key := range other.call.command.keys {
		if slices.ContainsFunc(cmd.keys, func(own []byte) bool { return bytes.Equal(own, key) }) {
			return true
		}
	}
	return false
}

// release withdraws a fast commit's announcement so that reads of its keys can proceed.
func (cmd *txnCommand) release() {
	if cmd.withdraw != nil {
		cmd.withdraw()
		cmd.withdraw = nil
	}
}

// runCommand runs a command against a snapshot and leaves its intended writes in a.batch.
func (p *process) runCommand(snap engine.Snapshot, a *attempt) reply {
	value, batch, err := a.call.command.Execute(snap, txncluster.Store{
		Timestamps: p.timestamps,
		Leadership: txn.Leadership{RegionID: a.region, Term: a.term, Version: a.route.Region.Epoch.Version},
		Allocate:   func() (uint64, error) { return p.c.scheduler.timestamp(), nil },
	})
	if err != nil && p.corrupted {
		return reply{lost: true}
	}
	if errors.As(err, new(*txn.TooOldError)) {
		p.c.cover("transaction too old")
	}
	a.batch = batch
	a.result = commandResult{value: value, err: err}
	return reply{result: a.result}
}
