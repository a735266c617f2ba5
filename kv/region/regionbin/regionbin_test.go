// Tests that the decoder reads what the encoder writes and rejects other input.

package regionbin

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/region"
	"tinykv/raft"
)

var (
	someRegion = region.Region{
		ID:     1 << 40,
		Epoch:  region.Epoch{ConfVer: 2, Version: 300},
		Range:  region.Range{Start: []byte("a"), End: []byte("m")},
		Peers:  []region.Peer{{ID: 5, StoreID: 1}, {ID: 6, StoreID: 2}},
		Merged: []uint64{8, 9},
	}
	someConf = raft.ConfState{
		Voters:         []uint64{5},
		VotersOutgoing: []uint64{7},
		Learners:       []uint64{6},
		LearnersNext:   []uint64{7},
		AutoLeave:      true,
	}
)

func TestDecodeReturnsWhatWasEncoded(t *testing.T) {
	for _, r := range []region.Region{{}, someRegion} {
		for _, c := range []raft.ConfState{{}, someConf} {
			const following = 7 // any number: Region must leave the bytes after the region unread
			encoded := Append(nil, r, c)
			d := NewDecoder(AppendNumbers(encoded, following))
			gotRegion, gotConf := d.Region()
			assert.Equal(t, r, gotRegion)
			assert.Equal(t, c, gotConf)
			assert.Equal(t, uint64(following), d.Number())
			assert.True(t, d.Complete())
		}
	}
}

func TestIncompleteInputFails(t *testing.T) {
	b := Append(nil, someRegion, someConf)
	for n := range b {
		d := NewDecoder(b[:n])
		d.Region()
		assert.False(t, d.Complete(), "%d bytes", n)
	}
}

func TestOtherFormsOfAnIntegerFail(t *testing.T) {
	d := NewDecoder([]byte{0x85, 0}) // 5 encoded in two bytes; its shortest form is one byte
	d.Number()
	assert.False(t, d.Complete())
}
