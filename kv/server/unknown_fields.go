// Fields in TiKV's protocol that kvrpcpb omits. Protobuf ignores unknown fields, which is fine for
// a hint such as a priority, but some fields change what a request writes.

package server

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/proto/kvrpcpb"
)

// Field numbers that a store must not ignore.
const (
	swapDeletesField   = 8   // turns a compare-and-swap into a compare-and-delete
	txnFileChunksField = 100 // names files that hold a prewrite's mutations
)

// checkUnknownFields rejects a request that would report success without having the effect its
// client expects.
func checkUnknownFields(req any) error {
	switch req := req.(type) {
	case *kvrpcpb.RawCASRequest:
		if hasUnknownField(req, swapDeletesField) {
			return errors.New("this store doesn't implement compare-and-delete: swap in a value with a time to live")
		}
	case *kvrpcpb.PrewriteRequest:
		if hasUnknownField(req, txnFileChunksField) {
			return errors.New("this store doesn't implement file-based transactions: turn them off in the client")
		}
	}
	return nil
}

// hasUnknownField reports whether m arrived with a field of this number that its type doesn't
// define.
func hasUnknownField(m proto.Message, wanted protowire.Number) bool {
	rest := m.ProtoReflect().GetUnknown()
	for {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 { // no fields left
			return false
		}
		if number == wanted {
			return true
		}
		rest = rest[length:]
	}
}
