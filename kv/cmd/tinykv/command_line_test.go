package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/node/datadir"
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

// pflag takes a word with typographic dashes for an argument, and any word for a flag's value.
func TestNoCommandRunsWithAMistypedFlag(t *testing.T) {
	for _, cmd := range newRootCommand().Commands() {
		names := []string{"help"}
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		for _, name := range names {
			typos := [][]string{{"--" + strings.ToUpper(name)}, {"--" + name + "x=1"}}
			for _, dashes := range []string{"-", "---", "–", "—", "−−", "\u00a0--"} {
				typos = append(typos, []string{dashes + name}, []string{dashes + name + "=1"})
			}
			if f := cmd.Flag(name); f != nil && f.NoOptDefVal == "" {
				typos = append(typos, []string{"--" + name, "--help"}) // the value is missing
			}
			for _, typo := range typos {
				for _, args := range [][]string{typo, append(typo, "1"), append([]string{"1"}, typo...)} {
					assert.False(t, wouldRun(t, cmd.Name(), args), "%s %q", cmd.Name(), args)
				}
			}
		}
	}
	assert.True(t, wouldRun(t, "backup", []string{"--concurrency", "1", "--", "-dir"}))
}

// wouldRun reports whether a command accepts its command line.
func wouldRun(t *testing.T, name string, args []string) (ran bool) {
	root := newRootCommand()
	root.SetOut(io.Discard)
	root.SetArgs(append([]string{name}, args...))
	cmd, _, err := root.Find([]string{name})
	require.NoError(t, err)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		// The shell refuses an unknown command, and no word in these tests is one of its commands.
		ran = name != "shell" || len(args) == 0
		return nil
	}
	return root.Execute() == nil && ran
}

func TestIncompleteLabelIsRejected(t *testing.T) {
	for _, text := range []string{
		"zone=", "zone= ", "=eu1", "zone", "zone=eu1,host=", "zone=eu1,host", "zone=eu1,", "zone=eu1 host=h7",
		"zone=eu1;host=h7", "zone=eu1,zone=eu2", "zone=$ZONE", "zone=''",
	} {
		cmd, _ := serveCommand()
		assert.Error(t, cmd.ParseFlags([]string{"--labels", text}), text)
		_, err := configure(t, fmt.Sprintf("labels = %q", text))
		assert.Error(t, err, text)
	}
	_, err := configure(t, "[labels]\nzone = ''")
	assert.ErrorContains(t, err, "needs one key and one value")
}

// schedulersOf returns the schedulers that a store with these flags would join.
func schedulersOf(t *testing.T, args ...string) []string {
	cmd, flags := serveCommand()
	cmd.SetErr(io.Discard)
	require.NoError(t, cmd.ParseFlags(args))
	require.NoError(t, checkCommandLine(cmd, nil))
	require.NoError(t, flags.complete(cmd))
	return flags.Schedulers
}

func TestOnlyAStoreThatMayBeInAClusterFollowsTheSchedulerVariable(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(schedulerVariable, "127.0.0.1:1")
	require.NoError(t, os.WriteFile("alone.toml", []byte(`scheduler-addr = "127.0.0.1:0"`), 0o600))
	for dir, replicated := range map[string]bool{"alone": false, "member": true} {
		_, err := datadir.Open(vfs.Default, dir, datadir.Wanted{Engine: "pebble", Replicated: replicated})
		require.NoError(t, err)
	}
	for _, standalone := range []string{"--config=alone.toml", "--data-dir=alone", "--engine=badger", "--api=raw"} {
		assert.Empty(t, schedulersOf(t, standalone), standalone)
	}
	for _, dir := range []string{"member", "new"} {
		assert.Equal(t, []string{"127.0.0.1:1"}, schedulersOf(t, "--data-dir", dir), dir)
	}
}
