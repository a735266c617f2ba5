// One trial: four nodes, their timers and their messages.

package election

import (
	"math"
	"math/rand/v2"
	"time"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// Timeout is the downtime after which a trial ends without a leader.
const Timeout = 10 * time.Second

const (
	tick      = 250 * time.Microsecond
	followers = 4
)

// Setting describes a trial.
type Setting struct {
	Min, Max  time.Duration // the range of the election timeout; Max is at most twice Min
	RoundTrip time.Duration
	Sync      time.Duration // the average time a node takes to persist its term and vote

	// PaperTimer replaces package raft's election timer with the one from the paper's figure 2,
	// which resets only when its node campaigns or grants a vote. Package raft's timer also resets
	// when the node sees a higher term or is rejected by a majority.
	PaperTimer bool
	// PreVote lets a node campaign only if a majority would vote for it, as on our stores.
	PreVote bool
}

// trial is a run in progress. Its times are relative to the last heartbeat.
type trial struct {
	Setting
	rnd      *rand.Rand
	now      time.Duration
	nodes    [followers]*raft.RawNode
	durable  [followers]time.Duration // when each node's last write becomes durable
	timeouts [followers]time.Duration // with PaperTimer: when each node campaigns
	arrivals map[time.Duration][]raft.Message
}

// Downtime runs one trial and returns at most Timeout. Errors come from package raft.
func Downtime(s Setting, seed uint64) (downtime time.Duration, err error) {
	t := &trial{Setting: s, rnd: rand.New(rand.NewPCG(seed, 0)), arrivals: map[time.Duration][]raft.Message{}}
	if panicked := simkit.Catch(func() { downtime, err = t.run() }); panicked != nil {
		return 0, panicked
	}
	return downtime, err
}

func (t *trial) run() (time.Duration, error) {
	for i := range t.nodes {
		if err := t.start(i); err != nil {
			return 0, err
		}
	}
	crash := time.Duration(t.rnd.Int64N(int64(t.Min / 2)))
	for t.now = tick; t.now-crash < Timeout; t.now += tick {
		for _, m := range t.arrivals[t.now] {
			if err := t.nodes[m.To-1].Step(m); err != nil {
				return 0, err
			}
		}
		for i, node := range t.nodes {
			if node.IsLeader() {
				return max(t.now, t.durable[i]) - crash, nil // its own vote must be durable, too
			}
			if err := t.tick(i); err != nil {
				return 0, err
			}
			if err := t.takeReady(i); err != nil {
				return 0, err
			}
		}
	}
	return Timeout, nil
}

// tick advances the election timer of the i-th node.
func (t *trial) tick(i int) error {
	if !t.PaperTimer {
		t.nodes[i].Tick()
	} else if t.now >= t.timeouts[i] {
		t.restartPaperTimer(i)
		return t.nodes[i].Campaign()
	}
	return nil
}

func (t *trial) restartPaperTimer(i int) {
	t.timeouts[i] = t.now + t.Min + time.Duration(t.rnd.Int64N(int64(t.Max-t.Min)+1))
}

// start starts the i-th follower with a log of i+1 entries. Node 5 is the crashed leader.
func (t *trial) start(i int) (err error) {
	storage := raft.NewMemoryStorage()
	storage.SetConfState(raft.ConfState{Voters: []uint64{1, 2, 3, 4, 5}})
	storage.SetHardState(raft.HardState{Term: 1})
	id := uint64(i + 1)
	for index := range id {
		if err := storage.Append([]raft.Entry{{Index: index + 1, Term: 1}}); err != nil {
			return err
		}
	}
	t.restartPaperTimer(i)
	minTicks := uint64(t.Min / tick)
	choices := min(uint64((t.Max-t.Min)/tick)+1, minTicks)
	t.nodes[i], err = raft.NewRawNode(raft.Config{
		ID:                 id,
		Storage:            storage,
		Rand:               rand.New(lowChoices{rnd: t.rnd, first: choices, all: minTicks}),
		ElectionTicks:      int(minTicks),
		DisablePreVote:     !t.PreVote,
		DisableCheckQuorum: true,
	})
	return err
}

// takeReady sends the i-th node's messages. A candidate requests votes while syncing its own vote,
// but a response waits for the sync. Nodes never restart, so the writes themselves are skipped.
func (t *trial) takeReady(i int) error {
	node := t.nodes[i]
	if !node.HasReady() {
		return nil
	}
	ready, err := node.Ready()
	if err != nil {
		return err
	}
	if ready.MustSync {
		t.durable[i] = t.now + t.around(t.Sync)
	}
	for _, m := range ready.Messages {
		if m.Type == raft.MsgVoteResp && !m.Reject {
			t.restartPaperTimer(i)
		}
		leaves := max(t.now, t.durable[i])
		if m.Type == raft.MsgVote || m.Type == raft.MsgPreVote {
			leaves = t.now
		}
		if m.To <= followers {
			at := max(t.now+tick, (leaves + t.around(t.RoundTrip/2)).Round(tick))
			t.arrivals[at] = append(t.arrivals[at], m)
		}
	}
	node.Advance()
	return nil
}

// around returns a random duration between 0.5 and 1.5 times d.
func (t *trial) around(d time.Duration) time.Duration {
	return d/2 + time.Duration(t.rnd.Int64N(int64(d)+1))
}

// lowChoices is a random source that narrows the election timeout's range. Package raft adds one of
// ElectionTicks possible values to the timeout. With this source, it picks one of the first few.
type lowChoices struct {
	rnd        *rand.Rand
	first, all uint64
}

// Uint64 implements rand.Source. The result yields the same choice whether it is scaled to the
// range, as rand.IntN does, or taken modulo the range.
func (s lowChoices) Uint64() uint64 {
	choice := s.rnd.Uint64N(s.first)
	share := math.MaxUint64 / s.all
	middle := choice*share + share/2
	return middle - middle%s.all + choice
}
