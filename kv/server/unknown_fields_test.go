// Requests with fields that exist only in TiKV's protocol.

package server

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/proto/kvrpcpb"
)

// harmlessField is a field number that no request uses.
const harmlessField = 77

// setUnknownFields sets the fields with the given numbers to 1, which also means true.
func setUnknownFields(m proto.Message, numbers ...protowire.Number) {
	var fields []byte
	for _, number := range numbers {
		fields = protowire.AppendTag(fields, number, protowire.VarintType)
		fields = protowire.AppendVarint(fields, 1)
	}
	m.ProtoReflect().SetUnknown(fields)
}

func TestCompareAndDeleteIsRefused(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	key, value := []byte("a"), []byte("1")
	_, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: key, Value: value})
	require.NoError(t, err)

	req := &kvrpcpb.RawCASRequest{Key: key, PreviousValue: value}
	setUnknownFields(req, harmlessField, 8)
	resp, err := srv.kv.RawCompareAndSwap(srv.ctx(), req)
	require.NoError(t, err)
	assert.Contains(t, resp.GetError(), "compare-and-delete")
	got, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: key})
	require.NoError(t, err)
	assert.Equal(t, value, got.GetValue())
}

func TestFileBasedTransactionIsRefused(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	req := onePhase(10, "a")
	setUnknownFields(req, 100)
	resp, err := srv.kv.KvPrewrite(srv.ctx(), req)
	require.NoError(t, err)
	require.Len(t, resp.GetErrors(), 1)
	assert.Contains(t, resp.GetErrors()[0].GetAbort(), "file-based transactions")
}

func TestOtherUnknownFieldsAreIgnored(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	req := &kvrpcpb.RawCASRequest{Key: []byte("a"), PreviousNotExist: true}
	setUnknownFields(req, harmlessField)
	resp, err := srv.kv.RawCompareAndSwap(srv.ctx(), req)
	require.NoError(t, err)
	assert.True(t, resp.GetSucceed())
}
