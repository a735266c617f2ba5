// What stores and schedulers have in common: server flags and logging.

package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"tinykv/internal/sys/loglimit"
	"tinykv/kv/security"
)

// processFlags holds the flags that have the same meaning for "serve" and "scheduler".
type processFlags struct {
	configFile, dataDir, addr, advertiseHost string
	allowedHosts                             []string
	logLevel, logFormat                      string
	certificates                             security.Files
}

// add defines the flags on cmd. defaultAddr is the default for --addr.
func (f *processFlags) add(cmd *cobra.Command, defaultAddr string) {
	flags := cmd.Flags()
	flags.StringVar(&f.configFile, configFlag, "", "TOML file of flags")
	flags.StringVar(&f.dataDir, "data-dir", "", "data directory; created if it does not exist")
	flags.StringVar(&f.addr, "addr", defaultAddr, "address to listen on; port 0 means any free port")
	flags.StringVar(&f.advertiseHost, "advertise-host", "", "host that others dial, if different from the host "+
		"in --addr")
	flags.StringSliceVar(&f.allowedHosts, "allowed-hosts", nil,
		"names by which HTTP clients reach this process, besides the advertised one")
	flags.StringVar(&f.logLevel, "log-level", "info", "lowest level to log: debug, info, warn, error")
	flags.StringVar(&f.logFormat, "log-format", "text", "format of the log on standard error: text, json")
	f.certificates.AddFlags(flags)
}

// load applies the configuration file to the flags. It returns the logger and the TLS settings,
// with the certificates loaded.
func (f *processFlags) load(cmd *cobra.Command) (*slog.Logger, *security.TLS, error) {
	if f.configFile != "" {
		if err := applyConfig(cmd, f.configFile); err != nil {
			return nil, nil, err
		}
	}
	log, err := newLogger(cmd.ErrOrStderr(), f.logLevel, f.logFormat)
	if err != nil {
		return nil, nil, err
	}
	tls, err := f.certificates.Load()
	return log, tls, err
}

func newLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	var lowest slog.Level
	if err := lowest.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level %q: use debug, info, warn or error", level)
	}
	switch format {
	case "text":
		return loglimit.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: lowest})), nil
	case "json":
		return loglimit.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: lowest})), nil
	}
	return nil, fmt.Errorf("--log-format %q: use text or json", format)
}

// surviveBrokenPipe makes a write to a closed output fail instead of killing the process. In
// "tinykv serve 2>&1 | tee log", ctrl-C kills tee first, and the server must still shut down
// cleanly. signal.Ignore would have the same effect, but child processes would inherit it.
func surviveBrokenPipe() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
