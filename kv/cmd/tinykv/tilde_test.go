package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPathWithATildeIsRefused(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "store.toml")
	require.NoError(t, os.WriteFile(config, []byte(`data-dir = "~/data"`), 0o600))
	for _, args := range [][]string{
		{"serve", "--data-dir=~/data"},
		{"serve", "--config", config},
		{"scheduler", "--data-dir=~/data"},
		{"play", "--log-dir=~/logs"},
		{"shell", "--ca-path=~/ca.pem"},
		{"certs", "~/certs", "localhost"},
		{"backup", "~/monday"},
	} {
		assertRefused(t, "not as your home directory", args...)
	}
	assert.NoDirExists(t, "~")
}

func TestPathWithAVariableIsRejected(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "store.toml")
	require.NoError(t, os.WriteFile(config, []byte(`data-dir = "$HOME/data"`), 0o600))
	for _, args := range [][]string{
		{"serve", "--config", config},
		{"scheduler", "--data-dir=${HOME}/data"},
		{"certs", "$HOME/certs", "localhost"},
		{"backup", "/backups/$USER"},
	} {
		assertRefused(t, "was not expanded by a shell", args...)
	}
	assert.NoDirExists(t, "$HOME")
}
