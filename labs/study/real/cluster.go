// Clusters of processes, laid out like the simulator's.

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/labs/study"
)

const (
	// A measurement lasts at least minLength, and at least this many injected round trips and
	// syncs.
	minLength    = time.Second
	delaysInARun = 50

	idleTime       = 5 * time.Second // long enough for idle regions to hibernate
	measureTimeout = 5 * time.Minute // per call to measureClusters
)

// measureClusters starts a cluster for each variant, then measures them one at a time.
func measureClusters(ctx context.Context, server, dir string, variants []study.Variant) ([]study.Run, error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	clusters := make([]cluster, len(variants))
	defer func() {
		var stops sync.WaitGroup
		for i := range clusters {
			stops.Go(clusters[i].close)
		}
		stops.Wait()
	}()
	starts, starting := errgroup.WithContext(ctx)
	for i := range clusters {
		starts.Go(func() error {
			return clusters[i].start(starting, server, filepath.Join(dir, fmt.Sprint(i)), &variants[i])
		})
	}
	if err := starts.Wait(); err != nil {
		return nil, fmt.Errorf("start a cluster: %w", err)
	}

	var all []study.Run
	for i := range clusters {
		c := &clusters[i]
		length := max(minLength, c.Duration, delaysInARun*(c.RoundTrip+c.Sync))
		run, err := c.measure(ctx, length)
		if err != nil {
			return nil, err
		}
		all = append(all, run)
	}
	return all, nil
}

// cluster consists of three stores, a scheduler, and their clients.
type cluster struct {
	clients
	processes *play.Cluster
}

// storeFlags returns the tinykv serve flags for a variant.
func storeFlags(v *study.Variant) []string {
	flags := append(study.ServeFlags(&v.Workload),
		"--sync-delay="+v.Sync.String(),
		"--region-split-qps=0") // the workload sets the number of regions
	// Puts that share a log entry would hide what Raft's own batching saves.
	if v.Experiment != requestBatching.Name {
		flags = append(flags, "--without="+requestBatching.Name)
	}
	if slices.Contains(study.RealOnly, v.Experiment) && !v.On {
		flags = append(flags, "--without="+v.Experiment)
	}
	return flags
}

// start returns once the cluster is ready to be measured. The caller must call close, even after an
// error.
func (c *cluster) start(ctx context.Context, server, dir string, v *study.Variant) (err error) {
	c.Workload = &v.Workload
	c.processes, err = play.Start(ctx, play.Config{
		Dir:          dir,
		Stores:       3,
		Program:      launcher.Program{Command: []string{server}},
		TickInterval: 100 * time.Millisecond,
		NetworkDelay: v.RoundTrip,
		Flags:        storeFlags(v),
	})
	if err != nil {
		return err
	}
	c.client, err = client.New(client.Options{
		Scheduler:     []string{c.processes.SchedulerAddr()},
		FollowerReads: v.FollowerReads,
	})
	if err != nil {
		return err
	}
	if err := c.pauseBalancer(ctx); err != nil {
		return fmt.Errorf("pause the balancer: %w", err)
	}
	return c.prepare(ctx, c.processes.Stores())
}

// pauseBalancer keeps the scheduler from moving a leader during a measurement.
func (c *cluster) pauseBalancer(ctx context.Context) error {
	url := c.processes.URL(c.processes.SchedulerAddr()) + "/pd/api/v1/schedulers/all"
	body := fmt.Sprintf(`{"delay": %.0f}`, measureTimeout.Seconds())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	return nil
}

func (c *cluster) close() {
	if c.client != nil {
		c.client.Close()
	}
	if c.processes != nil {
		c.processes.Close()
	}
}

// prepare splits the regions, assigns their leaders to stores round-robin, and writes the keys that
// clients read. It returns once the stores have settled.
func (c *clients) prepare(ctx context.Context, stores []uint64) error {
	if err := c.split(ctx); err != nil {
		return err
	}
	var regions errgroup.Group
	for i := range c.Regions {
		regions.Go(func() error {
			// Both steps may fail while a new region is changing leaders, and both are safe to
			// retry.
			return launcher.Poll(ctx, func() error {
				if err := c.placeLeader(ctx, key(i, 0), stores[i%len(stores)]); err != nil {
					return fmt.Errorf("place a leader: %w", err)
				}
				return c.client.Raw().Put(ctx, key(i, 0), c.value())
			})
		})
	}
	if err := regions.Wait(); err != nil {
		return err
	}
	rest := settleTime
	if c.isIdle() && c.HibernateTicks > 0 {
		rest = idleTime
	}
	select {
	case <-time.After(rest):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// placeLeader makes store the leader of the region containing key.
func (c *clients) placeLeader(ctx context.Context, key []byte, store uint64) error {
	info, found, err := c.client.Scheduler().Region(ctx, key)
	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("the scheduler knows of no region for key %s", key)
	case info.Leader.StoreID == store:
		return nil
	}
	return admin.Regions{Scheduler: c.client.Scheduler()}.TransferLeader(ctx, info.Region.ID, store)
}

// split divides the first region into the workload's regions.
func (c *clients) split(ctx context.Context) error {
	var boundaries [][]byte
	for i := 1; i < c.Regions; i++ {
		boundaries = append(boundaries, memcomparable.Encode(fmt.Appendf(nil, "%02d", i)))
	}
	// Retry until the scheduler reports that all splits are done.
	isSplit := len(boundaries) == 0
	for !isSplit {
		_, percent, err := c.client.Scheduler().SplitRegions(ctx, boundaries)
		if err != nil {
			return fmt.Errorf("split the regions: %w", err)
		}
		isSplit = percent >= 100
	}
	return nil
}
