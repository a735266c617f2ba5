// Forwarding etcd's log to the scheduler's.

package node

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// etcdLog forwards etcd's warnings and errors to the scheduler's log. It drops everything until
// etcd has started: the early warnings are about defaults, and startEtcd returns any error that
// prevents startup.
type etcdLog struct {
	to     *slog.Logger
	dir    string          // the data directory, for messages
	advice string          // what to do about corrupt files
	level  zap.AtomicLevel // zapcore.InvalidLevel drops everything
}

func newEtcdLog(cfg *Config) *etcdLog {
	return &etcdLog{
		to:     cfg.Logger,
		dir:    cfg.DataDir,
		advice: cfg.advice(),
		level:  zap.NewAtomicLevelAt(zapcore.InvalidLevel),
	}
}

// zap returns the logger that etcd uses. It writes each entry to l.to as a warning and calls
// OnWrite on a fatal entry or a panic.
func (l *etcdLog) zap() *zap.Logger {
	format := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message", ConsoleSeparator: " "})
	warnings := slog.NewLogLogger(l.to.With("from", "etcd").Handler(), slog.LevelWarn)
	out := zapcore.AddSync(withoutStartupRace{warnings.Writer()})
	return zap.New(zapcore.NewCore(format, out, l.level), zap.WithFatalHook(l), zap.WithPanicHook(l))
}

// withoutStartupRace drops log lines about a race during etcd's first start: etcd looks up its
// storage version before its first write has reached storage. The next attempt, a few seconds
// later, succeeds, so these lines would alarm the user even though the scheduler is healthy.
type withoutStartupRace struct{ to io.Writer }

// Write implements io.Writer. Each call carries one line.
func (w withoutStartupRace) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("missing term information")) {
		return len(line), nil
	}
	return w.to.Write(line)
}

// OnWrite implements zapcore.CheckWriteHook. It is called when etcd wants to terminate the process
// because it can't use its files. It logs what to do and exits.
func (l *etcdLog) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	cause := entry.Message
	for _, f := range fields {
		if f.Type == zapcore.ErrorType {
			cause += fmt.Sprint(": ", f.Interface)
		}
	}
	l.to.Error(l.explain(cause), "dir", l.dir, "err", cause)
	os.Exit(1)
}

// explain says why the scheduler is stopping and what to do. It looks at the text of the cause,
// because etcd doesn't always wrap errors.
func (l *etcdLog) explain(cause string) string {
	if strings.Contains(cause, syscall.EMFILE.Error()) { // the text for ENFILE contains this one
		return "the scheduler has run out of file descriptors and is stopping: raise the limit (ulimit -n), " +
			"then restart"
	}
	return "the disk failed, so the scheduler is stopping: repair the disk or free up space, then restart; if files " +
		"are corrupt, " + l.advice
}
