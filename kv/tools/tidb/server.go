// Server: TiDB in a process of its own.

package tidb

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/go-sql-driver/mysql"

	"tinykv/kv/sys/launcher"
)

const (
	// startLimit bounds the start. The first server of a cluster creates TiDB's own tables, which takes some seconds on an idle machine.
	startLimit = 5 * time.Minute
	// preferredAddr is TiDB's default.
	preferredAddr = "127.0.0.1:4000"
)

// Config says what Start starts.
type Config struct {
	Program   string // the path of tidb-server
	Dir       string // for its log and temporary files; is made
	Scheduler string // HOST:PORT
	Setup     string // statements that run once, when the first server of a cluster has created its tables
}

// Server is a TiDB server that answers. Its user is root, without a password, and it listens on the loopback interface only.
type Server struct {
	*launcher.Process
	DB *sql.DB // connects to the database "test"

	addr, status *launcher.Address
	log          string
}

// Start starts a server, and returns when it answers. After an error nothing runs.
func Start(ctx context.Context, cfg Config) (_ *Server, err error) {
	s := &Server{log: filepath.Join(cfg.Dir, "tidb.log")}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if s.addr, err = launcher.ReserveAt(preferredAddr); err != nil {
		if s.addr, err = launcher.Reserve(); err != nil {
			return nil, err
		}
	}
	if s.status, err = launcher.Reserve(); err != nil {
		return nil, err
	}
	setup := filepath.Join(cfg.Dir, "setup.sql")
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(setup, []byte(cfg.Setup), 0o600); err != nil {
		return nil, err
	}
	host, port := s.Addr()
	_, statusPort, _ := net.SplitHostPort(s.status.String())
	s.Process, err = launcher.Start(launcher.Program{Command: []string{cfg.Program}, Env: []string{"TMPDIR=" + cfg.Dir}}, s.log,
		"--store=tikv", "--path="+cfg.Scheduler, "--host="+host, "-P="+port, "--status-host="+host, "--status="+statusPort, "--socket=",
		"--temp-dir="+cfg.Dir, "--log-file="+s.log, "--log-slow-query="+filepath.Join(cfg.Dir, "slow.log"), "--initialize-sql-file="+setup)
	if err != nil {
		return nil, err
	}
	login := mysql.NewConfig()
	login.User, login.Addr, login.DBName, login.Logger = "root", s.addr.String(), "test", &mysql.NopLogger{}
	connector, err := mysql.NewConnector(login)
	if err != nil {
		return nil, err
	}
	s.DB = sql.OpenDB(connector)
	return s, s.await(ctx)
}

func (s *Server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for s.DB.PingContext(ctx) != nil {
		if !s.Running() || ctx.Err() == context.DeadlineExceeded {
			return fmt.Errorf("TiDB did not start; its log ends with: %.500s", s.LastLine())
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// Addr returns where clients of MySQL connect.
func (s *Server) Addr() (host, port string) {
	host, port, _ = net.SplitHostPort(s.addr.String())
	return host, port
}

// Close kills the server. Until its lease in etcd has expired, after 90 seconds, other servers can't change the schema.
func (s *Server) Close() {
	if s.Process != nil {
		s.Kill()
	}
	if s.DB != nil {
		_ = s.DB.Close() // its connections are broken now
	}
	s.addr.Release()
	s.status.Release()
}
