// The injected bugs, at least one per invariant. TestInjectedBugsAreDetected checks that the
// simulator finds each of them.
//
// A bug is a faultyStore (faulty_test.go), which wraps a correct store. Its fields are hooks:
// faultyStore.event replaces an event before the store receives it, and faultyStore.turn modifies
// the effects the store returns. f.every(n) is true on every n-th turn; the choice of n is
// arbitrary. Most bugs that need a region or a key use region 1 and "key01", which every run starts
// with.

package sim

import (
	"errors"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/kv/txn"
	"tinykv/raft"
)

// injectedBug describes a store bug and the invariants that may detect it.
type injectedBug struct {
	name       string
	opts       Options
	store      faultyStore
	invariants []string
}

// Shorthands for the tables below.
type (
	effectList = []store.Effect
	eventList  = []store.Event
	answerList = []replica.Answer
)

var injectedBugs = slices.Concat(storeBugs, regionBugs)

// storeBugs are the bugs that don't need a region change. The rest are in region_bugs_test.go.
var storeBugs = []injectedBug{
	{
		name:       "promises are sent before the log is written",
		invariants: []string{"persist-before-send"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return moveBehind[store.WriteLog, store.Send](effects)
			},
		},
	},
	{
		name:       "the log is not synced",
		invariants: []string{"persist-before-send"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(l store.WriteLog) store.Effect {
					return store.WriteLog{Batch: l.Batch, Durability: engine.Buffered}
				})
			},
		},
	},
	{
		name:       "answers precede the data",
		invariants: []string{"acknowledged-applied"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return moveBehind[store.WriteData, store.Answer](effects)
			},
		},
	},
	{
		name:       "answers are lost",
		opts:       Options{NoFaults: true},
		invariants: []string{"one-answer", "converge"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(50) {
					return replaceAnswers(effects, func(answerList) answerList { return nil })
				}
				return effects
			},
		},
	},
	{
		name:       "requests are answered twice",
		opts:       Options{NoFaults: true},
		invariants: []string{"one-answer"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replaceAnswers(effects, func(as answerList) answerList { return append(as, as[0]) })
			},
		},
	},
	{
		name:       "undocumented error",
		invariants: []string{"answers"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replaceAnswers(effects, func(as answerList) answerList {
					if as[0].Err != nil {
						as[0].Err = errors.New("undocumented")
					}
					return as
				})
			},
		},
	},
	{
		name:       "an applied write is refused",
		invariants: []string{"refused-applied"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replaceAnswers(effects, func(as answerList) answerList {
					acknowledgesWrite := as[0].Err == nil && !as[0].Read
					if acknowledgesWrite && f.every(7) {
						as[0].Err = store.ErrCancelled
					}
					return as
				})
			},
		},
	},
	{
		name:       "writes are proposed twice",
		opts:       Options{NoFaults: true},
		invariants: []string{"applied-once"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				if write, ok := e.(store.Write); ok && write.ID%20 == 0 {
					again := write
					again.ID += ownRequest
					return eventList{write, again}
				}
				return eventList{e}
			},
			turn: hideOwnAnswers,
		},
	},
	{
		name:       "data is not written",
		opts:       Options{NoFaults: true},
		invariants: []string{"acknowledged-applied", "published-applied"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(31) {
					return without[store.WriteData](effects)
				}
				return effects
			},
		},
	},
	{
		name:       "data contains an extra pair",
		opts:       Options{NoFaults: true},
		invariants: []string{"replicas-equal"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					if f.every(31) {
						d.Batch.Put(engine.Raw, []byte("key01"), value(1))
					}
					return d
				})
			},
		},
	},
	{
		name:       "batches are applied partly",
		invariants: []string{"replicas-equal", "atomic-batch"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					part := new(engine.Batch)
					for op := range d.Batch.Ops() {
						if op.CF != engine.RawWrite {
							part.Take(op)
						}
					}
					return store.WriteData{Batch: part}
				})
			},
		},
	},
	{
		name:       "reads without a quorum",
		opts:       Options{Bias: BiasLeaderFaults, Ticks: 800},
		invariants: []string{"fresh", "linearizable"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				r, ok := e.(store.Read)
				atLeader := ok && f.p.replica(r.RegionID).view.Leads()
				if atLeader && f.p.waiting[r.ID].call.kind == callGet {
					// Answer the read immediately. The correct store never sees it.
					f.extra = append(f.extra, store.Answer{Answers: answerList{{ID: r.ID, Read: true}}})
					return nil
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "writes are not bound to the term of their read",
		opts:       Options{NoFaults: true, Regions: 1, Keys: 1},
		invariants: []string{"swap-atomic", "linearizable"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				if write, ok := e.(store.Write); ok {
					write.Term = 0
					e = write
				}
				if f.turns%100 != 50 {
					return eventList{e}
				}
				// The bug needs a leader change, so once every 100 turns, transfer leadership to
				// the next of the three stores.
				return eventList{
					e,
					store.TransferLeader{ID: ownRequest, RequestContext: store.RequestContext{RegionID: 1},
						To: initialPeer(1, 1+f.p.id%3)},
				}
			},
			turn: hideOwnAnswers,
		},
	},
	{
		name:       "leases are too long",
		opts:       Options{Bias: BiasLeaderFaults, Raft: raft.Config{ReadMode: raft.ReadLease}},
		invariants: []string{"fresh", "linearizable", "one-lease"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					for i := range p.Views {
						if p.Views[i].LeaseUntil > 0 {
							p.Views[i].LeaseUntil += 40 * tick
						}
					}
					return p
				})
			},
		},
	},
	{
		name:       "the log is compacted too early",
		invariants: []string{"log-kept", "panic"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(l store.WriteLog) store.Effect {
					if applied := f.p.replica(1).view.Applied; f.every(11) && applied.Index > 0 {
						l.Batch.Compact(1, applied)
					}
					return l
				})
			},
		},
	},
	{
		name:       "syncs after a failure",
		opts:       Options{Bias: BiasDiskFailures},
		invariants: []string{"fail-stop"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.failed {
					return append(effectList{store.SyncData{}}, effects...)
				}
				return effects
			},
		},
	},
	{
		name:       "acknowledgements after a failure",
		opts:       Options{Bias: BiasDiskFailures},
		invariants: []string{"fail-stop", "acknowledged-applied"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replaceAnswers(effects, func(as answerList) answerList {
					if f.failed {
						as[0].Err = nil
					}
					return as
				})
			},
		},
	},
	{
		name:       "message to an unknown store",
		opts:       Options{NoFaults: true},
		invariants: []string{"address"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(s store.Send) store.Effect {
					s.Messages[0].To.StoreID = 9
					return s
				})
			},
		},
	},
	{
		name:       "the clock stands still",
		opts:       Options{NoFaults: true},
		invariants: []string{"ticks"},
		store:      faultyStore{clock: func(time.Duration) time.Duration { return 0 }},
	},
	{
		name:       "no store votes",
		opts:       Options{NoFaults: true, Ticks: 50},
		invariants: []string{"liveness"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				if m, ok := e.(store.Receive); ok && m.Raft.Type == raft.MsgVote {
					return nil
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "engine snapshots stay open",
		opts:       Options{NoFaults: true},
		invariants: []string{"snapshots-closed"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(50) {
					_, _ = f.p.Data.Snapshot() // never closed
				}
				return effects
			},
		},
	},
	{
		name:       "views are ahead of the data",
		opts:       Options{NoFaults: true},
		invariants: []string{"published-applied"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					p.Views[0].Applied.Index++
					return p
				})
			},
		},
	},
	{
		name:       "the applied position decreases",
		opts:       Options{NoFaults: true},
		invariants: []string{"apply-order"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					if at := f.p.replica(1).applied; f.every(31) && at > 20 {
						// Logs start in term 5, so the first election is for term 6.
						replica.PutApplied(d.Batch, 1, raftlog.Position{Index: at - 5, Term: 6})
					}
					return d
				})
			},
		},
	},
	{
		name:       "a follower replaces an entry",
		opts:       Options{NoFaults: true},
		invariants: []string{"state-machine-safety"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				if !ok || m.RegionID != 1 || f.turns < 50 {
					return eventList{e}
				}
				if len(m.Raft.Entries) == 0 || len(m.Raft.Entries[0].Data) == 0 {
					return eventList{e}
				}

				// Replace the first entry's command with a write that no leader proposed.
				other := new(engine.Batch)
				other.Put(engine.Raw, []byte("key01"), value(1))
				entry := m.Raft.Entries[0]
				entry.Data, _ = command.Encode(command.Write{Epoch: f.p.replica(1).view.Region.Epoch, Batch: other})
				m.Raft.Entries = append([]raft.Entry{entry}, m.Raft.Entries[1:]...)
				return eventList{m}
			},
		},
	},
	{
		name:       "followers claim to lead",
		opts:       Options{NoFaults: true},
		invariants: []string{"election-safety"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					if f.turns > 50 && p.Views[0].Leader.ID != raft.None {
						p.Views[0].Leader = p.Views[0].Peer
					}
					return p
				})
			},
		},
	},
	{
		name:       "rejected votes count",
		opts:       Options{Bias: BiasLeaderFaults, Ticks: 800},
		invariants: []string{"election-quorum", "election-safety"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				if m, ok := e.(store.Receive); ok && m.Raft.Type == raft.MsgVoteResp {
					m.Raft.Reject = false
					return eventList{m}
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "one vote counts for two",
		opts:       Options{Stores: 5, Regions: 8, Raft: raft.Config{DisablePreVote: true}},
		invariants: []string{"election-quorum"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				if !ok || m.Raft.Type != raft.MsgVoteResp || m.Raft.Reject {
					return eventList{e}
				}
				return eventList{m, fromNextStore(m)}
			},
		},
	},
	{
		name:       "one acknowledgement counts for two",
		opts:       Options{Stores: 5},
		invariants: []string{"durable-quorum"},
		store: faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				// From a heartbeat, a follower would notice that the leader overestimates its log.
				// That would break another invariant first.
				if ok && m.Raft.Type == raft.MsgHeartbeat {
					m.Raft.Commit = 0
					m.Raft.LogTerm = 0 // the heartbeat names no entry
					return eventList{m}
				}
				if !ok || m.Raft.Type != raft.MsgAppResp || m.Raft.Reject {
					return eventList{e}
				}
				return eventList{m, fromNextStore(m)}
			},
		},
	},
	{
		name:       "the log forgets a term",
		invariants: []string{"durable"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				hard := f.p.replica(1).durable.hard
				// Logs start in term 5, so the first election is for term 6.
				if _, ok := e.(store.Stop); ok && hard.Term > 6 {
					hard.Term = hard.Term - 1
					hard.Vote = raft.None
					var b raftlog.Batch
					b.SetHard(1, hard)
					_ = f.p.Log.Write(&b, engine.Synced)
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "the published term decreases",
		opts:       Options{NoFaults: true},
		invariants: []string{"monotone"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(p store.Publish) store.Effect {
					if f.every(30) {
						p.Views[0].Term--
					}
					return p
				})
			},
		},
	},
	{
		name:       "a peer deletes its neighbour's data",
		opts:       Options{NoFaults: true},
		invariants: []string{"replicas-equal"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					if f.every(31) {
						d.Batch.DeleteRange(engine.Raw, nil, nil) // unbounded: deletes the keys of all regions
					}
					return d
				})
			},
		},
	},
	{
		name:       "a removed peer comes back",
		opts:       Options{Bias: BiasRegions, ExtraStores: 2},
		invariants: []string{"data-removed"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if r := f.p.replica(1); r.tombstone != 0 && !r.exists {
					view := replica.View{Region: r.record.Region, Peer: region.Peer{ID: r.tombstone, StoreID: f.p.id}}
					return append(effects, store.Publish{Views: []replica.View{view}})
				}
				return effects
			},
		},
	},
	{
		name:       "installations omit their records",
		opts:       Options{Bias: BiasSnapshots},
		invariants: []string{"snapshot"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(in store.Install) store.Effect {
					in.Records = new(engine.Batch)
					return in
				})
			},
		},
	},
	{
		name:       "the store is always busy",
		opts:       Options{NoFaults: true},
		invariants: []string{"rest"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				f.extra = effectList{store.Publish{}}
				return effects
			},
		},
	},
	{
		name:       "messages are sent again and again",
		opts:       Options{NoFaults: true},
		invariants: []string{"flood"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				i := slices.IndexFunc(effects, simstore.Is[store.Send])
				if i >= 0 {
					f.extra = effectList{store.Send{Messages: slices.Clone(effects[i].(store.Send).Messages)}}
				}
				return effects
			},
		},
	},
	{
		name:       "snapshot files are not removed",
		opts:       Options{Bias: BiasSnapshots},
		invariants: []string{"bounded"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList { return without[store.Discard](effects) },
		},
	},
	{
		name:       "the store stops by itself",
		opts:       Options{NoFaults: true, Clients: 1},
		invariants: []string{"stop"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(50) && len(f.p.waiting) == 0 {
					return append(effects, store.Stopped{Err: errors.New("no reason")})
				}
				return effects
			},
		},
	},
	{
		name:       "the log is removed at the end",
		invariants: []string{"restart"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				if _, ok := e.(store.Stop); ok {
					var b raftlog.Batch
					b.Remove(1)
					_ = f.p.Log.Write(&b, engine.Synced)
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "a store ignores entries",
		opts:       Options{NoFaults: true},
		invariants: []string{"converge"},
		store: faultyStore{
			event: func(f *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				leader := f.p.c.leader(1)
				hasEntries := ok && m.RegionID == 1 && len(m.Raft.Entries) > 0
				isStoreAfterLeader := leader != nil && f.p.id == 1+leader.p.id%3
				if hasEntries && isStoreAfterLeader {
					return nil
				}
				return eventList{e}
			},
		},
	},
	{
		name:       "half of a pair is lost",
		opts:       Options{NoFaults: true},
		invariants: []string{"atomic-batch"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(20) {
					f.p.remove(engine.RawWrite, "pair")
				}
				return effects
			},
		},
	},
	{
		name:       "a key is invisible for a moment",
		opts:       Options{NoFaults: true, Regions: 1, Keys: 1},
		invariants: []string{"linearizable"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				// Delete the key for the duration of a turn that begins with answers;
				// faultyStore.done restores it. Don't delete it during a swap, because that could
				// break swap-atomic instead.
				swaps := slices.ContainsFunc(f.p.latched, func(a *attempt) bool { return a.call.kind == callSwap })
				if _, answers := effects[0].(store.Answer); answers && !swaps {
					f.deleted = f.p.remove(engine.Raw, "key01")
				}
				return effects
			},
			done: func(f *faultyStore) {
				if len(f.deleted) > 0 {
					f.p.put(engine.Raw, "key01", f.deleted)
				}
				f.deleted = nil
			},
		},
	},
	{
		name:       "a value that no client has put",
		opts:       Options{NoFaults: true},
		invariants: []string{"disk"},
		store: faultyStore{
			turn: func(f *faultyStore, effects effectList) effectList {
				if f.every(40) {
					f.p.put(engine.Raw, "key01", []byte("unknown"))
				}
				return effects
			},
		},
	},
	{
		name:       "conflicts of transactions are ignored",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{request: ignoreConflicts,
				anomalies: []string{"lost update", "forked list"}},
		},
	},
	{
		name:       "transactions ignore locks",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{read: func(r *txn.Read) { r.IgnoreLocks = true },
				anomalies: []string{"fractured read", "read skew", "stale read", "lost update", "unrepeatable read"}},
		},
	},
	{
		name:       "the snapshot of a transaction is old",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{read: func(r *txn.Read) { r.TS -= second },
				anomalies: []string{"stale read", "unrepeatable read"}},
		},
	},
	{
		name:       "each read of a transaction has its own snapshot",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{
				// A read at txn.Latest also ignores the lock on a primary key, so it can miss an
				// update.
				read:      func(r *txn.Read) { r.TS = txn.Latest },
				anomalies: []string{"fractured read", "read skew", "unrepeatable read", "lost update"}},
		},
	},
	{
		name:       "transactions read locked values",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{pairs: readLocked,
				anomalies: []string{
					"aborted read", "unrepeatable read", "fractured read", "circular information flow", "read skew",
				}},
		},
	},
	{
		name:       "a commit is not sent",
		opts:       transactionBugs,
		invariants: []string{"isolation"},
		store: faultyStore{
			client: &faultyClient{commits: true,
				anomalies: []string{"lost write", "lost update", "stale read"}},
		},
	},
	{
		name:       "the locks of dead clients stay",
		opts:       Options{Transactors: 4, Clients: 1},
		invariants: []string{"locks"},
		store:      faultyStore{client: &faultyClient{keeps: true}},
	},
	{
		name:       "the safe point is not written",
		opts:       Options{Transactors: 2, CollectGarbage: true, Clients: 1, NoFaults: true},
		invariants: []string{"safe-point"},
		store: faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList {
				return replace(effects, func(d store.WriteData) store.Effect {
					part := new(engine.Batch)
					for op := range d.Batch.Ops() {
						if !op.RaisesSafePoint() {
							part.Take(op)
						}
					}
					return store.WriteData{Batch: part}
				})
			},
		},
	},
}

// fromNextStore returns m as if the peer on the next of five stores had sent it.
func fromNextStore(m store.Receive) store.Receive {
	next := 1 + m.From.StoreID%5
	m.From = region.Peer{ID: initialPeer(m.RegionID, next), StoreID: next}
	m.Raft.From = m.From.ID
	return m
}
