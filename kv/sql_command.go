// The command "sql": the cluster of "play" with TiDB on top, and a SQL prompt.

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"

	"github.com/spf13/cobra"

	"tinykv/kv/coprocessor"
	"tinykv/kv/engine/open"
	"tinykv/kv/node"
	"tinykv/kv/tools/shell"
	"tinykv/kv/tools/tidb"
)

// sqlStoreFlags undo the short logs and ticks of play, which would slow TiDB down.
var sqlStoreFlags = []string{"--log-entries=0", "--tick=100ms"}

func newSQLCommand() *cobra.Command {
	f := playFlags{engine: open.Default}
	var program string
	var servers int
	cmd := &cobra.Command{
		Use:   "sql --tidb-server PATH [-- FLAGS OF SERVE]",
		Short: "Try SQL: the cluster of play with TiDB on top, and a prompt",
		Long: `Try SQL: start the cluster of play, TiDB on top of it, and a prompt. "make sql" builds TiDB first.
At the end all data is deleted.

` + tidb.Help + `
The prompt takes statements from a pipe, too; then the exit status is 1 if one of them failed.`,
		Example: `  go run ./kv sql --tidb-server bin/tidb-server
  echo 'SELECT 1 + 1;' | go run ./kv sql --tidb-server bin/tidb-server
  go run ./kv sql --tidb-server bin/tidb-server --servers 2 -- --region-max-size 1MiB`,
		RunE: func(cmd *cobra.Command, serveFlags []string) error {
			if _, err := exec.LookPath(program); err != nil {
				return fmt.Errorf("--tidb-server %q is not a program: give the path of TiDB's server, "+
					"or let make sql build it", program)
			}
			if servers < 1 || servers > maxPlayStores {
				return fmt.Errorf("--servers %d: use 1 to %d", servers, maxPlayStores)
			}
			if f.stores == 1 {
				return errors.New("--stores 1: use more, because TiDB splits regions and a standalone store can't")
			}
			t := terminal{in: os.Stdin, out: cmd.OutOrStdout(), err: cmd.ErrOrStderr()}
			run := func(ctx context.Context, p playground) error {
				return runSQL(ctx, p, t, program, servers, coprocessor.BlacklistSQL())
			}
			return withPlayground(cmd.Context(), f, t, append(sqlStoreFlags, serveFlags...), run)
		},
	}
	cmd.Flags().StringVar(&program, "tidb-server", "", "path of TiDB's server")
	cmd.Flags().IntVar(&servers, "servers", 1, "number of TiDB servers; the sessions of the prompt take turns on them")
	cmd.Flags().IntVar(&f.stores, "stores", 3, "number of stores")
	cmd.Flags().StringVar(&f.with, "with", "", "optimizations that the stores turn on: "+node.ExtraOptimizations())
	cmd.Flags().StringVar(&f.without, "without", "", "optimizations that the stores turn off: "+node.Optimizations())
	cmd.Flags().StringVar(&f.addr, "prefer-addr", "",
		"address for the scheduler; if it is empty or in use, any free one")
	return cmd
}

// runSQL runs TiDB, which begins with the statements of setup, and the prompt. Only results go to
// the standard output.
func runSQL(ctx context.Context, p playground, t terminal, program string, servers int, setup string) error {
	url, err := servePage(ctx, p.cluster, p.client)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.err, "TinyKV runs until you leave, with its scheduler at %s. Then all data is deleted.\n",
		p.cluster.SchedulerAddr())
	fmt.Fprintf(t.err, "See it in a browser:  %s\nLogs:  %s\nTiDB creates its own tables, which takes some seconds.\n",
		url, p.dir)

	// The end of a TiDB server ends ctx. Until the prompt runs, ctrl-C stops the start.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	starting, started := signal.NotifyContext(ctx, os.Interrupt)
	defer started()
	cfg := tidb.Config{Program: program, Dir: filepath.Join(p.dir, "bootstrap"), Scheduler: p.cluster.SchedulerAddr()}
	if err := tidb.Bootstrap(starting, cfg, setup); err != nil {
		return err
	}
	var databases []*sql.DB
	for i := range servers {
		cfg.Dir = filepath.Join(p.dir, fmt.Sprint("tidb", i+1))
		s, err := tidb.Start(starting, cfg)
		if err != nil {
			return err
		}
		defer s.Close()
		go func() {
			state := s.State() // waits for the end of the server
			fail(fmt.Errorf("TiDB has ended (%v); its log ends with: %.500s", state, s.LastLine()))
		}()
		host, port := s.Addr()
		fmt.Fprintf(t.err, "Another client:  mysql -h %s -P %s -u root test\n", host, port)
		databases = append(databases, s.DB)
	}
	started()

	return runPrompt(ctx, p, t, databases)
}

// runPrompt runs the SQL prompt until the user leaves, the input ends, or ctx ends.
func runPrompt(ctx context.Context, p playground, t terminal, databases []*sql.DB) error {
	if t.interactive() {
		fmt.Fprint(t.err,
			"Try:  CREATE TABLE t (id INT PRIMARY KEY);    SPLIT TABLE t BY (100), (200);    SHOW TABLE t REGIONS\\G\n",
			tidb.Help)
	}
	prompt := tidb.NewPrompt(t.out, databases...)
	t.language = prompt
	s := newShell(p.client, nil, t, false, defaultCommandTimeout, processes{p.cluster})
	err := t.run(ctx, s, nil)
	inputEnded := err == nil || errors.Is(err, shell.ErrFailed)
	if !t.interactive() && inputEnded {
		finishing, finished := signal.NotifyContext(ctx, os.Interrupt)
		defer finished()
		err = errors.Join(prompt.Finish(finishing), err)
	}
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}
