// Command tinykv is the store, the scheduler, and a shell to talk to them.
// Its commands are:
//
//   - "serve" runs a standalone store with its own scheduler or, with --scheduler, a cluster store.
//   - "scheduler" runs a cluster's scheduler.
//   - "shell" talks to a cluster.
//   - "play" starts a temporary three-store cluster and a shell.
//   - "sql" does the same with TiDB and opens a SQL prompt.
//   - "certs" creates certificates for a cluster with TLS.
//   - "backup" saves a cluster, and "restore" loads a backup into an empty cluster.
//   - "verify-backup" checks a backup without a cluster.
//   - "remove-failed-stores" is the last resort after quorum loss.
//   - "log" prints the Raft logs of a stopped store.
//   - "blacklist" prints the SQL that prepares TiDB for these stores.
//
// This package contains only flags and commands. The server is in package node. The cluster that
// the "play" command starts is in package play.
package main

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/internal/screen/help"
	"tinykv/kv/tools/shell"
)

// negativeStatus is the exit status if a key has no value or cas didn't swap. An error gives 1, and
// the Go runtime uses 2 for a crash.
const negativeStatus = 3

func main() {
	root := newRootCommand()
	if screen.IsTerminal(os.Stdout) {
		help.Wrap(root, help.Columns)
	}
	cmd, err := root.ExecuteC()
	switch {
	case errors.Is(err, shell.ErrNegative):
		os.Exit(negativeStatus)
	case err != nil:
		fmt.Fprintln(screen.NewWriter(os.Stderr), "tinykv:", oneLine(nameSchedulerVariable(cmd, err)))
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

		PersistentPreRunE: checkCommandLine,
	}
	root.SetFlagErrorFunc(explainFlagError)
	root.AddCommand(
		newServeCommand(), newSchedulerCommand(), newCertsCommand(),
		newShellCommand(), newPlayCommand(), newSQLCommand(), newBlacklistCommand(), newLogCommand(),
		newBackupCommand(), newRestoreCommand(), newVerifyBackupCommand(), newRemoveFailedStoresCommand(),
	)
	for _, cmd := range root.Commands() {
		cmd.Version = root.Version
		cmd.Flags().VisitAll(prepareFlag)
	}
	return root
}

// oneLine returns an error's text on a single line, even if it joins several errors.
func oneLine(err error) string { return strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; ") }

// release is the latest version in CHANGELOG.md.
const release = "1.2.0"

// version returns a string such as "1.2.0 (commit 0123456789ab, go1.26.0)".
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	return versionOf(info)
}

// versionOf returns a build's version. The commit is known only for builds made in a Git clone.
func versionOf(info *debug.BuildInfo) string {
	revision, modified := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(12, len(s.Value))] // a prefix of the commit hash
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = "+changes"
		}
	}
	if revision == "" {
		return fmt.Sprintf("%s (%s)", release, info.GoVersion)
	}
	return fmt.Sprintf("%s (commit %s%s, %s)", release, revision, modified, info.GoVersion)
}
