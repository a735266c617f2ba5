package server

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/proto/kvrpcpb"
)

// CheckPut always fails, as it would on a full disk. A prewrite is refused unless its context
// allows it to use the store's reserved space.
func TestRequestThatFreesSpaceMayUseTheReserve(t *testing.T) {
	storage, _ := newEngineStorage(t)
	s := New(storage, Options{CheckPut: func(uint64, int) error { return assert.AnError }})
	req := onePhase(10, "job") // a prewrite that stores a value
	assert.ErrorIs(t, s.checkRoom(req), assert.AnError)
	req.Context = &kvrpcpb.Context{DiskFullOpt: kvrpcpb.DiskFullOpt_AllowedOnAlmostFull}
	assert.NoError(t, s.checkRoom(req))
}
