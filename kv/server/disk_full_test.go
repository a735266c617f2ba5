package server

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/proto/kvrpcpb"
)

func TestRequestThatFreesSpaceMayUseTheReserve(t *testing.T) {
	storage, _ := newEngineStorage(t)
	s := New(storage, Options{CheckPut: func(uint64, int) error { return assert.AnError }})
	req := onePhase(10, "job")
	assert.ErrorIs(t, s.checkRoom(req), assert.AnError)
	req.Context = &kvrpcpb.Context{DiskFullOpt: kvrpcpb.DiskFullOpt_AllowedOnAlmostFull}
	assert.NoError(t, s.checkRoom(req))
}
