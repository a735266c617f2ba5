package raft_test

import (
	"fmt"
	"math/rand/v2"

	"tinykv/raft"
)

// A single node elects itself, commits a command and serves a read. A server runs the same loop,
// but uses a disk instead of MemoryStorage and also sends the messages.
func Example() {
	disk := raft.NewMemoryStorage()
	disk.Bootstrap(raft.ConfState{Voters: []uint64{1}})
	node, err := raft.NewRawNode(raft.Config{ID: 1, Storage: disk, Rand: rand.New(rand.NewPCG(1, 2))})
	check(err)
	work := func() {
		for node.HasReady() {
			rd, err := node.Ready()
			check(err)
			if !rd.HardState.IsEmpty() { // a server writes and syncs it together with the entries
				disk.SetHardState(rd.HardState)
			}
			check(disk.Append(rd.Entries))
			for _, e := range rd.CommittedEntries {
				fmt.Printf("apply %d of term %d: %q\n", e.Index, e.Term, e.Data)
			}
			for _, r := range rd.ReadStates {
				fmt.Printf("read %d may be served at %d\n", r.RequestID, r.Index)
			}
			node.Advance()
		}
	}
	for !node.IsLeader() {
		node.Tick()
		work()
	}
	check(node.Propose([]byte("x=1")))
	work()
	const requestID = 7 // any number; the ReadState echoes it
	check(node.ReadIndex(requestID))
	work()
	// Output:
	// apply 2 of term 2: ""
	// apply 3 of term 2: "x=1"
	// read 7 may be served at 3
}

// Three nodes elect a leader and replicate a command. The loop follows the order required by the
// package documentation.
func Example_group() {
	ids := []uint64{1, 2, 3}
	nodes := map[uint64]*raft.RawNode{}
	disks := map[uint64]*raft.MemoryStorage{}
	for _, id := range ids {
		disks[id] = raft.NewMemoryStorage()
		disks[id].Bootstrap(raft.ConfState{Voters: ids})
		node, err := raft.NewRawNode(raft.Config{ID: id, Storage: disks[id], Rand: rand.New(rand.NewPCG(id, 0))})
		check(err)
		nodes[id] = node
	}
	var network []raft.Message
	handleReady := func(id uint64) {
		node := nodes[id]
		for node.HasReady() {
			rd, err := node.Ready()
			check(err)
			network = append(network, rd.Immediate()...)
			if !rd.HardState.IsEmpty() {
				disks[id].SetHardState(rd.HardState)
			}
			check(disks[id].Append(rd.Entries))
			network = append(network, rd.Deferred()...) // votes and acknowledgements: only after the write
			for _, e := range rd.CommittedEntries {
				if len(e.Data) > 0 {
					fmt.Printf("node %d applies %s\n", id, e.Data)
				}
			}
			node.Advance()
		}
	}
	// run handles node 1's Readies and delivers messages until none are left.
	run := func() {
		handleReady(1)
		for len(network) > 0 {
			m := network[0]
			network = network[1:]
			check(nodes[m.To].Step(m))
			handleReady(m.To)
		}
	}

	check(nodes[1].Campaign())
	run()
	check(nodes[1].Propose([]byte("x=1")))
	run()
	fmt.Println("the followers learn of the commit with the next heartbeat")
	for range 5 {
		nodes[1].Tick()
		run()
	}
	// Output:
	// node 1 applies x=1
	// the followers learn of the commit with the next heartbeat
	// node 2 applies x=1
	// node 3 applies x=1
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
