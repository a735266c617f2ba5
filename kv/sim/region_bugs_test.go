// The injected bugs that involve membership, splits and merges. Each bug is a faultyStore whose
// hooks modify the events or effects of a correct store; see bugs_test.go. The options swarmed,
// splits and merges are defined after the table.

package sim

import (
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

var regionBugs = []injectedBug{
	{
		name:       "a removed peer counts towards the quorum",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"durable-quorum"},
		// The leader also sends its appends to the removed peer. It then counts the removed peer's
		// acknowledgements as if the region's first member had sent them.
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(s store.Send) store.Effect {
					for _, m := range s.Messages {
						if removed, ok := f.lastRemoved(m.RegionID); ok && m.Raft.Type == raft.MsgApp {
							m.To = removed
							m.Raft.To = removed.ID
							s.Messages = append(s.Messages, m)
						}
					}
					return s
				})
			},
			event: func(f *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				if !ok || m.Raft.Type != raft.MsgAppResp || m.Raft.Reject {
					return eventList{e}
				}
				if removed, ok := f.lastRemoved(m.RegionID); ok && m.From == removed {
					m.From = f.p.c.model.Region(m.RegionID).Last().Peers[0]
					m.Raft.From = m.From.ID
				}
				return eventList{m}
			},
		},
	},
	{
		name:       "a follower is destroyed instead of applying a split",
		opts:       splits,
		invariants: []string{"copies"},
		// The follower mistakes its leader's higher Version for proof that it has been removed.
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				if !ok || m.Kind != replica.KindRaft {
					return eventList{e}
				}
				own := f.p.replica(m.RegionID).view.Region
				if len(own.Peers) == 0 || m.Epoch.Version <= own.Epoch.Version {
					return eventList{e}
				}
				own.Epoch.ConfVer++
				own.Peers = nil
				return eventList{store.CurrentRegion{Region: own}}
			},
		},
	},
	{
		name:       "a destroyed peer returns",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"data-removed"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					if v := p.Views[0]; v.Removed && v.Term == 0 { // the destroyed peer's last view
						v.Removed = false
						f.extra = effectList{store.Publish{Views: []replica.View{v}}}
					}
					return p
				})
			},
		},
	},
	{
		name:       "a peer sends messages after its log was removed",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"removed-peer"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				for _, r := range f.p.replicas {
					if id := r.lastRemoved(); id != 0 {
						m := replica.Message{
							RegionID: r.id,
							From:     region.Peer{ID: id, StoreID: f.p.id},
							Raft:     raft.Message{Type: raft.MsgPreVote},
						}
						return append(effects, store.Send{Messages: []replica.Message{m}})
					}
				}
				return effects
			},
		},
	},
	{
		name:       "a sync of the data is reported at its start",
		opts:       swarmed,
		invariants: []string{"install-alone"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(s store.SyncData) store.Effect {
					f.p.Inbox = append(f.p.Inbox, store.DataSynced(s))
					return s
				})
			},
		},
	},
	{
		name: "readers don't notice that keys are deleted",
		// The bug shows only if a peer is removed while it still believes that it leads. So the
		// peers move constantly, and elections are quick enough to fit into a leader's pause.
		opts: Options{
			Bias:        BiasAll,
			ExtraStores: 2,
			Regions:     3,
			Clients:     1,
			Ticks:       2000,
			Raft:        raft.Config{ReadMode: raft.ReadLease, ElectionTicks: 4},
		},
		invariants: []string{"view-withdrawn"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					for i := range p.Views {
						// Readers detect a deletion from a change in this counter or from a revoked
						// lease, so the store makes a revoked lease look like an expired one.
						p.Views[i].Installs = 0
						if p.Views[i].Leads() {
							p.Views[i].LeaseUntil = max(p.Views[i].LeaseUntil, time.Nanosecond)
						}
					}
					return p
				})
			},
		},
	},
	{
		name: "the log of a destroyed peer remains",
		opts: Options{
			Bias:        BiasRegions,
			ExtraStores: 2,
			Ticks:       100,
			Limits:      replica.Limits{CompactEntries: 1 << 20},
		},
		invariants: []string{"converge"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				// The limit above disables compaction, so only the removal of a destroyed peer's
				// log waits for a data sync.
				return without[store.SyncData](effects)
			},
		},
	},
	{
		name:       "the published epoch decreases",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"epoch"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					if f.every(30) && p.Views[0].Region.Epoch.ConfVer > 2 {
						p.Views[0].Region.Epoch.ConfVer--
					}
					return p
				})
			},
		},
	},
	{
		name:       "the id of a peer is used again",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"valid-entry"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				change, ok := e.(store.ChangePeer)
				if !ok || change.RegionID != 1 || change.Peer.ID < firstNewID {
					return eventList{e}
				}
				change.Peer.ID = initialPeer(2, 1) // a new peer in region 1 gets an id from region 2
				return eventList{change}
			},
		},
	},
	{
		name:       "data of a destroyed peer remains",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"data-removed"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					// A batch that deletes a record destroys a peer. Drop its range deletes.
					rest := new(engine.Batch)
					destroys := false
					for op := range d.Batch.Ops() {
						if op.CF == engine.Meta && op.Kind == engine.OpDelete {
							destroys = true
						}
						if op.Kind != engine.OpDeleteRange {
							rest.Take(op)
						}
					}
					if destroys {
						d.Batch = rest
					}
					return d
				})
			},
		},
	},
	{
		name:       "a voter is replaced without a joint configuration",
		opts:       Options{Bias: BiasAll, ExtraStores: 1},
		invariants: []string{"joint"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				var data *engine.Batch
				for _, e := range effects {
					if write, ok := e.(store.WriteData); ok {
						data = write.Batch
					}
				}
				return replace(effects, func(p store.Publish) store.Effect {
					if v := p.Views[0]; v.Joint != nil && data != nil {
						conf := raft.ConfState{Voters: v.Joint.Voters, Learners: v.Joint.LearnersNext}
						replica.PutRecord(data, &replica.Record{Peer: v.Peer, Region: v.Region, ConfState: conf})
					}
					return p
				})
			},
		},
	},
	{
		name:       "a checksum includes later entries",
		opts:       Options{Bias: BiasAll},
		invariants: []string{"checksum"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return moveBehind[store.Checksum, store.WriteData](effects)
			},
		},
	},
	{
		name:       "followers serve reads without a read index",
		opts:       Options{NoFaults: true, FollowerReaders: 2},
		invariants: []string{"fresh"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				if r, ok := e.(store.Read); ok && r.AnyReplica {
					f.extra = append(f.extra, store.Answer{Answers: answerList{{ID: r.ID, Read: true}}})
					return nil
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "data without a peer",
		opts:       Options{NoFaults: true, ExtraStores: 1},
		invariants: []string{"range"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				const extraStore = 4
				if f.p.id == extraStore && f.every(10) {
					f.p.put(engine.Raw, "key01", value(1))
				}
				return effects
			},
		},
	},
	{
		name:       "regions overlap after a split",
		opts:       splits,
		invariants: []string{"coverage"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return changeCreated(effects, func(b *engine.Batch, created replica.Record) {
					created.Region.Range.Start = nil
					replica.PutRecord(b, &created)
				})
			},
		},
	},
	{
		name:       "a split leaves a gap",
		opts:       splits,
		invariants: []string{"coverage"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return changeCreated(effects, func(b *engine.Batch, created replica.Record) {
					created.Region.Range.Start = append(slices.Clone(created.Region.Range.Start), 0)
					replica.PutRecord(b, &created)
				})
			},
		},
	},
	{
		name:       "a write is applied on the wrong side of a split",
		opts:       splits,
		invariants: []string{"replicas-equal"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return changeCreated(effects, func(b *engine.Batch, created replica.Record) {
					b.Put(engine.Raw, created.Region.Range.Start, value(1))
				})
			},
		},
	},
	{
		name:       "a merge deletes the data of the source",
		opts:       merges,
		invariants: []string{"replicas-equal"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return changeMerges(f, effects, func(b *engine.Batch, source, _ *replicaState) {
					deleteAll(b, source.dataRange)
				})
			},
		},
	},
	{
		name:       "a merge leaves the keys of the source without a region",
		opts:       merges,
		invariants: []string{"coverage"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return changeMerges(f, effects, func(b *engine.Batch, _, target *replicaState) {
					replica.PutRecord(b, &replica.Record{
						Peer:      target.view.Peer,
						Region:    target.record.Region,
						ConfState: target.record.ConfState,
					})
				})
			},
		},
	},
	{
		name:       "a lease outlives a split",
		opts:       Options{MaxRegions: 12, Bias: BiasRegions, Raft: raft.Config{ReadMode: raft.ReadLease}},
		invariants: []string{"fresh"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					p.Views = slices.DeleteFunc(slices.Clone(p.Views), func(v replica.View) bool {
						last := &f.p.replica(v.Region.ID).view
						// Drop the view in which a leader gives up its lease.
						endsLease := v.LeaseUntil == 0 && last.LeaseUntil > 0
						return v.Leads() && endsLease && last.Region.Epoch == v.Region.Epoch
					})
					return p
				})
			},
		},
	},
	{
		name:       "a lease outlives a merge",
		opts:       merges,
		invariants: []string{"fresh"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				if merge, ok := e.(store.MergeRegion); ok {
					f.merged = merge.RegionID
				}
				return eventList{e}
			},
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					p.Views = slices.DeleteFunc(slices.Clone(p.Views), func(v replica.View) bool {
						return v.Region.ID == f.merged
					})
					return p
				})
			},
		},
	},
	{
		name:       "a region forgets that it is being merged",
		opts:       merges,
		invariants: []string{"replicas-equal"},
		store: faultyStore{
			done: func(f *faultyStore) {
				for _, r := range f.p.replicas {
					if r.exists && r.record.Merging != nil {
						b := new(engine.Batch)
						replica.PutRecord(b, &replica.Record{
							Peer:      r.view.Peer,
							Region:    r.record.Region,
							ConfState: r.record.ConfState,
						})
						_ = f.p.Data.Write(b, engine.Buffered)
					}
				}
			},
		},
	},
}

// lastRemoved returns the peer removed by the region's last change, if it is on another store.
func (f *faultyStore) lastRemoved(regionID uint64) (region.Peer, bool) {
	history := f.p.c.model.Region(regionID)
	if history == nil || history.Last().BeforeChange == nil {
		return region.Peer{}, false
	}
	state := history.Last()
	for _, peer := range state.BeforeChange.Peers {
		if !slices.Contains(state.Peers, peer) {
			return peer, peer.StoreID != f.p.id
		}
	}
	return region.Peer{}, false
}

// Options for the table. splits causes many splits, and merges causes many merges. swarmed causes
// both and compacts a log only after 1000 entries.
var (
	swarmed = Options{
		Bias:        BiasOneStore,
		ExtraStores: 1,
		Regions:     3,
		MaxRegions:  7,
		Clients:     1,
		Limits:      replica.Limits{CompactEntries: 1000},
	}
	splits = Options{MaxRegions: 12, Bias: BiasRegions}
	merges = Options{Regions: 8, MaxRegions: 9, Bias: BiasRegions, Raft: raft.Config{ReadMode: raft.ReadLease}}
)

// changeCreated calls change for each region created by a split. change may add operations to the
// split's batch.
func changeCreated(effects effectList, change func(b *engine.Batch, created replica.Record)) effectList {
	var data *engine.Batch // the latest batch; a split is written before it is published
	for _, e := range effects {
		switch e := e.(type) {
		case store.WriteData:
			data = e.Batch
		case store.Publish:
			for _, v := range e.Views {
				justCreated := v.Region.ID > firstNewID && v.Applied == replica.InitialPosition
				if justCreated && data != nil {
					rec := replica.Record{Peer: v.Peer, Region: v.Region}
					for _, p := range v.Region.Peers {
						rec.ConfState.Voters = append(rec.ConfState.Voters, p.ID)
					}
					change(data, rec)
				}
			}
		}
	}
	return effects
}

// changeMerges calls change for each merge. change may add operations to the merge's batch.
func changeMerges(
	f *faultyStore, effects effectList, change func(b *engine.Batch, source, target *replicaState),
) effectList {
	// A merge appears as a removed view of its source. Its batch is the last write before that
	// view.
	var data *engine.Batch
	for _, e := range effects {
		switch e := e.(type) {
		case store.WriteData:
			data = e.Batch
		case store.Publish:
			for _, v := range e.Views {
				source := f.p.replica(v.Region.ID)
				merging := source.history().Last().Merging
				removedByMerge := v.Removed && merging != nil
				if removedByMerge && data != nil {
					change(data, source, f.p.replica(merging.Target))
				}
			}
		}
	}
	return effects
}

func deleteAll(b *engine.Batch, keys region.Range) {
	for _, cf := range engine.ClientCFs {
		b.DeleteRange(cf, keys.Start, keys.End)
	}
}
