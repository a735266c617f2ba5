// The "scheduler" command.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"tinykv/internal/sys/launcher"
	"tinykv/internal/sys/listener"
	"tinykv/scheduler/node"
	"tinykv/scheduler/server"
)

const (
	// schedulerStopTimeout is how long in-flight calls have to finish after SIGTERM.
	schedulerStopTimeout = 5 * time.Second
	defaultPeerPort      = "2380"
)

// schedulerFlags holds the flags for "scheduler".
type schedulerFlags struct {
	node.Config
	process        processFlags
	recoverCluster uint64
}

func newSchedulerCommand() *cobra.Command {
	f := &schedulerFlags{Config: node.Config{Balance: server.DefaultBalance()}}
	cmd := &cobra.Command{
		Use:   "scheduler",
		Short: "Run a cluster's scheduler: timestamps, ids, and region placement",
		Long: `Run a cluster's scheduler. Stores and clients need its address. Once the scheduler is serving, it
prints one line:

  ready scheduler=HOST:PORT cluster=ID

With --peers, several schedulers form a group, which is available as long as a majority of them are
running. A scheduler with an empty directory joins its peers' group and replaces the members that
are gone. See doc/operations/deployment.md.

Any flag can be set by name in a TOML file: --config FILE. The command line takes precedence.`,
		Example: `  tinykv scheduler --data-dir /tmp/scheduler
  tinykv scheduler --data-dir /tmp/scheduler --addr 10.0.0.1:2379 --peers 10.0.0.1:2380,10.0.0.2:2380,10.0.0.3:2380`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			launcher.ExitWithParent()
			// The embedded etcd would connect to the other members through the proxy in HTTP_PROXY.
			// Setting NO_PROXY is the only way to prevent that.
			os.Setenv("NO_PROXY", "*")
			if err := f.complete(cmd); err != nil {
				return err
			}
			return f.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f.process.add(cmd, "127.0.0.1:2379")
	flags := cmd.Flags()
	flags.StringSliceVar(&f.Peers, "peers", nil, "peer addresses of all schedulers in the group, including this one")
	flags.StringVar(&f.PeerAddr, "peer-addr", "",
		"address to listen on for the other schedulers (default: port "+defaultPeerPort+" on the host of --addr)")
	flags.Var(&f.API, apiFlag,
		"API of a new cluster: txn (transactions and raw pairs, the default) or raw (raw pairs only; regions can "+
			"split at any key); can't be changed later")
	flags.AddFlagSet(server.BalanceFlags(&f.Balance))
	flags.Uint64Var(&f.recoverCluster, "recover-cluster", 0,
		"`ID` of a cluster that has lost a majority of its schedulers, or their data; this scheduler takes it over")
	return cmd
}

// complete reads the configuration file, checks the flags, and derives the other settings.
func (f *schedulerFlags) complete(cmd *cobra.Command) (err error) {
	if f.Logger, f.TLS, err = f.process.load(cmd); err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(f.process.addr)
	switch {
	case f.process.dataDir == "":
		return errors.New("no data directory: set --data-dir")
	case err != nil:
		return fmt.Errorf("--addr %q: use HOST:PORT, such as 127.0.0.1:2379; port 0 means any free port",
			f.process.addr)
	case len(f.Peers) == 0 && f.PeerAddr != "":
		return errors.New("--peer-addr is for a group of schedulers: set --peers too")
	}
	if len(f.Peers) > 0 && f.PeerAddr == "" {
		f.PeerAddr = listener.WithPort(f.process.addr, defaultPeerPort)
	}
	f.DataDir = f.process.dataDir
	f.AllowedHosts = append(f.process.allowedHosts, host)
	if f.recoverCluster != 0 {
		f.Recover = &server.Recovery{ClusterID: f.recoverCluster}
	}
	return server.CheckBalance(f.Balance)
}

// listen opens the client port and sets the addresses that others dial.
func (f *schedulerFlags) listen() (err error) {
	if f.PeerAddr != "" {
		// Test the port now, even though etcd won't listen on it until later. A scheduler that
		// can't listen must not join a group, because the group may then need it for a majority.
		trial, err := net.Listen("tcp", f.PeerAddr)
		if err != nil {
			return fmt.Errorf("cannot listen (%w): set --peer-addr to a free port on this machine", err)
		}
		trial.Close()
		f.AdvertisePeerAddr, err = listener.Advertised("peer-addr", f.PeerAddr, f.process.advertiseHost, trial.Addr())
		if err != nil {
			return err
		}
		f.PeerAddr = trial.Addr().String() // etcd needs an IP address to listen on, not a name
	}

	limit := listener.NewLimit(listener.MaxConnections(), f.Logger)
	if f.Listener, err = limit.Listen(f.process.addr); err != nil {
		return fmt.Errorf("cannot listen (%w): set --addr to a free port on this machine, or to port 0 to "+
			"pick one", err)
	}
	advertised, err := listener.Advertised("addr", f.process.addr, f.process.advertiseHost, f.Listener.Addr())
	if err != nil {
		return err
	}
	f.AdvertiseClientURLs = []url.URL{{Scheme: f.TLS.Scheme(), Host: advertised}}
	return nil
}

// run serves until a signal arrives or a failure occurs.
func (f *schedulerFlags) run(ctx context.Context, out io.Writer) error {
	surviveBrokenPipe()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := f.listen(); err != nil {
		return err
	}
	defer f.Listener.Close()
	prometheus.MustRegister(f.TLS.Metrics()...) // /metrics serves Prometheus's default registry
	n, err := node.Start(ctx, f.Config)
	if err != nil && ctx.Err() != nil {
		return nil // stopped before it began serving
	}
	if err != nil {
		return err
	}
	f.Logger.Info("scheduler serves", "addr", f.Listener.Addr().String(), "version", version())
	fmt.Fprintf(out, "ready scheduler=%s cluster=%d\n", f.AdvertiseClientURLs[0].Host, n.ClusterID())
	select {
	case err = <-n.Err():
	case <-ctx.Done():
	}
	stop() // a second signal now kills the process immediately
	limit, cancel := context.WithTimeout(context.Background(), schedulerStopTimeout)
	defer cancel()
	return errors.Join(err, n.Close(limit))
}
