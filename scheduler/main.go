// Command scheduler runs the placement driver as a separate process. "go run ./kv serve" embeds a scheduler.
//
//	go run ./scheduler --data-dir /var/lib/tinykv-scheduler --listen-client-urls http://0.0.0.0:2379 \
//		--advertise-client-urls http://10.0.0.5:2379
//
// It contains a member of etcd, and has etcd's flags. After the loss of the data directory, --recover-cluster continues the
// cluster with an empty directory.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"tinykv/kv/sys/launcher"
	"tinykv/kv/sys/listener"
	"tinykv/kv/sys/security"
	"tinykv/scheduler/node"
	"tinykv/scheduler/server"
)

const (
	// closeTimeout limits how long calls in flight may take at shutdown.
	closeTimeout = 5 * time.Second
)

type options struct {
	node.Config
	listen         urlFlag
	certificates   security.Files
	recoverCluster uint64
}

func main() {
	launcher.ExitWithParent()
	os.Setenv("NO_PROXY", "*") // the embedded etcd has no other way to reach its members without HTTP_PROXY
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := newCommand().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "scheduler:", err)
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	o := options{listen: urlFlag{{Scheme: "http", Host: "127.0.0.1:2379"}}}
	cmd := &cobra.Command{
		Use:   "scheduler",
		Short: "Run the placement driver: timestamps, ids, stores and regions",
		Example: `  go run ./scheduler --data-dir /tmp/scheduler
  go run ./scheduler --data-dir /tmp/scheduler --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://10.0.0.5:2379`,
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.DataDir == "" {
				return errors.New("no data directory: use --data-dir DIRECTORY")
			}
			if err := server.CheckBalance(o.Balance); err != nil {
				return err
			}
			if len(o.ListenPeerURLs) == 0 && o.InitialCluster != "" {
				return errors.New("--initial-cluster needs --listen-peer-urls, so that the other schedulers reach this one")
			}
			if o.recoverCluster != 0 && strings.Contains(o.InitialCluster, ",") {
				return errors.New("--recover-cluster continues with one scheduler: leave out --initial-cluster, and add the others afterwards")
			}
			var err error
			if o.TLS, err = o.certificates.Load(); err != nil {
				return err
			}
			if !cmd.Flags().Changed("listen-client-urls") {
				o.listen[0].Scheme = o.TLS.Scheme()
			}
			if err := o.TLS.CheckScheme(o.listen.String()); err != nil {
				return err
			}
			return run(cmd.Context(), o, cmd.OutOrStdout())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.DataDir, "data-dir", "", "data directory; created if it does not exist")
	flags.StringVar(&o.Name, "name", "scheduler", "name of this scheduler; each one of a cluster needs its own")
	flags.Var(&o.listen, "listen-client-urls", "where to listen for stores and clients; port 0 selects a free port")
	flags.Var((*urlFlag)(&o.AdvertiseClientURLs), "advertise-client-urls", "what stores and clients dial, if it differs")
	flags.Var((*urlFlag)(&o.ListenPeerURLs), "listen-peer-urls", "where to listen for other schedulers; without it there are none")
	flags.Var((*urlFlag)(&o.AdvertisePeerURLs), "initial-advertise-peer-urls", "what other schedulers dial, if it differs")
	flags.StringVar(&o.InitialCluster, "initial-cluster", "", "all schedulers of a new cluster: `NAME=URL,...`")
	flags.StringVar(&o.InitialClusterState, "initial-cluster-state", "new", "new, or existing to join a cluster that runs")
	flags.StringVar(&o.InitialClusterToken, "initial-cluster-token", "", "`TOKEN` that tells clusters with the same URLs apart")
	flags.StringSliceVar(&o.AllowedHosts, "allowed-hosts", nil, "`NAMES` by which HTTP clients reach this scheduler, beside the advertised one")
	o.certificates.AddFlags(flags)
	flags.Var(&o.API, "api", "which clients a new cluster is for: txn (transactions and raw pairs, the default) or raw (raw pairs only, whose "+
		"regions split at any key); it can't be changed later")
	o.Balance = server.DefaultBalance()
	flags.AddFlagSet(server.BalanceFlags(&o.Balance))
	flags.Uint64Var(&o.recoverCluster, "recover-cluster", 0,
		"`ID` of a cluster whose scheduler has lost its data; this one continues it")
	return cmd
}

// urlFlag is a flag of etcd that has one URL here.
type urlFlag []url.URL

func (f *urlFlag) Set(text string) error {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Port() == "" || strings.Trim(u.Path, "/") != "" {
		return errors.New("use http://HOST:PORT, or https://HOST:PORT with TLS")
	}
	*f = urlFlag{{Scheme: u.Scheme, Host: u.Host}}
	return nil
}

func (f *urlFlag) String() string {
	if len(*f) == 0 {
		return ""
	}
	return (*f)[0].String()
}

func (*urlFlag) Type() string { return "URL" }

// run serves until ctx ends. When the scheduler is ready, it writes one line to out, for people and for programs.
func run(ctx context.Context, o options, out io.Writer) error {
	o.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	lis, err := listener.NewLimit(listener.MaxConnections(), o.Logger).Listen(o.listen[0].Host)
	if err != nil {
		return fmt.Errorf("%w: is another scheduler running? Use another --listen-client-urls; port 0 selects a free port", err)
	}
	defer lis.Close()
	o.Listener, o.AllowedHosts = lis, append(o.AllowedHosts, o.listen[0].Hostname())
	if len(o.AdvertiseClientURLs) == 0 {
		o.AdvertiseClientURLs = []url.URL{{Scheme: o.TLS.Scheme(), Host: lis.Addr().String()}}
	}
	if err := server.CheckURL(o.AdvertiseClientURLs[0].String()); err != nil {
		return fmt.Errorf("%w: set --advertise-client-urls", err)
	}
	if o.recoverCluster != 0 {
		o.Recover = &server.Recovery{ClusterID: o.recoverCluster}
	}
	prometheus.MustRegister(o.TLS.Metrics()...) // /metrics has the default registry
	n, err := node.Start(ctx, o.Config)
	if err != nil {
		return err
	}
	o.Logger.Info("scheduler serves", "addr", lis.Addr().String())
	fmt.Fprintf(out, "ready scheduler=%s cluster=%d\n", o.AdvertiseClientURLs[0].Host, n.ClusterID())
	select {
	case err = <-n.Err():
	case <-ctx.Done():
	}
	limit, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return errors.Join(err, n.Close(limit))
}
