// Replay: the loop with no network and no clock, used to recover from the loss of a majority.

package raftstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
)

// replay does what a store does on its own after a restart: it installs the snapshots it has
// accepted and applies the entries it knows are committed. It returns when there is nothing left to
// do and the data is durable.
func replay(disks Options) (err error) {
	o := Options{
		ClusterID: disks.ClusterID,
		StoreID:   disks.StoreID,
		Log:       disks.Log,
		Data:      disks.Data,
		Snapshots: disks.Snapshots,
		Clock:     func() time.Duration { return 0 },
		Failed:    func(cause error) { err = cause },
	}.withDefaults()
	c, err := store.Open(store.Config{
		ClusterID: o.ClusterID,
		StoreID:   o.StoreID,
		Log:       o.Log,
		Data:      o.Data,
		Raft:      o.Raft,
		Rand:      rand.New(rand.NewPCG(o.Seed, 0)),
	})
	if err != nil {
		return err
	}
	l := newLoop(newRaftStore(o), c)
	l.transport = noNetwork{}
	defer l.background.stop()

	// Run turns until the store is idle. If the store fails, o.Failed sets err.
	for !l.ended {
		l.pending = l.queue.take(nil)
		hadEvents := len(l.pending) > 0
		l.handleEvents()
		hadEffects := l.turn()
		l.background.jobs.Wait() // their results become the next round's events
		if !hadEvents && !hadEffects {
			break
		}
	}
	if err != nil {
		return err
	}
	return l.syncData()
}

// noNetwork is a Transport that drops everything.
type noNetwork struct{}

func (noNetwork) Send([]replica.Message) {}

func (noNetwork) SendSnapshot(context.Context, uint64, transport.Source) error {
	return errors.New("no network")
}
