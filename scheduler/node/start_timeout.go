// The deadline for starting etcd. The checksum covers only the pairs in etcd's database. If a bit
// flips elsewhere, bbolt may loop, or etcd may wait forever for an entry that it believes it has
// already applied.

package node

import (
	"fmt"
	"time"
)

// startTimeout limits each step of the start that doesn't wait for a majority. Such a step usually
// takes less than a second, but a joining member may also wait about ten seconds for each frozen
// peer. Tests shorten the timeout.
var startTimeout = time.Minute

// inTime runs such a step. Nothing can interrupt it, so after a timeout it keeps running until the
// process exits.
func inTime(cfg *Config, step func() error) error {
	done := make(chan error, 1)
	go func() { done <- step() }()
	select {
	case err := <-done:
		return err
	case <-time.After(startTimeout):
		return fmt.Errorf("etcd has not started after %v: if the machine is overloaded, try again; otherwise the "+
			"database in %s is corrupt: %s", startTimeout, cfg.DataDir, cfg.advice())
	}
}
