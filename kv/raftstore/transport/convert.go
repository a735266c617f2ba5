// Conversion between messages and wire frames.
//
// Only structs are copied. Raft entry data is immutable, and the data in a decoded frame has no
// other owner. Each entry's data is allocated separately, so an entry doesn't keep its whole frame
// alive.

package transport

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/proto/storepb"
	"tinykv/raft"
)

// toWireType maps each raft.MessageType to its wire number, or to 0 if that type is not sent as a
// message. The wire numbers never change.
var toWireType = [...]storepb.MessageType{
	raft.MsgProp:           storepb.MessageType_PROPOSE,
	raft.MsgApp:            storepb.MessageType_APPEND,
	raft.MsgAppResp:        storepb.MessageType_APPEND_RESPONSE,
	raft.MsgVote:           storepb.MessageType_VOTE,
	raft.MsgVoteResp:       storepb.MessageType_VOTE_RESPONSE,
	raft.MsgPreVote:        storepb.MessageType_PRE_VOTE,
	raft.MsgPreVoteResp:    storepb.MessageType_PRE_VOTE_RESPONSE,
	raft.MsgHeartbeat:      storepb.MessageType_HEARTBEAT,
	raft.MsgHeartbeatResp:  storepb.MessageType_HEARTBEAT_RESPONSE,
	raft.MsgTimeoutNow:     storepb.MessageType_TIMEOUT_NOW,
	raft.MsgTransferLeader: storepb.MessageType_TRANSFER_LEADER,
	raft.MsgReadIndex:      storepb.MessageType_READ_INDEX,
	raft.MsgReadIndexResp:  storepb.MessageType_READ_INDEX_RESPONSE,
}

// fromWireType is the inverse of toWireType; 0 means unknown.
var fromWireType = func() (types [len(toWireType)]raft.MessageType) {
	for t, wire := range toWireType {
		if wire != 0 {
			types[wire] = raft.MessageType(t)
		}
	}
	return types
}()

// toFrame builds a frame from valid messages (see checkSendable). The frame shares their entry
// data.
func toFrame(messages []replica.Message) *storepb.Frame { return new(frameArena).build(messages) }

// FrameBytes returns the encoded size of a frame holding these messages, excluding gRPC headers.
func FrameBytes(messages []replica.Message) int { return proto.Size(toFrame(messages)) }

// frameArena holds the memory for a frame's messages and entries. A stream uses one arena for all
// its frames.
type frameArena struct {
	messages []storepb.Message
	entries  []storepb.Entry
	pointers []*storepb.Entry // pointers[i] points to entries[i]; a protobuf message needs a slice of pointers
}

// build is like toFrame, but allocates from the arena, which must be empty. The frame is valid
// until reset is called.
func (w *frameArena) build(messages []replica.Message) *storepb.Frame {
	entries := 0
	for i := range messages {
		entries += len(messages[i].Raft.Entries)
	}

	// Reserve all memory up front, so that append never moves an element the frame points to.
	w.messages = slices.Grow(w.messages, len(messages))[:len(messages)]
	w.entries = slices.Grow(w.entries, entries)
	w.pointers = slices.Grow(w.pointers, entries)
	frame := &storepb.Frame{Messages: make([]*storepb.Message, len(messages))}
	for i := range messages {
		frame.Messages[i] = w.addMessage(i, &messages[i])
	}
	return frame
}

// reset empties the arena so that the garbage collector can free the entry data.
func (w *frameArena) reset() {
	clear(w.messages)
	clear(w.entries)
	w.messages = w.messages[:0]
	w.entries = w.entries[:0]
	w.pointers = w.pointers[:0]
}

// addMessage converts m into message i of the arena and returns that message.
func (w *frameArena) addMessage(i int, m *replica.Message) *storepb.Message {
	to := &w.messages[i]
	r := &m.Raft
	to.Kind = storepb.MessageKind(m.Kind)
	to.RegionId = m.RegionID
	to.FromPeer, to.ToPeer = m.From.ID, m.To.ID
	to.ConfVer = m.Epoch.ConfVer
	to.Version = m.Epoch.Version
	to.Type = toWireType[r.Type]
	to.Reject = r.Reject
	to.Force = r.Force
	to.Term = r.Term
	to.Index = r.Index
	to.LogTerm = r.LogTerm
	to.Commit = r.Commit
	to.Hint = r.Hint
	to.Context = r.Context
	to.Entries = w.addEntries(r.Entries)
	to.Incarnation = m.Incarnation
	to.SplitIndex = m.Split.Index
	to.SplitTerm = m.Split.Term
	if m.Range != nil {
		to.Range = &storepb.KeyRange{Start: m.Range.Start, End: m.Range.End}
	}
	return to
}

// addEntries converts entries, stores the results in the arena and returns pointers to them.
func (w *frameArena) addEntries(entries []raft.Entry) []*storepb.Entry {
	if len(entries) == 0 {
		return nil
	}
	for _, e := range entries {
		w.entries = append(w.entries, storepb.Entry{
			Type:  storepb.EntryType(e.Type),
			Term:  e.Term,
			Index: e.Index,
			Data:  e.Data,
		})
		w.pointers = append(w.pointers, &w.entries[len(w.entries)-1])
	}
	return slices.Clip(w.pointers[len(w.pointers)-len(entries):])
}

// toMessages returns the messages in a frame sent from one store to another. They share the frame's
// entry data. Raft validates the content of its own messages later. If a message fails
// checkMessage, the error names the invalid field, and the frame must not be used.
func toMessages(frame *storepb.Frame, from, to uint64) ([]replica.Message, error) {
	if n := len(frame.GetMessages()); n > maxFrameMessages {
		return nil, fmt.Errorf("messages: %d in a frame, the limit is %d", n, maxFrameMessages)
	}
	entries := 0
	for i, m := range frame.GetMessages() {
		if err := checkMessage(m); err != nil {
			return nil, fmt.Errorf("messages[%d]: %w", i, err)
		}
		entries += len(m.Entries)
	}

	// All entries share one allocation. Each message gets a slice with no spare capacity, so that
	// an append can't overwrite the next message's entries.
	messages := make([]replica.Message, len(frame.GetMessages()))
	arena := make([]raft.Entry, entries)
	for i, m := range frame.GetMessages() {
		n := len(m.Entries)
		messages[i] = toMessage(m, arena[:n:n], from, to)
		arena = arena[n:]
	}
	return messages, nil
}

// toMessage converts a message that has passed checkMessage. The entries slice provides the memory
// for its entries. "from" and "to" are the two store ids.
func toMessage(m *storepb.Message, entries []raft.Entry, from, to uint64) replica.Message {
	msg := replica.Message{
		Kind:        replica.Kind(m.Kind),
		RegionID:    m.RegionId,
		From:        region.Peer{ID: m.FromPeer, StoreID: from},
		To:          region.Peer{ID: m.ToPeer, StoreID: to},
		Epoch:       region.Epoch{ConfVer: m.ConfVer, Version: m.Version},
		Incarnation: m.Incarnation,
	}
	msg.Split.Index, msg.Split.Term = m.SplitIndex, m.SplitTerm
	if m.Range != nil {
		msg.Range = &region.Range{Start: m.Range.Start, End: m.Range.End}
	}
	if msg.Kind != replica.KindRaft {
		return msg
	}
	for i, e := range m.Entries {
		entries[i] = raft.Entry{Term: e.Term, Index: e.Index, Type: raft.EntryType(e.Type), Data: e.Data}
	}
	if len(entries) == 0 {
		entries = nil
	}
	msg.Raft = raft.Message{
		Type:    fromWireType[m.Type],
		Reject:  m.Reject,
		Force:   m.Force,
		From:    m.FromPeer,
		To:      m.ToPeer,
		Term:    m.Term,
		LogTerm: m.LogTerm,
		Index:   m.Index,
		Commit:  m.Commit,
		Hint:    m.Hint,
		Context: m.Context,
		Entries: entries,
	}
	return msg
}

// toChunk returns a snapshot chunk. It checks only the size, because the content has its own
// checksums.
func toChunk(wire *storepb.SnapshotChunk) (snapshot.Chunk, error) {
	switch n := len(wire.GetData()); {
	case n == 0:
		return nil, fmt.Errorf("data: missing")
	case n > snapshot.MaxChunkBytes:
		return nil, fmt.Errorf("data: %d bytes, the limit is %d", n, snapshot.MaxChunkBytes)
	}
	return wire.Data, nil
}

// checkMessage returns an error for a message that can't be converted.
func checkMessage(m *storepb.Message) error {
	switch {
	case m == nil:
		return fmt.Errorf("missing")
	case m.Kind < 0 || m.Kind >= storepb.MessageKind(replica.NumKinds):
		return fmt.Errorf("kind: unknown, %d", m.Kind)
	case m.Kind != storepb.MessageKind_RAFT:
		return nil
	case m.RegionId == 0:
		return fmt.Errorf("region_id: 0")
	case m.FromPeer == 0:
		return fmt.Errorf("from_peer: 0")
	case m.ToPeer == 0:
		return fmt.Errorf("to_peer: 0")
	case m.Type <= 0 || int(m.Type) >= len(fromWireType) || fromWireType[m.Type] == 0:
		return fmt.Errorf("type: unknown, %d", m.Type)
	case len(m.Entries) > maxEntries:
		return fmt.Errorf("entries: %d, the limit is %d", len(m.Entries), maxEntries)
	}
	for i, e := range m.Entries {
		switch {
		case e == nil:
			return fmt.Errorf("entries[%d]: missing", i)
		case e.Type != storepb.EntryType_COMMAND && e.Type != storepb.EntryType_CONF_CHANGE:
			return fmt.Errorf("entries[%d]: type: unknown, %d", i, e.Type)
		}
	}
	return nil
}
