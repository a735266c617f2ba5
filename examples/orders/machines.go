// The processes of the comparison, and the faults on them. Only this file uses more than the public
// client: it borrows the cluster of "kv play".

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"tinykv/examples/internal/front"
	"tinykv/kv/client"
	"tinykv/kv/sys/launcher"
	"tinykv/kv/tools/play"
)

// machineCount is how many units, and how many stores, a design begins with.
const machineCount = 3

// machines starts databases.
type machines struct {
	program, dir string // kv, and where its data goes
	started      []database
}

// database is a standalone store or a cluster.
type database struct {
	*play.Cluster // nil: it was given, and its processes are not ours
	client        *client.Client
}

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

// disturb makes a store hang or kills it, if the phase says so.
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

// unitsDesign returns the design on five databases: three units, one to grow by, and the cold
// storage. disturb is for unit 1.
func unitsDesign(dbs []Database, timeout time.Duration, disturb faults) design {
	routes := &Routes{}
	for _, db := range dbs[:machineCount] {
		routes.Add(Route{DB: lossyDatabase{db}, Weight: 1})
	}
	units := NewUnits(routes, timeout/createAttempts)
	return design{units, func(ctx context.Context, p phase) (func() error, error) {
		switch p {
		case growth:
			routes.Add(Route{DB: dbs[machineCount], Weight: 1})
		case coldMove:
			moved := make(chan error, 1)
			go func() { moved <- units.MoveToCold(ctx, 1, dbs[machineCount+1]) }()
			return func() error { return <-moved }, nil
		}
		return disturb(ctx, p)
	}}
}

// startUnits starts a standalone store for each unit.
func (m *machines) startUnits(ctx context.Context, timeout time.Duration) (design, error) {
	var dbs []Database
	var first database
	for i := range machineCount + 2 {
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

// clusterDesign returns the design on a cluster. Faults hit the worst machine: the leader.
func clusterDesign(db database) design {
	service := Cluster{lossyDatabase{db.client}, fmt.Sprintf("orders/run/%d/", time.Now().UnixMilli())}
	return design{service, func(ctx context.Context, p phase) (func() error, error) {
		switch {
		case db.Cluster == nil: // the user makes the faults
		case p == growth:
			_, err := db.AddStore(ctx)
			return noEnd, err
		case p == hang || p == crash:
			region, found, err := db.client.Scheduler().Region(ctx, nil)
			if !found {
				return nil, errors.Join(errors.New("the scheduler doesn't name a leader"), err)
			}
			return db.disturb(ctx, p, region.Leader.StoreID)
		}
		return noEnd, nil
	}}
}
