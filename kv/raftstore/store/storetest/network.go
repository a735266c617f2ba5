// The network: what happens to each message.

package storetest

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Delivery is what the network does with a message.
type Delivery uint8

const (
	// Deliver delivers the message once, in order.
	Deliver Delivery = iota
	// Drop discards it. The sender is not notified.
	Drop
	// Duplicate delivers it twice.
	Duplicate
	// Hold keeps it until DeliverHeld is called.
	Hold
)

// DropAll is a Network that drops every message.
func DropAll(*replica.Message) Delivery { return Drop }

// DropTypes returns a Network that drops messages of the given types.
func DropTypes(types ...raft.MessageType) func(*replica.Message) Delivery {
	return onTypes(Drop, types)
}

// HoldTypes returns a Network that holds messages of the given types.
func HoldTypes(types ...raft.MessageType) func(*replica.Message) Delivery {
	return onTypes(Hold, types)
}

func onTypes(d Delivery, types []raft.MessageType) func(*replica.Message) Delivery {
	return func(m *replica.Message) Delivery {
		if slices.Contains(types, m.Raft.Type) {
			return d
		}
		return Deliver
	}
}

// send hands a message to the network.
func (c *Cluster) send(m replica.Message) {
	c.Sent = append(c.Sent, m)
	delivery := Deliver
	switch {
	case c.separates(&m):
		delivery = Drop
	case c.Network != nil:
		delivery = c.Network(&m)
	}
	note := ""
	switch delivery {
	case Drop:
		note = "  (dropped)"
	case Duplicate:
		note = "  (delivered twice)"
		c.Deliver(copyMessage(&m))
	case Hold:
		note = "  (held)"
		c.Held = append(c.Held, m)
	}
	c.log(func() string { return FormatMessage(&m) + note })
	if delivery == Deliver || delivery == Duplicate {
		c.Deliver(m)
	}
}

// separates reports whether Isolate has separated the sender from the receiver.
func (c *Cluster) separates(m *replica.Message) bool {
	return slices.Contains(c.isolated, m.From.StoreID) || slices.Contains(c.isolated, m.To.StoreID)
}

// Deliver puts a message in its receiver's inbox, regardless of Network and Isolate.
func (c *Cluster) Deliver(m replica.Message) {
	if m.To.StoreID == 0 || m.To.StoreID > uint64(len(c.Stores)) {
		return
	}
	if s := c.Store(m.To.StoreID); s.Running() {
		s.Deliver(store.Receive{Message: &m})
	}
}

// DeliverHeld delivers the held messages in the order they were sent.
func (c *Cluster) DeliverHeld() {
	held := c.Held
	c.Held = nil
	for i := range held {
		c.Logf("%s  (delivered now)", FormatMessage(&held[i]))
		c.Deliver(held[i])
	}
}

// Isolate drops all messages to and from the given stores. It replaces any earlier isolation, so
// calling it with no stores ends the isolation. Messages between two isolated stores are dropped
// too.
func (c *Cluster) Isolate(stores ...*Store) {
	c.isolated = nil
	for _, s := range stores {
		c.isolated = append(c.isolated, s.ID)
	}
	if len(stores) == 0 {
		c.Logf("no store is isolated")
		return
	}
	c.Logf("the network isolates store %s", strings.Trim(fmt.Sprint(c.isolated), "[]"))
}

// Heal undoes Isolate and clears Network. Held messages stay held.
func (c *Cluster) Heal() {
	c.Logf("the network delivers everything")
	c.isolated = nil
	c.Network = nil
}

// SentBy returns the messages of the given types that a store sent, or all of them if no types are
// given.
func (c *Cluster) SentBy(s *Store, types ...raft.MessageType) []replica.Message {
	return slices.DeleteFunc(slices.Clone(c.Sent), func(m replica.Message) bool {
		wantedType := len(types) == 0 || slices.Contains(types, m.Raft.Type)
		return m.From.StoreID != s.ID || !wantedType
	})
}

// Message returns a message between region 1's bootstrapped peers on two stores, with the region's
// first epoch. Vote requests and heartbeats carry the full key range, so they can create the
// receiving peer.
func Message(from, to uint64, m raft.Message) replica.Message {
	sender, receiver := Peer(1, from), Peer(1, to)
	m.From = sender.ID
	m.To = receiver.ID
	msg := replica.Message{
		RegionID: 1,
		From:     sender,
		To:       receiver,
		Epoch:    region.Epoch{ConfVer: 1, Version: 1},
		Raft:     m,
	}
	if m.Type == raft.MsgVote || m.Type == raft.MsgPreVote || m.Type == raft.MsgHeartbeat {
		msg.Range = new(region.Range)
	}
	return msg
}
