// When a scheduler checks etcd's data for corruption, and what it then tells the operator.

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"time"

	"tinykv/scheduler/node/etcdcheck"
)

// finishTimeout is how long a stopping scheduler waits for its last checksum.
const finishTimeout = 2 * time.Second

// checkFiles checks etcd's files before etcd starts, and reports whether etcd can resume.
func checkFiles(cfg *Config) (hasData bool, err error) {
	hasData, err = etcdcheck.PrepareLog(cfg.DataDir, newEtcdLog(cfg).zap())
	if err == nil {
		err = inTime(cfg, func() error { return etcdcheck.VerifyDatabase(cfg.DataDir, cfg.Recover != nil) })
	}
	switch {
	case errors.Is(err, etcdcheck.ErrLogLost):
		return false, fmt.Errorf("the log in %s is corrupt or missing (%w): if it is on another disk, mount that "+
			"disk; otherwise, %s", cfg.DataDir, err, cfg.advice())
	case errors.As(err, new(*etcdcheck.CorruptError)):
		return false, fmt.Errorf("%w: %s", err, cfg.advice())
	case errors.As(err, new(*fs.PathError)):
		return false, unreadable(cfg.DataDir, err)
	}
	return hasData, err
}

// guardDatabase maintains the checksum of etcd's database, and makes m compare the database with
// that checksum and with the rest of the group. If the database is corrupt, the node fails.
func (n *Node) guardDatabase(cfg *Config, m *member) {
	failIfCorrupt := func(err error) error {
		if errors.As(err, new(*etcdcheck.CorruptError)) {
			err = fmt.Errorf("%w: %s", err, cfg.advice())
			n.fail(err)
		} else if errors.Is(err, etcdcheck.ErrDiffers) {
			n.fail(err) // as etcd's leader, this member could send a corrupt snapshot to the third one
		}
		return err
	}
	n.sums = etcdcheck.StartChecksummer(n.etcd.Server, n.client, cfg.Logger)
	m.protect = n.sums.Await
	m.verify = func(ctx context.Context) error { return failIfCorrupt(n.sums.Verify(ctx)) }
	if !cfg.alone() {
		m.confirm = func(ctx context.Context, revision int64) error {
			return failIfCorrupt(n.etcd.compareHistory(ctx, cfg, revision))
		}
	}
}

// compareHistory compares this member's history up to a revision with that of the other voters.
func (e *etcd) compareHistory(ctx context.Context, cfg *Config, revision int64) error {
	var others []*url.URL
	for _, addr := range otherVoters(e.Server) {
		others = append(others, cfg.peerURL(addr))
	}
	return etcdcheck.CompareHistory(ctx, e.Server, &http.Client{Transport: cfg.TLS.Transport()}, others, revision)
}

// finishChecksum waits until the checksum covers every write so far, including those of etcd's own
// clients, which don't wait for it.
func (n *Node) finishChecksum() {
	ctx, cancel := context.WithTimeout(context.Background(), finishTimeout)
	defer cancel()
	_ = n.sums.Await(ctx, n.etcd.Server.KV().Rev()) // an older checksum is still true
}
