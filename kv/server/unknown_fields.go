// Fields of TiKV's protocol that kvrpcpb leaves out. Protobuf ignores an unknown field, which is
// right for a hint such as a priority. But some fields change what a request writes.

package server

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/proto/kvrpcpb"
)

// The numbers of the fields that a store must not ignore.
const (
	swapDeletesField   = 8   // turns a compare-and-swap into a compare-and-delete
	txnFileChunksField = 100 // names files that hold the mutations of a prewrite
)

// checkUnknownFields refuses a request that would report success without the effect that its client
// expects.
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

// hasUnknownField reports whether m has arrived with a field of this number that its type lacks.
func hasUnknownField(m proto.Message, wanted protowire.Number) bool {
	rest := m.ProtoReflect().GetUnknown()
	for {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 { // no field is left
			return false
		}
		if number == wanted {
			return true
		}
		rest = rest[length:]
	}
}
