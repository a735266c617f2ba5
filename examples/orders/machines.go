// The processes used in the comparison, and the faults injected into them. This is the only file
// that uses more than the public client: it starts and stops stores with package play, as the
// "tinykv play" command does.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"tinykv/examples/internal/front"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/play"
)

// machineCount is the initial number of machines in each design: isolated databases in the "units"
// design, and stores in the "cluster" design.
const machineCount = 3

// machines starts databases.
type machines struct {
	program, dir string // the path to the tinykv server, and its data directory
	started      []database
}

// database is a standalone store or a cluster.
type database struct {
	*play.Cluster // nil for the user's own cluster (-scheduler), whose processes we don't control
	client        *client.Client
}

// start starts a cluster with the given number of stores, or a standalone store if stores is 1.
func (m *machines) start(ctx context.Context, stores int) (db database, err error) {
	dir, err := os.MkdirTemp(m.dir, "")
	if err != nil {
		return db, err
	}
	db.Cluster, err = play.Start(ctx, play.Config{
		Dir:        dir,
		Stores:     stores,
		Standalone: stores == 1,
		Program:    launcher.Program{Command: []string{m.program}},
	})
	if err != nil {
		return db, fmt.Errorf("start %s: %w", m.program, err)
	}
	if db.client, err = front.Connect(ctx, db.SchedulerAddr()); err != nil {
		db.Close()
		return db, err
	}
	m.started = append(m.started, db)
	return db, nil
}

func (m *machines) close() {
	for _, db := range m.started {
		db.client.Close()
		db.Close()
	}
}

// disturb pauses or kills a store if the phase calls for it. The returned function brings the store
// back.
func (db database) disturb(ctx context.Context, p phase, store uint64) (end func() error, _ error) {
	switch p {
	case hang:
		resume := func() error { return db.Resume(store) }
		return resume, db.Pause(store)
	case crash:
		restart := func() error { return db.Restart(ctx, store) }
		return restart, db.Kill(store)
	}
	return noEnd, nil
}

// unitsDesign returns the "units" design, built on five databases. The first three in dbs are the
// initial units, the fourth is added in the growth phase, and the fifth is the cold storage for
// unit 1. The disturb function makes unit 1 hang or crash.
func unitsDesign(dbs []Database, timeout time.Duration, disturb faults) design {
	routes := &Routes{}
	for _, db := range dbs[:machineCount] {
		routes.Add(Route{DB: lossyDatabase{db}, Weight: 1})
	}
	// Creating an order may try several units, and all attempts must fit within the caller's
	// timeout.
	units := NewUnits(routes, timeout/createAttempts)
	const spare, cold = machineCount, machineCount + 1 // indexes into dbs
	return design{units, func(ctx context.Context, p phase) (func() error, error) {
		switch p {
		case growth:
			routes.Add(Route{DB: dbs[spare], Weight: 1})
		case coldMove:
			moved := make(chan error, 1)
			go func() { moved <- units.MoveToCold(ctx, 1, dbs[cold]) }()
			return func() error { return <-moved }, nil
		}
		return disturb(ctx, p)
	}}
}

// startUnits starts a standalone store for each unit.
func (m *machines) startUnits(ctx context.Context, timeout time.Duration) (design, error) {
	var dbs []Database
	var first database
	for i := range machineCount + 2 { // plus the unit added later and the cold storage
		db, err := m.start(ctx, 1)
		if err != nil {
			return design{}, err
		}
		dbs = append(dbs, db.client)
		if i == 0 {
			first = db
		}
	}
	return unitsDesign(dbs, timeout, func(ctx context.Context, p phase) (func() error, error) {
		return first.disturb(ctx, p, first.Stores()[0])
	}), nil
}

// clusterDesign returns the "cluster" design. A hang or crash hits the store whose loss hurts most:
// the leader of the first region.
func clusterDesign(db database) design {
	// The user's own cluster may hold records from earlier runs, so each run has its own prefix.
	prefix := fmt.Sprintf("orders/run/%d/", time.Now().UnixMilli())
	service := Cluster{DB: lossyDatabase{db.client}, Prefix: prefix}
	return design{service, func(ctx context.Context, p phase) (func() error, error) {
		switch {
		case db.Cluster == nil: // the user injects the faults
		case p == growth:
			_, err := db.AddStore(ctx)
			return noEnd, err
		case p == hang || p == crash:
			region, found, err := db.client.Scheduler().Region(ctx, nil) // the empty key is in the first region
			if !found {
				return nil, errors.Join(errors.New("the scheduler reports no leader"), err)
			}
			return db.disturb(ctx, p, region.Leader.StoreID)
		}
		return noEnd, nil
	}}
}
