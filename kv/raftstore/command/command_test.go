// Command encoding and decoding: round trips, corruption, limits and allocations.

package command

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

func batch(ops ...engine.Op) *engine.Batch {
	b := &engine.Batch{}
	for _, op := range ops {
		b.Take(op)
	}
	return b
}

// samples covers every kind of command. Some numbers are large so that they need long uvarints.
var samples = map[string]Command{
	"empty write": Write{Batch: &engine.Batch{}},
	"write of every kind": Write{
		Epoch: region.Epoch{ConfVer: 3, Version: 1 << 40},
		Batch: batch(
			engine.Op{Kind: engine.OpPut, CF: engine.Default, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 300)},
			engine.Op{Kind: engine.OpPut, CF: engine.Write, Key: []byte{0, 255}, Value: []byte{}},
			engine.Op{Kind: engine.OpDelete, CF: engine.Lock, Key: []byte("gone")},
			engine.Op{Kind: engine.OpDeleteRange, CF: engine.Default, Key: []byte("a"), Value: []byte("b")},
			engine.Op{Kind: engine.OpDeleteRange, CF: engine.Default, Key: []byte{}, Value: []byte{}},
		),
	},
	"compaction": CompactLog{Index: 1 << 60, Term: 7},
	"prepared merge": PrepareMerge{Epoch: region.Epoch{ConfVer: 3, Version: 4}, Target: 5,
		TargetEpoch: region.Epoch{ConfVer: 6, Version: 1 << 40}},
	"committed merge":   CommitMerge{Epoch: region.Epoch{ConfVer: 3, Version: 4}, Source: 5, Index: 6, Term: 7},
	"rolled back merge": RollbackMerge{Index: 1 << 60, Term: 7},
	"checksum":          ComputeChecksum{Epoch: region.Epoch{ConfVer: 3, Version: 4}},
	"split": Split{
		Epoch: region.Epoch{ConfVer: 3, Version: 4},
		Regions: []NewRegion{
			{ID: 5, Start: []byte("g"), PeerIDs: []uint64{51, 52, 1 << 40}},
			{ID: 6, Start: []byte("p"), PeerIDs: []uint64{61, 62, 63}},
		},
	},
}

func encode(t testing.TB, c Command) []byte {
	t.Helper()
	data, err := Encode(c)
	require.NoError(t, err)
	return data
}

// opsOf makes commands comparable: batches are compared by their operations, not by their internal
// buffers.
func opsOf(c Command) (Command, []engine.Op) {
	w, ok := c.(Write)
	if !ok {
		return c, nil
	}
	ops := slices.Collect(w.Batch.Ops())
	w.Batch = nil
	return w, ops
}

func TestDecodeGivesBackWhatWasEncoded(t *testing.T) {
	for name, want := range samples {
		got, err := Decode(encode(t, want))
		if !assert.NoError(t, err, name) {
			continue
		}
		gotHead, gotOps := opsOf(got)
		wantHead, wantOps := opsOf(want)
		assert.Equal(t, wantHead, gotHead, name)
		assert.Equal(t, wantOps, gotOps, name)
	}
}

// Every truncation of an encoded command, and every single-bit flip, must produce an error.
func TestDamageIsSeen(t *testing.T) {
	for name, c := range samples {
		data := encode(t, c)
		for i := range data {
			_, err := Decode(data[:i])
			assert.ErrorIs(t, err, ErrCorrupt, "%s cut to %d bytes", name, i)
			for bit := range 8 {
				flipped := bytes.Clone(data)
				flipped[i] ^= 1 << bit
				_, err := Decode(flipped)
				assert.Error(t, err, "%s with bit %d of byte %d flipped, no error", name, bit, i)
				assert.Error(t, Check(flipped), "%s with bit %d of byte %d flipped, Check finds nothing", name, bit, i)
			}
		}
	}
}

func TestNewerVersionIsNamed(t *testing.T) {
	data := encode(t, CompactLog{Index: 1})
	data[0] = version + 1 // the first byte is the format version
	_, err := Decode(data)
	assert.ErrorIs(t, err, ErrNewer)
}

func TestWhatNoEngineTakesIsRefused(t *testing.T) {
	for name, op := range map[string]engine.Op{
		"unknown family": {Kind: engine.OpPut, CF: 9, Key: []byte("k")},
		"unknown kind":   {Kind: 9, Key: []byte("k")},
		"empty key":      {Kind: engine.OpPut},
		"large key":      {Kind: engine.OpPut, Key: make([]byte, engine.MaxKeySize+1)},
		"delete of what": {Kind: engine.OpDelete, Key: []byte("k"), Value: []byte("v")},
	} {
		_, err := Decode(encode(t, Write{Batch: batch(op)}))
		assert.ErrorIs(t, err, ErrCorrupt, name)
	}
}

func TestLargestCommandFitsAndLargerIsRefused(t *testing.T) {
	put := func(size int) Write {
		return Write{Batch: batch(engine.Op{Kind: engine.OpPut, Key: []byte("k"), Value: make([]byte, size)})}
	}
	// Measure the overhead with a value near the limit, because lengths are encoded as uvarints.
	const sample = MaxSize - 100
	overhead := len(encode(t, put(sample))) - sample
	most := MaxSize - overhead
	data := encode(t, put(most))
	require.Equal(t, MaxSize, len(data))
	_, err := Decode(data)
	assert.NoError(t, err)
	_, err = Encode(put(most + 1))
	assert.ErrorIs(t, err, ErrTooLarge)
}

func TestDecodedBatchSharesTheEntrysMemory(t *testing.T) {
	data := encode(t, samples["write of every kind"])
	c, err := Decode(data)
	require.NoError(t, err)
	for op := range c.(Write).Batch.Ops() {
		assert.False(t, len(op.Key) > 0 && !within(op.Key, data), "%v was copied", op)
		assert.False(t, len(op.Value) > 0 && !within(op.Value, data), "%v was copied", op)
		// With no spare capacity, appending to a key or value can't overwrite the entry.
		assert.LessOrEqual(t, cap(op.Key), len(op.Key))
		assert.LessOrEqual(t, cap(op.Value), len(op.Value))
	}
}

// within reports whether part, which must not be empty, starts inside whole's memory.
func within(part, whole []byte) bool {
	for i := range whole {
		if &whole[i] == &part[0] {
			return true
		}
	}
	return false
}

func TestMemoryIsAskedForOnce(t *testing.T) {
	var c Command = samples["write of every kind"]
	var data []byte
	assert.LessOrEqual(t, testing.AllocsPerRun(100, func() { data, _ = Encode(c) }), float64(1))
	// Three allocations: the batch, its list of operations, and the command.
	assert.LessOrEqual(t, testing.AllocsPerRun(100, func() { _, _ = Decode(data) }), float64(3))
}

// FuzzDecode checks that any input yields either a documented error or a command that encodes to
// exactly that input.
func FuzzDecode(f *testing.F) {
	for _, c := range samples {
		f.Add(encode(f, c))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Decode(data)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				require.ErrorIs(t, err, ErrNewer, "an error of no kind")
			}
			return
		}
		assert.Equal(t, data, encode(t, c))
	})
}

func BenchmarkEncode(b *testing.B) {
	var c Command = Write{Batch: batch(engine.Op{Kind: engine.OpPut, Key: make([]byte, 16), Value: make([]byte, 256)})}
	b.ReportAllocs()
	for b.Loop() {
		_, _ = Encode(c)
	}
}

func BenchmarkDecode(b *testing.B) {
	c := Write{Batch: batch(engine.Op{Kind: engine.OpPut, Key: make([]byte, 16), Value: make([]byte, 256)})}
	data := encode(b, c)
	b.ReportAllocs()
	for b.Loop() {
		_, _ = Decode(data)
	}
}

func TestPointerIsNotEncoded(t *testing.T) {
	for _, c := range []Command{&Write{}, &CompactLog{Index: 1, Term: 1}, nil} {
		_, err := Encode(c)
		require.ErrorIs(t, err, ErrNotAValue)
	}
}

func TestEpochOfFindsTheEpochOfEachCommand(t *testing.T) {
	for name, c := range samples {
		var want region.Epoch
		if field := reflect.ValueOf(c).FieldByName("Epoch"); field.IsValid() {
			want = field.Interface().(region.Epoch)
		}
		assert.Equal(t, want, EpochOf(encode(t, c)), name)
	}
	assert.Zero(t, EpochOf(nil), "the empty entry of a new leader")
}
