package rafttest

import (
	"tinykv/kv/sim/simkit"
	"tinykv/raft"
)

// The events of a simulation. Time is in microseconds.

type eventKind uint8

const (
	evTick eventKind = iota + 1
	evDeliver
	evSynced
	evApply
	evRestart
	evSnapReport
	evUnreachable
	evPropose
	evRead
	evNemesis
)

// event happens at a node. Events other than messages are void after the node has restarted.
type event struct {
	at          int64
	kind        eventKind
	node        int
	incarnation int
	msg         *raft.Message
}

type queue struct{ simkit.Queue[event] }

func (q *queue) push(e event) { q.Push(e.at, e) }

func (q *queue) pop() event {
	_, e := q.Pop()
	return e
}
