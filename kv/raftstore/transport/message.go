// Message sizes and validation.

package transport

import (
	"fmt"

	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

const (
	// The approximate wire sizes of a message, an entry and a range, excluding entry data and keys.
	messageBytes = 64
	entryBytes   = 24
	rangeBytes   = 8

	// maxMessageBytes limits the size of one message. It is far above what raft sends, and below
	// the limit on a store's gRPC server.
	maxMessageBytes = 32 << 20
	// maxEntries limits the entries per message, and maxFrameMessages limits the messages per
	// frame. Senders respect both limits, so a receiver can reject a frame that exceeds either.
	maxEntries       = 1 << 16
	maxFrameMessages = 1 << 16
)

// sizeOf returns the number of bytes that a message counts against the limits.
func sizeOf(m *replica.Message) int {
	size := messageBytes
	for i := range m.Raft.Entries {
		size += entryBytes + len(m.Raft.Entries[i].Data)
	}
	if m.Range != nil {
		size += rangeBytes + len(m.Range.Start) + len(m.Range.End)
	}
	return size
}

// checkSendable returns an error if m can't be sent. "from" is this store's id. The error names the
// invalid field and indicates a bug in this process.
func checkSendable(m *replica.Message, from uint64) error {
	switch {
	case m.From.StoreID != from:
		return fmt.Errorf("from: store %d, but this is store %d", m.From.StoreID, from)
	case m.To.StoreID == 0 || m.To.StoreID == from:
		return fmt.Errorf("to: store %d, but it must be another store", m.To.StoreID)
	case m.Kind >= replica.NumKinds:
		return fmt.Errorf("kind: unknown, %d", m.Kind)
	case m.Kind != replica.KindRaft:
		return nil
	case m.Raft.From != m.From.ID:
		return fmt.Errorf("raft from: %d, but the peer is %d", m.Raft.From, m.From.ID)
	case m.Raft.To != m.To.ID:
		return fmt.Errorf("raft to: %d, but the peer is %d", m.Raft.To, m.To.ID)
	case m.RegionID == 0 || m.From.ID == 0 || m.To.ID == 0:
		return fmt.Errorf("region %d, from peer %d, to peer %d: none may be 0", m.RegionID, m.From.ID, m.To.ID)
	case m.Raft.Type == raft.MsgSnap || m.Raft.Snapshot != nil:
		return fmt.Errorf("raft snapshot: send snapshots with SendSnapshot")
	case int(m.Raft.Type) >= len(toWireType) || toWireType[m.Raft.Type] == 0:
		return fmt.Errorf("raft type: unknown, %d", m.Raft.Type)
	case len(m.Raft.Entries) > maxEntries:
		return fmt.Errorf("raft entries: %d, the limit is %d", len(m.Raft.Entries), maxEntries)
	}
	for i := range m.Raft.Entries {
		if t := m.Raft.Entries[i].Type; t > raft.EntryConfChange {
			return fmt.Errorf("raft entries[%d] type: unknown, %d", i, t)
		}
	}
	return nil
}
