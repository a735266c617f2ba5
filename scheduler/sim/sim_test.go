package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSmallClusterConvergesAsTheGuideShows(t *testing.T) {
	var table strings.Builder
	r := newRun(exitOnFailure{}, small, 1)
	require.NoError(t, r.play(&table))
	picture, err := os.ReadFile("../../doc/pictures/balance.svg")
	require.NoError(t, err)
	assert.True(t, bytes.Equal(picture, r.draw()), "the picture is out of date: run make pictures")
	guide, err := os.ReadFile("../../doc/balancing.md")
	require.NoError(t, err)
	assert.True(t, strings.Contains(string(guide), table.String()), "doc/balancing.md needs this table:\n%s", &table)
}
