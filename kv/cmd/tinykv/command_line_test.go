package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each command also has an invalid --log-level, so it exits even if it accepts the empty value.
func TestEmptyFlagIsRejected(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "store.toml")
	require.NoError(t, os.WriteFile(config, []byte(`scheduler = []`), 0o600))
	for _, args := range [][]string{
		{"serve", "--scheduler", ""},
		{"serve", "--scheduler", "127.0.0.1:1,"},
		{"serve", "--config", config},
		{"serve", "--config", ""},
		{"serve", "--ca-path", "", "--cert-path", "", "--key-path", ""},
		{"scheduler", "--peers", ""},
		{"scheduler", "--location-labels", ""},
	} {
		assertRefused(t, "has an empty value", append(args, "--log-level", "loud")...)
	}
}

func TestEmptyArgumentIsRejected(t *testing.T) {
	t.Parallel()
	assertRefused(t, "an argument is empty", "verify-backup", "")
	assertRefused(t, "an argument is empty", "certs", filepath.Join(t.TempDir(), "tls"), "")
}
