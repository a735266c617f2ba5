// The cluster's scheduler, which runs in this process.

package play

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"tinykv/internal/sys/delay"
	"tinykv/internal/sys/listener"
	"tinykv/internal/sys/loglimit"
	"tinykv/scheduler/node"
	"tinykv/scheduler/server"
)

const (
	schedulerStartTimeout = 30 * time.Second // startup takes less than a second on an idle machine
	schedulerStopTimeout  = 5 * time.Second
)

// runningScheduler is one run of the scheduler, from start to stop.
type runningScheduler struct {
	*node.Node
	log     *os.File
	stopped chan struct{} // closed by stop, which ends reportFailure
}

// StartScheduler starts the scheduler with its existing data.
func (c *Cluster) StartScheduler() error { return c.startScheduler(nil) }

// RecoverScheduler starts a new scheduler for a cluster whose old scheduler has lost its data.
func (c *Cluster) RecoverScheduler(lost server.Recovery) error { return c.startScheduler(&lost) }

// startScheduler starts the scheduler. lost is nil except during recovery.
func (c *Cluster) startScheduler(lost *server.Recovery) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), schedulerStartTimeout)
	defer cancel()
	file, err := os.OpenFile(c.LogFile("scheduler"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	log := loglimit.New(slog.NewTextHandler(file, nil))
	limit := listener.NewLimit(listener.MaxConnections(), log)
	lis, err := listen(ctx, c.SchedulerAddr())
	if err != nil {
		return errors.Join(err, file.Close())
	}
	lis = limit.Wrap(delay.Listener(lis, c.cfg.NetworkDelay))
	s := &runningScheduler{log: file, stopped: make(chan struct{})}
	s.Node, err = node.Start(ctx, node.Config{
		Listener:            lis,
		Recover:             lost,
		Logger:              log,
		DataDir:             filepath.Join(c.cfg.Dir, "scheduler"),
		AdvertiseClientURLs: []url.URL{{Scheme: "http", Host: c.SchedulerAddr()}},
		Balance:             c.cfg.Balance,
	})
	if err != nil {
		return errors.Join(err, lis.Close(), file.Close())
	}
	c.server = s
	go c.reportFailure(s)
	return nil
}

// reportFailure passes the scheduler's error to Err if the scheduler exits on its own.
func (c *Cluster) reportFailure(s *runningScheduler) {
	select {
	case err := <-s.Err():
		select {
		case c.failed <- fmt.Errorf("the scheduler has exited: %w", err):
		default: // an earlier failure is still unread
		}
	case <-s.stopped:
	}
}

// listen listens on addr. If the port is in use, it retries until ctx is done. A listener that was
// just closed may still hold the port, because a child process has copies of all sockets between
// fork and exec.
func listen(ctx context.Context, addr string) (net.Listener, error) {
	for {
		lis, err := net.Listen("tcp", addr)
		if !errors.Is(err, syscall.EADDRINUSE) || ctx.Err() != nil {
			return lis, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Operators returns the operators the scheduler started most recently, oldest first.
func (c *Cluster) Operators() []server.StartedOperator {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server == nil {
		return nil
	}
	return c.server.Operators()
}

// StopScheduler stops the scheduler. The stores keep running.
func (c *Cluster) StopScheduler() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server == nil {
		return nil
	}
	err := c.server.stop()
	c.server = nil
	return err
}

func (s *runningScheduler) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), schedulerStopTimeout)
	defer cancel()
	close(s.stopped)
	return errors.Join(s.Close(ctx), s.log.Close())
}
