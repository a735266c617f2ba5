package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The small simulation must pass its checks. Its picture and table must also match the copies in
// the documentation, which were generated with the same seed.
func TestSmallClusterConvergesAsTheGuideShows(t *testing.T) {
	var table strings.Builder
	const seed = 1
	r := newRun(exitOnFailure{}, small, seed)
	require.NoError(t, r.play(&table))
	picture, err := os.ReadFile("../../doc/pictures/balance.svg")
	require.NoError(t, err)
	assert.True(t, bytes.Equal(picture, r.draw()), "the picture is out of date: run make pictures")
	guide, err := os.ReadFile("../../doc/architecture/balancing.md")
	require.NoError(t, err)
	assert.True(t, strings.Contains(string(guide), table.String()),
		"doc/architecture/balancing.md needs this table:\n%s", &table)
}
