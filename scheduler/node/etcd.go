// The embedded etcd.

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	// electionMillis is half of etcd's default. When the scheduler that leads fails, it may also have led etcd, so its successor
	// waits for two elections.
	electionMillis = 500
	// A standalone member has no competitor, so the election timeout only delays its start. Shorter ticks take more processor time.
	aloneTickMillis, aloneElectionMillis = 20, 100
	// slowRequest is how long a request may take before etcd logs it.
	slowRequest = time.Second
	// maxRequestBytes is enough for server.MaxSaveBytes and the names of the records. etcd's default is 1.5 MB.
	maxRequestBytes = 4 << 20
	// transferLimit is how long a member that stops may take to transfer the leadership of etcd. Without a limit, etcd tries for six
	// seconds, even if the other members have just stopped.
	transferLimit = time.Second
	// history is how long etcd keeps overwritten values.
	history = "1h"
	// damagedAdvice is what to do with damaged files.
	damagedAdvice = "use an empty directory and --recover-cluster, or replace this scheduler if others run: see doc/schedulers.md"
)

// A scheduler writes little. With etcd's default, a new directory has 64 MB.
func init() { wal.SegmentSizeBytes = 4 << 20 }

type etcd struct {
	*embed.Etcd
	log *etcdLog
}

// startEtcd starts the member, and waits until it has joined its cluster. Clients reach it through the scheduler's gRPC server.
func startEtcd(ctx context.Context, cfg *Config) (*etcd, error) {
	c := embed.NewConfig()
	c.Dir, c.Name = cfg.DataDir, cfg.Name
	c.ListenClientUrls, c.AdvertiseClientUrls = nil, cfg.AdvertiseClientURLs
	c.ListenPeerUrls = cfg.ListenPeerURLs
	if !cfg.alone() {
		c.AdvertisePeerUrls = cfg.ListenPeerURLs
	}
	if len(cfg.AdvertisePeerURLs) > 0 {
		c.AdvertisePeerUrls = cfg.AdvertisePeerURLs
	}
	if cfg.TLS != nil {
		files, peer := cfg.TLS.Files(), &c.PeerTLSInfo
		peer.TrustedCAFile, peer.CertFile, peer.KeyFile, peer.ClientCertAuth = files.CAPath, files.CertPath, files.KeyPath, true
	}
	c.InitialCluster = cmp.Or(cfg.InitialCluster, c.InitialClusterFromName(c.Name))
	c.ClusterState = cmp.Or(cfg.InitialClusterState, c.ClusterState)
	c.InitialClusterToken = cmp.Or(cfg.InitialClusterToken, c.InitialClusterToken)
	c.ElectionMs = electionMillis
	if cfg.alone() {
		c.TickMs, c.ElectionMs = aloneTickMillis, aloneElectionMillis
	}
	c.AutoCompactionMode, c.AutoCompactionRetention = embed.CompactorModePeriodic, history
	c.MaxRequestBytes = maxRequestBytes
	c.WarningApplyDuration, c.WarningUnaryRequestDuration = slowRequest, slowRequest
	log := newEtcdLog(cfg)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(log.zap())

	e, err := embed.StartEtcd(c)
	if errors.Is(err, wal.ErrCRCMismatch) {
		return nil, fmt.Errorf("the log in %s is damaged (%w): %s", cfg.DataDir, err, damagedAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("start etcd in %s: %w", cfg.DataDir, err)
	}
	log.level.SetLevel(zapcore.WarnLevel)
	if !cfg.alone() {
		cfg.Logger.Info("waiting for a majority of the schedulers", "schedulers", c.InitialCluster)
	}
	started := &etcd{e, log}
	select {
	case <-e.Server.ReadyNotify():
		return started, nil
	case <-e.Server.StopNotify():
		err = errors.New("etcd has stopped: its log says why")
	case <-ctx.Done():
		err = fmt.Errorf("no majority of the schedulers %s runs: %w", c.InitialCluster, context.Cause(ctx))
	}
	started.stop()
	return nil, err
}

func (e *etcd) stop() {
	e.log.level.SetLevel(zapcore.InvalidLevel) // it warns about each connection that it closes
	hurry := time.AfterFunc(transferLimit, e.Server.HardStop)
	defer hurry.Stop()
	e.Close()
}

// etcdLog passes etcd's warnings and errors to the scheduler's log. It passes nothing until etcd has started: those warnings are
// about defaults, and startEtcd returns any error that prevents the start.
type etcdLog struct {
	to    *slog.Logger
	dir   string
	level zap.AtomicLevel
}

func newEtcdLog(cfg *Config) *etcdLog {
	return &etcdLog{to: cfg.Logger, dir: cfg.DataDir, level: zap.NewAtomicLevelAt(zapcore.InvalidLevel)}
}

func (l *etcdLog) zap() *zap.Logger {
	format := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message", ConsoleSeparator: " "})
	out := zapcore.AddSync(slog.NewLogLogger(l.to.With("from", "etcd").Handler(), slog.LevelWarn).Writer())
	return zap.New(zapcore.NewCore(format, out, l.level), zap.WithFatalHook(l), zap.WithPanicHook(l))
}

// OnWrite implements zapcore.CheckWriteHook. It gets the entries with which etcd ends the process, because a disk has failed or files are
// damaged.
func (l *etcdLog) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	cause := entry.Message
	for _, f := range fields {
		if f.Type == zapcore.ErrorType {
			cause += fmt.Sprint(": ", f.Interface)
		}
	}
	l.to.Error("the disk failed, the scheduler stops: repair the disk or make room on it, then start again; if files are damaged, "+damagedAdvice,
		"dir", l.dir, "err", cause)
	os.Exit(1)
}
