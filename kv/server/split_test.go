package server

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// SplitRegion makes failingStorage a Splitter.
func (s failingStorage) SplitRegion(context.Context, *kvrpcpb.Context, [][]byte) ([]region.Region, error) {
	return nil, s.err
}

// logOfSplit returns what the server logs when a split fails for the given reason.
func logOfSplit(t *testing.T, reason error) string {
	var log bytes.Buffer
	s := New(failingStorage{reason}, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	_, err := s.SplitRegion(t.Context(), &kvrpcpb.SplitRegionRequest{SplitKey: []byte("a")})
	require.ErrorIs(t, err, reason)
	return log.String()
}

// TiKV's client ignores the refusal, so TiDB reports success.
func TestRefusedSplitIsLogged(t *testing.T) {
	assert.Contains(t, logOfSplit(t, errors.New("too many keys")), "too many keys")
}

func TestSplitThatTheClientRepeatsIsNotLogged(t *testing.T) {
	assert.Empty(t, logOfSplit(t, &region.NotLeaderError{}))
}
