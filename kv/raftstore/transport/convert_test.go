// Conversion to and from protobuf messages, and its errors.

package transport

import (
	"encoding/binary"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/proto/storepb"
	"tinykv/raft"
)

// messageOf returns a message from store 1 to store 2 with all numbers and flags set. It has no
// Range, Incarnation or Snapshot.
func messageOf(t raft.MessageType, entries ...raft.Entry) replica.Message {
	return replica.Message{
		RegionID: 5,
		From:     region.Peer{ID: 11, StoreID: 1},
		To:       region.Peer{ID: 12, StoreID: 2},
		Epoch:    region.Epoch{ConfVer: 3, Version: 4},
		Raft: raft.Message{
			Type: t, Reject: true, Force: true, From: 11, To: 12, Term: 6, LogTerm: 5, Index: 7, Commit: 8, Hint: 9,
			Context: 10, Entries: entries,
		},
	}
}

// overTheWire encodes and decodes messages from store 1 to store 2.
func overTheWire(t *testing.T, messages []replica.Message) []replica.Message {
	t.Helper()
	bytes, err := proto.Marshal(toFrame(messages))
	require.NoError(t, err)
	frame := new(storepb.Frame)
	require.NoError(t, proto.Unmarshal(bytes, frame))
	got, err := toMessages(frame, 1, 2)
	require.NoError(t, err)
	return got
}

func TestConversionRoundTripsEveryMessageType(t *testing.T) {
	var messages []replica.Message
	for kind := raft.MsgProp; kind <= raft.MsgReadIndexResp; kind++ {
		if kind == raft.MsgSnap {
			continue
		}
		messages = append(messages, messageOf(kind,
			raft.Entry{Term: 6, Index: 8, Data: []byte("put")},
			raft.Entry{Term: 6, Index: 9, Type: raft.EntryConfChange, Data: []byte("add")},
			raft.Entry{Term: 6, Index: 10}))
	}
	messages[0].Range = &region.Range{Start: []byte("a"), End: []byte("b")}
	messages[1].Range = &region.Range{}
	messages[2].Incarnation = 11
	for i := range messages {
		assert.NoError(t, checkSendable(&messages[i], 1), "%v can't be sent", messages[i].Raft.Type)
	}
	assert.Equal(t, messages, overTheWire(t, messages))
}

func TestConversionRoundTripsEveryOtherKind(t *testing.T) {
	kinds := map[replica.Kind]storepb.MessageKind{
		replica.KindStoreHeartbeat:     storepb.MessageKind_STORE_HEARTBEAT,
		replica.KindStoreHeartbeatResp: storepb.MessageKind_STORE_HEARTBEAT_RESPONSE,
		replica.KindSplitNotice:        storepb.MessageKind_SPLIT_NOTICE,
		replica.KindWakeUp:             storepb.MessageKind_WAKE_UP,
	}
	for kind := replica.KindRaft + 1; kind < replica.NumKinds; kind++ {
		messages := []replica.Message{{
			Kind:        kind,
			From:        region.Peer{StoreID: 1},
			To:          region.Peer{ID: 12, StoreID: 2},
			Incarnation: 11,
			Split:       raftlog.Position{Index: 8, Term: 6},
		}}
		assert.NoError(t, checkSendable(&messages[0], 1))
		assert.Equal(t, kinds[kind], toFrame(messages).Messages[0].Kind)
		assert.Equal(t, messages, overTheWire(t, messages))
	}
}

// This test fails when a field is added to a transmitted struct, as a reminder to convert that
// field.
func TestConversionCoversEveryField(t *testing.T) {
	for _, test := range []struct {
		value any
		known string
	}{
		{raft.Message{}, "Type Reject Force From To Term LogTerm Index Commit Hint Context Entries Snapshot"},
		{raft.Entry{}, "Term Index Type Data"},
		{replica.Message{}, "Kind RegionID From To Epoch Range Incarnation GrantsNoLease Raft Split"},
		{region.Epoch{}, "ConfVer Version"},
		{region.Peer{}, "ID StoreID"},
	} {
		var names []string
		for _, field := range reflect.VisibleFields(reflect.TypeOf(test.value)) {
			names = append(names, field.Name)
		}
		assert.Equal(t, test.known, strings.Join(names, " "),
			"%T has new fields: convert them, then update this test", test.value)
	}
}

func TestReusedArenaKeepsNothingOfEarlierFrames(t *testing.T) {
	first := messageOf(raft.MsgApp, raft.Entry{Term: 1, Index: 1, Data: []byte("a")}, raft.Entry{Term: 1, Index: 2})
	first.Range = &region.Range{Start: []byte("a")}
	second := []replica.Message{heartbeat(1, 2, 1), messageOf(raft.MsgApp, raft.Entry{Term: 2, Index: 3})}
	var arena frameArena
	proto.Size(arena.build([]replica.Message{first, first})) // protobuf caches sizes in the messages
	arena.reset()
	want, got := toFrame(second), arena.build(second)
	assert.True(t, proto.Equal(want, got), "wanted %v, got %v", want, got)
}

func TestConversionAllocatesPerFrame(t *testing.T) {
	messages := make([]replica.Message, 100)
	for i := range messages {
		messages[i] = messageOf(raft.MsgApp, raft.Entry{Term: 1, Index: 1}, raft.Entry{Term: 1, Index: 2})
	}
	frame := toFrame(messages)
	// Sending allocates twice: for the frame and for the pointers to its messages. A stream reuses
	// the rest.
	var arena frameArena
	allocations := testing.AllocsPerRun(100, func() {
		arena.build(messages)
		arena.reset()
	})
	assert.Equal(t, float64(2), allocations)
	// Receiving allocates twice: for the messages and for their entries.
	assert.Equal(t, float64(2), testing.AllocsPerRun(100, func() { _, _ = toMessages(frame, 1, 2) }))
}

// This test pins the encoded size of two typical messages. sizeOf must not underestimate it.
func TestBytesOnTheWire(t *testing.T) {
	beat := heartbeat(1, 2, 1)
	beat.RegionID = 1000
	beat.Raft.Term = 10
	beat.Raft.Commit = 100_000
	put := heartbeat(1, 2, 0)
	put.Raft.Type = raft.MsgApp
	put.Raft.Index = 100_000
	put.Raft.LogTerm = 10
	put.Raft.Entries = []raft.Entry{{Term: 10, Index: 100_001, Data: make([]byte, 256)}}
	for _, test := range []struct {
		name string
		m    replica.Message
		want int
	}{{"heartbeat", beat, 19}, {"append_of_256_bytes", put, 287}} {
		t.Run(test.name, func(t *testing.T) {
			assert.Equal(t, test.want, proto.Size(toFrame([]replica.Message{test.m})))
			assert.GreaterOrEqual(t, sizeOf(&test.m), test.want)
		})
	}
}

func TestConversionSharesEntryData(t *testing.T) {
	data := []byte("immutable")
	frame := toFrame([]replica.Message{messageOf(raft.MsgApp, raft.Entry{Term: 1, Index: 1, Data: data})})
	assert.Same(t, &data[0], &frame.Messages[0].Entries[0].Data[0],
		"the data of an entry was copied on its way into a frame")
	messages, err := toMessages(frame, 1, 2)
	require.NoError(t, err)
	assert.Same(t, &data[0], &messages[0].Raft.Entries[0].Data[0],
		"the data of an entry was copied on its way out of a frame")
}

// The entries of all messages share one array. Appending to one message's entries must not
// overwrite the next one's.
func TestAppendToEntriesDoesNotOverwriteTheNextMessage(t *testing.T) {
	one := raft.Entry{Term: 1, Index: 1}
	two := raft.Entry{Term: 1, Index: 2}
	got := overTheWire(t, []replica.Message{messageOf(raft.MsgApp, one), messageOf(raft.MsgApp, two)})
	_ = append(got[0].Raft.Entries, raft.Entry{Term: 9, Index: 9})
	assert.Equal(t, uint64(2), got[1].Raft.Entries[0].Index)
}

func TestMalformedFrameErrorsNameTheField(t *testing.T) {
	for _, test := range []struct {
		name   string
		damage func(*storepb.Frame)
		want   string
	}{
		{"unknown_kind", func(f *storepb.Frame) { f.Messages[1].Kind = 256 }, "messages[1]: kind: unknown, 256"},
		{"no_region", func(f *storepb.Frame) { f.Messages[1].RegionId = 0 }, "messages[1]: region_id: 0"},
		{"no_sender", func(f *storepb.Frame) { f.Messages[1].FromPeer = 0 }, "messages[1]: from_peer: 0"},
		{"no_receiver", func(f *storepb.Frame) { f.Messages[0].ToPeer = 0 }, "messages[0]: to_peer: 0"},
		{"no_type", func(f *storepb.Frame) { f.Messages[0].Type = 0 }, "messages[0]: type: unknown, 0"},
		{"type_of_a_later_version", func(f *storepb.Frame) { f.Messages[0].Type = 99 },
			"messages[0]: type: unknown, 99"},
		{"negative_type", func(f *storepb.Frame) { f.Messages[0].Type = -1 }, "messages[0]: type: unknown, -1"},
		{"snapshot_as_a_message", func(f *storepb.Frame) { f.Messages[0].Type = 10 }, "messages[0]: type: unknown, 10"},
		{"nil_message", func(f *storepb.Frame) { f.Messages[1] = nil }, "messages[1]: missing"},
		{"nil_entry", func(f *storepb.Frame) { f.Messages[0].Entries[1] = nil }, "messages[0]: entries[1]: missing"},
		{"unknown_entry", func(f *storepb.Frame) { f.Messages[0].Entries[1].Type = 2 },
			"messages[0]: entries[1]: type: unknown, 2"},
		{"negative_entry", func(f *storepb.Frame) { f.Messages[0].Entries[1].Type = -1 },
			"messages[0]: entries[1]: type: unknown, -1"},
		{"absurdly_many_entries", func(f *storepb.Frame) {
			f.Messages[0].Entries = make([]*storepb.Entry, maxEntries+1)
		}, "messages[0]: entries: 65537, the limit is 65536"},
		{"absurdly_many_messages", func(f *storepb.Frame) { f.Messages = make([]*storepb.Message, maxFrameMessages+1) },
			"messages: 65537 in a frame, the limit is 65536"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := messageOf(raft.MsgApp, raft.Entry{Term: 1, Index: 8}, raft.Entry{Term: 1, Index: 9})
			frame := toFrame([]replica.Message{m, m})
			test.damage(frame)
			messages, err := toMessages(frame, 1, 2)
			assert.EqualError(t, err, test.want)
			assert.Nil(t, messages)
		})
	}
	messages, err := toMessages(nil, 1, 2)
	require.NoError(t, err)
	assert.Empty(t, messages)
}

func TestInvalidMessageErrorsNameTheField(t *testing.T) {
	for _, test := range []struct {
		name   string
		damage func(*replica.Message)
		want   string
	}{
		{"of_another_store", func(m *replica.Message) { m.From.StoreID = 3 }, "from: store 3, but this is store 1"},
		{"to_this_store", func(m *replica.Message) { m.To.StoreID = 1 }, "to: store 1, but it must be another store"},
		{"to_no_store", func(m *replica.Message) { m.To.StoreID = 0 }, "to: store 0, but it must be another store"},
		{"unknown_kind", func(m *replica.Message) { m.Kind = 99 }, "kind: unknown, 99"},
		{"two_senders", func(m *replica.Message) { m.Raft.From = 99 }, "raft from: 99, but the peer is 11"},
		{"two_receivers", func(m *replica.Message) { m.Raft.To = 99 }, "raft to: 99, but the peer is 12"},
		{"no_region", func(m *replica.Message) { m.RegionID = 0 }, "region 0, from peer 11, to peer 12: none may be 0"},
		{"snapshot", func(m *replica.Message) { m.Raft.Type = raft.MsgSnap },
			"raft snapshot: send snapshots with SendSnapshot"},
		{"with_a_snapshot", func(m *replica.Message) { m.Raft.Snapshot = new(raft.Snapshot) },
			"raft snapshot: send snapshots with SendSnapshot"},
		{"no_type", func(m *replica.Message) { m.Raft.Type = 0 }, "raft type: unknown, 0"},
		{"later_type", func(m *replica.Message) { m.Raft.Type = 200 }, "raft type: unknown, 200"},
		{"unknown_entry", func(m *replica.Message) { m.Raft.Entries = []raft.Entry{{Type: 7}} },
			"raft entries[0] type: unknown, 7"},
		{"too_many_entries", func(m *replica.Message) { m.Raft.Entries = make([]raft.Entry, maxEntries+1) },
			"raft entries: 65537, the limit is 65536"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := messageOf(raft.MsgApp)
			test.damage(&m)
			err := checkSendable(&m, 1)
			assert.EqualError(t, err, test.want)
		})
	}
}

// Every message that can be sent arrives unchanged.
func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte("a message of any type with some entries and odd numbers"))
	f.Add([]byte("\x02\x01\x05\x0b\x0c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x03\x00\x01\x01abc\x01\x02\x02\x00"))
	f.Fuzz(func(t *testing.T, input []byte) {
		d := &fuzzInput{input}
		var messages []replica.Message
		for len(d.rest) > 0 && len(messages) < 20 {
			messages = append(messages, d.message())
		}
		for i := range messages {
			require.NoError(t, checkSendable(&messages[i], 1), "%+v", messages[i])
		}
		got := overTheWire(t, messages)
		require.Equal(t, len(messages), len(got))
		for i := range messages {
			assert.Equal(t, messages[i], got[i])
		}
	})
}

// The conversion never panics, and every message it accepts can be sent.
func FuzzFramesFromAnywhere(f *testing.F) {
	messages := []replica.Message{messageOf(raft.MsgApp, raft.Entry{Term: 6, Index: 8}), messageOf(raft.MsgHeartbeat)}
	good, err := proto.Marshal(toFrame(messages))
	require.NoError(f, err)
	f.Add(good)
	f.Add(good[:len(good)-3])
	f.Add([]byte("\x12\x00\x12\x02\x5a\x00")) // an empty message, and a message with one empty field
	f.Fuzz(func(t *testing.T, input []byte) {
		frame := new(storepb.Frame)
		if proto.Unmarshal(input, frame) != nil {
			return
		}
		messages, err := toMessages(frame, 1, 2)
		if err != nil {
			assert.Nil(t, messages)
			return
		}
		for i := range messages {
			assert.NoError(t, checkSendable(&messages[i], 1), "the message was accepted, but can't be sent")
		}
	})
}

// fuzzInput builds messages from bytes.
type fuzzInput struct{ rest []byte }

// number reads a uvarint. It returns 0 if the input is exhausted or invalid.
func (d *fuzzInput) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.rest = nil
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// bytes reads a length less than 64 and then that many bytes, or as many as are left.
func (d *fuzzInput) bytes() []byte {
	n := min(int(d.number()%64), len(d.rest))
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	if n == 0 {
		return nil
	}
	return b
}

func (d *fuzzInput) message() replica.Message {
	// The types are numbered from 1 to MsgReadIndexResp. MsgSnap can't be sent as a message.
	kind := raft.MessageType(d.number()%uint64(raft.MsgReadIndexResp)) + 1
	if kind == raft.MsgSnap {
		kind = raft.MsgApp
	}
	flags := d.number()
	from, to := d.number()|1, d.number()|2 // ids must not be 0
	m := replica.Message{
		RegionID: d.number() | 1,
		From:     region.Peer{ID: from, StoreID: 1},
		To:       region.Peer{ID: to, StoreID: 2},
		Epoch:    region.Epoch{ConfVer: d.number(), Version: d.number()},
		Raft: raft.Message{
			Type: kind, Reject: flags&1 != 0, Force: flags&2 != 0, From: from, To: to, Term: d.number(),
			LogTerm: d.number(), Index: d.number(), Commit: d.number(), Hint: d.number(), Context: d.number(),
		},
	}
	for range d.number() % 5 {
		m.Raft.Entries = append(m.Raft.Entries, raft.Entry{
			Term: d.number(), Index: d.number(), Type: raft.EntryType(d.number() % 2), Data: d.bytes(),
		})
	}
	return m
}
