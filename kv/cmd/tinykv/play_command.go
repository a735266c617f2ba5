// The "play" command: a cluster in a temporary directory, and a shell to talk to it.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"tinykv/internal/screen"
	"tinykv/internal/sys/launcher"
	"tinykv/internal/sys/listener"
	"tinykv/internal/sys/memlimit"
	"tinykv/kv/client"
	"tinykv/kv/engine/open"
	"tinykv/kv/node/tuning"
	"tinykv/kv/tools/play"
	"tinykv/kv/tools/play/page"
	"tinykv/kv/tools/shell"
)

const (
	standaloneGreeting = `TinyKV runs until you quit, and then all data is deleted. One process runs an
unreplicated store and its scheduler at %[1]s.

Try:  put a 1    get a    scan    status    kill 1    restart 1

See it in a browser:  %[3]s
Open a second shell to watch transactions conflict:
  %[2]s shell --scheduler %[1]s
Tab completes, help lists all commands, and quit or ctrl-D exits.
`
	clusterGreeting = `TinyKV runs until you quit, and then all data is deleted. It has %[1]d stores,
one process each, and a scheduler at %[2]s.

Try:  put a 1    get a    scan    status (who leads?)    regions
      kill 2     restart 2    pause 1    resume 1    partition 3    heal
      leader 2   add-store    drain 1

See it in a browser:  %[4]s
Open a second shell to watch transactions conflict:
  %[3]s shell --scheduler %[2]s
Tab completes, help lists all commands, and quit or ctrl-D exits.
`
)

const (
	maxPlayStores = 9
	// playStartTimeout bounds store startup, which takes about a second.
	playStartTimeout = time.Minute
	// playReplicasTimeout bounds the wait for replicas, which also takes about a second.
	playReplicasTimeout = 10 * time.Second
	// playLogEntries keeps logs short enough for users to see them being compacted.
	playLogEntries = "100"
)

const logDirUsage = "keep the stores' logs and output in this `directory`, replacing the last run's"

// playFlags holds the flags for "play".
type playFlags struct {
	engine  string
	stores  int
	with    []string
	without []string
	asJSON  bool
	addr    string
	logDir  string
}

// playground is a cluster running in a temporary directory.
type playground struct {
	dir     string
	cluster *playStores
	client  *client.Client
}

func newPlayCommand() *cobra.Command {
	var f playFlags
	cmd := &cobra.Command{
		Use:   "play",
		Short: "Try it out: a cluster in a temporary directory, and a shell to talk to it",
		Long: `Try it out: start a scheduler and three stores in a temporary directory, and a shell to talk to
them. Each store is a process that the shell can kill, pause and cut off. With --stores 1 you get a
standalone store, which has no replicas.

On exit, even after ctrl-C or SIGTERM, all processes stop and the directory is removed. A process
that holds more than 1 GiB exits and reports which code allocated the memory. Set TINYKV_MAX_MIB to
change the limit.

The shell can also read commands from a pipe. In that case, the exit status is 1 if any of them
failed.`,
		Example: `  tinykv play
  printf 'put a 1\nkill 1\nget a\nstatus\n' | tinykv play
  tinykv play --engine badger`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.engine != open.Default && !cmd.Flags().Changed("stores") {
				f.stores = 1 // only a standalone store can use another engine
			}
			t := terminalOf(cmd)
			return runPlay(cmd.Context(), f, t)
		},
	}
	cmd.Flags().StringVar(&f.engine, "engine", open.Default, engineUsage)
	cmd.Flags().IntVar(&f.stores, "stores", 3,
		"number of stores; 1 means a standalone store, the only one that can use badger")
	cmd.Flags().StringSliceVar(&f.with, "with", nil,
		"optimizations to turn on in replicated stores: "+tuning.Extras.String())
	cmd.Flags().StringSliceVar(&f.without, "without", nil,
		"optimizations to turn off in replicated stores: "+tuning.Defaults.String())
	cmd.Flags().StringVar(&f.addr, "prefer-addr", "",
		"address for the scheduler; if empty or in use, any free address")
	cmd.Flags().StringVar(&f.logDir, "log-dir", "", logDirUsage)
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print each result as a line of JSON")
	return cmd
}

// runPlay runs a cluster and a shell.
func runPlay(ctx context.Context, f playFlags, t terminal) error {
	return withPlayground(ctx, f, t, nil, func(ctx context.Context, p playground) error {
		if t.interactive() {
			url, err := servePage(ctx, p)
			if err != nil {
				return err
			}
			out := screen.NewWriter(t.out)
			if f.stores == 1 {
				fmt.Fprintf(out, standaloneGreeting, p.cluster.SchedulerAddr(), ownCommand(), url)
			} else {
				fmt.Fprintf(out, clusterGreeting, f.stores, p.cluster.SchedulerAddr(), ownCommand(), url)
			}
		}
		opts := t.shellOptions(p.client, nil /* no TLS */)
		opts.JSON, opts.Processes = f.asJSON, processes{p.cluster}
		return t.run(ctx, shell.New(opts), nil) // with no arguments, the shell reads commands from its input
	})
}

// ownCommand returns the word that starts this program from any directory.
func ownCommand() string {
	name := os.Args[0]
	foundInPath := filepath.Base(name) == name
	if absolute, err := filepath.Abs(name); err == nil && !foundInPath {
		name = absolute
	}
	return shell.CommandLine(name)
}

// withPlayground starts a cluster in a temporary directory and passes it to the callback. It then
// stops the cluster and removes the directory. serveFlags are passed to each store after its other
// flags, so they take precedence.
func withPlayground(
	ctx context.Context, f playFlags, t terminal, serveFlags []string, use func(context.Context, playground) error,
) (err error) {
	if f.stores < 1 || f.stores > maxPlayStores {
		return fmt.Errorf("--stores %d: use 1 to %d", f.stores, maxPlayStores)
	}
	// Catch the signals before creating the directory, so that it is removed whichever one arrives.
	// SIGHUP is sent when the terminal closes.
	surviveBrokenPipe()
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// Ctrl-C cancels only the startup. After that, the shell decides what it means.
	starting, releaseCtrlC := signal.NotifyContext(ctx, os.Interrupt)
	defer releaseCtrlC()
	dir, err := os.MkdirTemp("", "tinykv-play-")
	if err != nil {
		return fmt.Errorf("cannot create a temporary directory (%w): set TMPDIR to a writable directory",
			err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	limitOwnMemory(dir)

	if f.logDir != "" {
		if err := clearLogs(f.logDir); err != nil {
			return fmt.Errorf("--log-dir: %w", err)
		}
		fmt.Fprintf(t.err, "Store logs and output go to %s. These files are kept after you quit.\n",
			filepath.Join(f.logDir, "store*.log"))
	}

	cluster, err := launchCluster(starting, f.clusterConfig(dir, serveFlags), t)
	if err == nil {
		defer cluster.Close()
	}
	if starting.Err() != nil {
		return errors.New("stopped by a signal")
	}
	if err != nil {
		return err
	}

	// A scheduler failure cancels ctx and becomes the returned error.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case err := <-cluster.Err():
			cancel(err)
		case <-ctx.Done():
		}
	}()
	c, err := client.New(client.Options{Scheduler: []string{cluster.SchedulerAddr()}})
	if err != nil {
		return err
	}
	defer c.Close()

	err = use(ctx, playground{dir, &playStores{Cluster: cluster, scheduler: c.Scheduler()}, c})
	for _, crash := range cluster.Crashes() {
		fmt.Fprintln(t.err, crash)
	}
	cause := context.Cause(ctx)
	if cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// limitOwnMemory makes this process exit if it runs out of memory, since its scheduler and client
// may be a student's code. The stores exit with it.
func limitOwnMemory(dir string) {
	stdin := int(os.Stdin.Fd())
	mode, notATerminal := term.GetState(stdin)
	memlimit.Enforce(memlimit.DefaultMiB, func() {
		if notATerminal == nil { // the shell may have turned off echo
			_ = term.Restore(stdin, mode)
		}
		if err := os.RemoveAll(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	})
}

// serverLog matches the name of a server's log file.
var serverLog = regexp.MustCompile(`^(store\d+|scheduler)\.log$`)

// clearLogs creates a log directory, or removes an earlier run's logs from it.
func clearLogs(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	for _, file := range files {
		if serverLog.MatchString(file.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, file.Name())))
		}
	}
	return err
}

// clusterConfig describes the cluster specified by the flags.
func (f playFlags) clusterConfig(dir string, serveFlags []string) play.Config {
	const maxLogBytes = 8 << 20
	limitMiB := cmp.Or(os.Getenv(memlimit.Variable), strconv.Itoa(memlimit.DefaultMiB))
	cfg := play.Config{
		Program:       launcher.Program{Env: []string{memlimit.Variable + "=" + limitMiB}, MaxLogBytes: maxLogBytes},
		Dir:           dir,
		LogDir:        f.logDir,
		Stores:        f.stores,
		Standalone:    f.stores == 1,
		Flags:         []string{"--engine", f.engine},
		PreferredAddr: f.addr,
	}
	if !cfg.Standalone {
		cfg.Flags = append(cfg.Flags, "--log-entries", playLogEntries,
			"--with="+strings.Join(f.with, ","), "--without="+strings.Join(f.without, ","))
	}
	cfg.Flags = append(cfg.Flags, serveFlags...)
	return cfg
}

// launchCluster starts a cluster and waits for its first region's replicas.
func launchCluster(ctx context.Context, cfg play.Config, t terminal) (*play.Cluster, error) {
	starting, cancelStart := context.WithTimeout(ctx, playStartTimeout)
	defer cancelStart()
	cluster, err := play.Launch(starting, cfg)
	if err != nil {
		return nil, err
	}

	awaiting, cancelWait := context.WithTimeout(ctx, playReplicasTimeout)
	defer cancelWait()
	// If the replicas don't appear, just warn. A student whose Raft is unfinished still wants to
	// see what the stores are doing.
	if err := cluster.AwaitReplicas(awaiting); err != nil && ctx.Err() == nil {
		fmt.Fprintf(t.err, "warning: %v (waited %v; status shows the stores)\n", err, playReplicasTimeout)
	}
	return cluster, nil
}

// servePage serves the cluster's web page until ctx is done, and returns its URL.
func servePage(ctx context.Context, p playground) (url string, err error) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("cannot serve the cluster page: %w", err)
	}
	opts := clusterOptions(p.client, nil /* no TLS */)
	opts.Processes = processes{p.cluster}
	handler := page.New(page.Config{
		Cluster: p.cluster, Scheduler: p.client.Scheduler(), Health: opts.Regions.Health, Shell: opts,
	})
	server := listener.NewHTTPServer(handler, nil)                         // no logging
	server.BaseContext = func(net.Listener) context.Context { return ctx } // Close doesn't close WebSockets
	context.AfterFunc(ctx, func() { server.Close() })
	go func() { _ = server.Serve(lis) }() // until Close
	return "http://" + lis.Addr().String(), nil
}
