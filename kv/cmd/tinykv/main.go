// Command tinykv is the store, the scheduler, and a shell to talk to them.
//
//	tinykv serve --data-dir DIR                        a standalone store, with its scheduler
//	tinykv scheduler --data-dir DIR                    the scheduler of a cluster
//	tinykv serve --data-dir DIR --scheduler HOST:PORT  a store of a cluster
//	tinykv shell                                       talk to a cluster
//	tinykv play                                        a temporary cluster of three, and a shell
//	tinykv sql --tidb-server PATH                      the same with TiDB, and a SQL prompt
//	tinykv certs tls 127.0.0.1                         certificates for a cluster with TLS
//	tinykv backup DIR                                  save a cluster
//	tinykv restore DIR                                 load a backup into an empty cluster
//	tinykv verify-backup DIR                           check a backup, without a cluster
//	tinykv remove-failed-stores 2,3                    the last resort after quorum loss
//	tinykv blacklist                                   the SQL that prepares a TiDB for these stores
//
// This package has flags and commands only. The server is in package node. The cluster that the
// command "play" starts is in package play.
package main

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/internal/screen/help"
	"tinykv/internal/sys/tilde"
)

func main() {
	root := newRootCommand()
	if screen.IsTerminal(os.Stdout) {
		help.Wrap(root, help.Columns)
	}
	if err := root.Execute(); err != nil {
		fmt.Fprintln(screen.NewWriter(os.Stderr), "tinykv:", oneLine(err))
		os.Exit(1)
	}
}

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "tinykv",
		Short:         "A distributed key-value store, and a shell to talk to it",
		Version:       version(),
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return tilde.CheckFlags(cmd.Flags()) },
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w: see %s --help", err, cmd.CommandPath())
	})
	root.AddCommand(
		newServeCommand(), newSchedulerCommand(), newCertsCommand(),
		newShellCommand(), newPlayCommand(), newSQLCommand(), newBlacklistCommand(),
		newBackupCommand(), newRestoreCommand(), newVerifyBackupCommand(), newRemoveFailedStoresCommand(),
	)
	for _, cmd := range root.Commands() {
		cmd.Version = root.Version
	}
	return root
}

// oneLine returns the text of an error in one line, even if it joins several errors.
func oneLine(err error) string { return strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; ") }

// release is the newest version in CHANGELOG.md.
const release = "1.0.0"

// version returns a text such as "1.0.0 (commit 0123456789ab, go1.26.0)".
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	return versionOf(info)
}

// versionOf returns the version of a build. Only a build in a Git clone knows its commit.
func versionOf(info *debug.BuildInfo) string {
	revision, modified := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(12, len(s.Value))] // the start of the commit's hash
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = "+changes"
		}
	}
	if revision == "" {
		return fmt.Sprintf("%s (%s)", release, info.GoVersion)
	}
	return fmt.Sprintf("%s (commit %s%s, %s)", release, revision, modified, info.GoVersion)
}
