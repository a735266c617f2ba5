// The injected bugs: at least one for each invariant.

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

// injectedBug is a bug of a store and the invariants that may detect it.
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

var storeBugs = []injectedBug{
	{"promises are sent before the log is written", Options{},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return moveBehind[store.WriteLog, store.Send](effects)
		}}, []string{"persist-before-send"}},

	{"the log is not synced", Options{}, faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
		return replace(effects, func(l store.WriteLog) store.Effect {
			return store.WriteLog{Batch: l.Batch, Durability: engine.Buffered}
		})
	}}, []string{"persist-before-send"}},

	{"answers precede the data", Options{}, faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
		return moveBehind[store.WriteData, store.Answer](effects)
	}}, []string{"acknowledged-applied"}},

	{"answers are lost", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(50) {
				return replaceAnswers(effects, func(answerList) answerList { return nil })
			}
			return effects
		}}, []string{"one-answer", "converge"}},

	{"requests are answered twice", Options{NoFaults: true},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return replaceAnswers(effects, func(as answerList) answerList { return append(as, as[0]) })
		}}, []string{"one-answer"}},

	{"undocumented error", Options{}, faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
		return replaceAnswers(effects, func(as answerList) answerList {
			if as[0].Err != nil {
				as[0].Err = errors.New("undocumented")
			}
			return as
		})
	}}, []string{"answers"}},

	{"an applied write is refused", Options{}, faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
		return replaceAnswers(effects, func(as answerList) answerList {
			if as[0].Err == nil && !as[0].Read && f.every(7) {
				as[0].Err = store.ErrCancelled
			}
			return as
		})
	}}, []string{"refused-applied"}},

	{"writes are proposed twice", Options{NoFaults: true}, faultyStore{
		event: func(_ *faultyStore, e store.Event) eventList {
			if write, ok := e.(store.Write); ok && write.ID%20 == 0 {
				again := write
				again.ID += ownRequest
				return eventList{write, again}
			}
			return eventList{e}
		}, turn: hideOwnAnswers}, []string{"applied-once"}},

	{"data is not written", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(31) {
				return without[store.WriteData](effects)
			}
			return effects
		}}, []string{"acknowledged-applied", "published-applied"}},

	{"data contains an extra pair", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(d store.WriteData) store.Effect {
				if f.every(31) {
					d.Batch.Put(engine.Raw, []byte("key01"), value(1))
				}
				return d
			})
		}}, []string{"replicas-equal"}},

	{"batches are applied partly", Options{}, faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
		return replace(effects, func(d store.WriteData) store.Effect {
			part := new(engine.Batch)
			for op := range d.Batch.Ops() {
				if op.CF != engine.RawWrite {
					part.Take(op)
				}
			}
			return store.WriteData{Batch: part}
		})
	}}, []string{"replicas-equal", "atomic-batch"}},

	{"reads without a quorum", Options{Bias: BiasLeaderFaults, Ticks: 800}, faultyStore{
		event: func(f *faultyStore, e store.Event) eventList {
			r, ok := e.(store.Read)
			if ok && f.p.replica(r.RegionID).view.Leads() && f.p.waiting[r.ID].call.kind == callGet {
				f.extra = append(f.extra, store.Answer{Answers: answerList{{ID: r.ID, Read: true}}})
				return nil
			}
			return eventList{e}
		}}, []string{"fresh", "linearizable"}},

	{"writes are not bound to the term of their read", Options{NoFaults: true, Regions: 1, Keys: 1}, faultyStore{
		event: func(f *faultyStore, e store.Event) eventList {
			if write, ok := e.(store.Write); ok {
				write.Term = 0
				e = write
			}
			if f.turns%100 != 50 { // leadership changes often
				return eventList{e}
			}
			return eventList{e, store.TransferLeader{ID: ownRequest, RequestContext: store.RequestContext{RegionID: 1},
				To: initialPeer(1, 1+f.p.id%3)}}
		}, turn: hideOwnAnswers}, []string{"swap-atomic", "linearizable"}},

	{"leases are too long", Options{Bias: BiasLeaderFaults, Raft: raft.Config{ReadMode: raft.ReadLease}}, faultyStore{
		turn: func(_ *faultyStore, effects effectList) effectList {
			return replace(effects, func(p store.Publish) store.Effect {
				for i := range p.Views {
					if p.Views[i].LeaseUntil > 0 {
						p.Views[i].LeaseUntil += 40 * tick
					}
				}
				return p
			})
		}}, []string{"fresh", "linearizable", "one-lease"}},

	{"the log is compacted too early", Options{},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(l store.WriteLog) store.Effect {
				if applied := f.p.replica(1).view.Applied; f.every(11) && applied.Index > 0 {
					l.Batch.Compact(1, applied)
				}
				return l
			})
		}}, []string{"log-kept", "panic"}},

	{"syncs after a failure", Options{Bias: BiasDiskFailures},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.failed {
				return append(effectList{store.SyncData{}}, effects...)
			}
			return effects
		}}, []string{"fail-stop"}},

	{"acknowledgements after a failure", Options{Bias: BiasDiskFailures}, faultyStore{
		turn: func(f *faultyStore, effects effectList) effectList {
			return replaceAnswers(effects, func(as answerList) answerList {
				if f.failed {
					as[0].Err = nil
				}
				return as
			})
		}}, []string{"fail-stop", "acknowledged-applied"}},

	{"message to an unknown store", Options{NoFaults: true},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return replace(effects, func(s store.Send) store.Effect {
				s.Messages[0].To.StoreID = 9
				return s
			})
		}}, []string{"address"}},

	{"the clock stands still", Options{NoFaults: true},
		faultyStore{clock: func(time.Duration) time.Duration { return 0 }},
		[]string{"ticks"}},

	{"no store votes", Options{NoFaults: true, Ticks: 50},
		faultyStore{event: func(_ *faultyStore, e store.Event) eventList {
			if m, ok := e.(store.Receive); ok && m.Raft.Type == raft.MsgVote {
				return nil
			}
			return eventList{e}
		}}, []string{"liveness"}},

	{"engine snapshots stay open", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(50) {
				_, _ = f.p.Data.Snapshot()
			}
			return effects
		}}, []string{"snapshots-closed"}},

	{"views are ahead of the data", Options{NoFaults: true},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return replace(effects, func(p store.Publish) store.Effect {
				p.Views[0].Applied.Index++
				return p
			})
		}}, []string{"published-applied"}},

	{"the applied position decreases", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(d store.WriteData) store.Effect {
				if at := f.p.replica(1).applied; f.every(31) && at > 20 {
					replica.PutApplied(d.Batch, 1, raftlog.Position{Index: at - 5, Term: 6})
				}
				return d
			})
		}}, []string{"apply-order"}},

	{"a follower replaces an entry", Options{NoFaults: true},
		faultyStore{event: func(f *faultyStore, e store.Event) eventList {
			m, ok := e.(store.Receive)
			if !ok || m.RegionID != 1 || len(m.Raft.Entries) == 0 || len(m.Raft.Entries[0].Data) == 0 || f.turns < 50 {
				return eventList{e}
			}
			other := new(engine.Batch)
			other.Put(engine.Raw, []byte("key01"), value(1))
			entry := m.Raft.Entries[0]
			entry.Data, _ = command.Encode(command.Write{Epoch: f.p.replica(1).view.Region.Epoch, Batch: other})
			m.Raft.Entries = append([]raft.Entry{entry}, m.Raft.Entries[1:]...)
			return eventList{m}
		}}, []string{"state-machine-safety"}},

	{"followers claim to lead", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(p store.Publish) store.Effect {
				if f.turns > 50 && p.Views[0].Leader.ID != raft.None {
					p.Views[0].Leader = p.Views[0].Peer
				}
				return p
			})
		}}, []string{"election-safety"}},

	{"rejected votes count", Options{Bias: BiasLeaderFaults, Ticks: 800}, faultyStore{
		event: func(_ *faultyStore, e store.Event) eventList {
			if m, ok := e.(store.Receive); ok && m.Raft.Type == raft.MsgVoteResp {
				m.Raft.Reject = false
				return eventList{m}
			}
			return eventList{e}
		}}, []string{"election-quorum", "election-safety"}},

	{"one vote counts for two", Options{Stores: 5, Bias: BiasLeaderFaults, Raft: raft.Config{DisablePreVote: true}},
		faultyStore{
			event: func(_ *faultyStore, e store.Event) eventList {
				m, ok := e.(store.Receive)
				if !ok || m.Raft.Type != raft.MsgVoteResp || m.Raft.Reject {
					return eventList{e}
				}
				return eventList{m, fromNextStore(m)}
			}}, []string{"election-quorum"}},

	{"one acknowledgement counts for two", Options{Stores: 5},
		faultyStore{event: func(_ *faultyStore, e store.Event) eventList {
			m, ok := e.(store.Receive)
			if !ok || m.Raft.Type != raft.MsgAppResp || m.Raft.Reject {
				return eventList{e}
			}
			return eventList{m, fromNextStore(m)}
		}}, []string{"durable-quorum"}},

	{"the log forgets a term", Options{}, faultyStore{event: func(f *faultyStore, e store.Event) eventList {
		hard := f.p.replica(1).durable.hard
		if _, ok := e.(store.Stop); ok && hard.Term > 6 {
			hard.Term, hard.Vote = hard.Term-1, 0
			var b raftlog.Batch
			b.SetHard(1, hard)
			_ = f.p.Log.Write(&b, engine.Synced)
		}
		return eventList{e}
	}}, []string{"durable"}},

	{"the published term decreases", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(p store.Publish) store.Effect {
				if f.every(30) {
					p.Views[0].Term--
				}
				return p
			})
		}}, []string{"monotone"}},

	{"a peer deletes its neighbour's data", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			return replace(effects, func(d store.WriteData) store.Effect {
				if f.every(31) {
					d.Batch.DeleteRange(engine.Raw, nil, nil)
				}
				return d
			})
		}}, []string{"replicas-equal"}},

	{"a removed peer comes back", Options{Bias: BiasRegions, SpareStores: 2}, faultyStore{
		turn: func(f *faultyStore, effects effectList) effectList {
			if r := f.p.replica(1); r.tombstone != 0 && !r.exists {
				view := replica.View{Region: r.record.Region, Peer: region.Peer{ID: r.tombstone, StoreID: f.p.id}}
				return append(effects, store.Publish{Views: []replica.View{view}})
			}
			return effects
		}}, []string{"data-removed"}},

	{"installations omit their records", Options{Bias: BiasSnapshots},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return replace(effects, func(in store.Install) store.Effect {
				in.Records = new(engine.Batch)
				return in
			})
		}}, []string{"snapshot"}},

	{"the store is always busy", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			f.extra = effectList{store.Publish{}}
			return effects
		}}, []string{"rest"}},

	{"messages are sent again and again", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			i := slices.IndexFunc(effects, simstore.Is[store.Send])
			if i >= 0 {
				f.extra = effectList{store.Send{Messages: slices.Clone(effects[i].(store.Send).Messages)}}
			}
			return effects
		}}, []string{"flood"}},

	{
		"snapshot files are not removed",
		Options{Bias: BiasSnapshots},
		faultyStore{
			turn: func(_ *faultyStore, effects effectList) effectList { return without[store.Discard](effects) }},
		[]string{"bounded"},
	},

	{"the store stops by itself", Options{NoFaults: true, Clients: 1},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(50) && len(f.p.waiting) == 0 {
				return append(effects, store.Stopped{Err: errors.New("no reason")})
			}
			return effects
		}}, []string{"stop"}},

	{"the log is removed at the end", Options{}, faultyStore{event: func(f *faultyStore, e store.Event) eventList {
		if _, ok := e.(store.Stop); ok {
			var b raftlog.Batch
			b.Remove(1)
			_ = f.p.Log.Write(&b, engine.Synced)
		}
		return eventList{e}
	}}, []string{"restart"}},

	{"a store ignores entries", Options{NoFaults: true},
		faultyStore{event: func(f *faultyStore, e store.Event) eventList {
			m, ok := e.(store.Receive)
			leader := f.p.c.leader(1)
			if ok && m.RegionID == 1 && len(m.Raft.Entries) > 0 && leader != nil && f.p.id == 1+leader.p.id%3 {
				return nil
			}
			return eventList{e}
		}}, []string{"converge"}},

	{"half of a pair is lost", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(20) {
				f.p.remove(engine.RawWrite, "pair")
			}
			return effects
		}}, []string{"atomic-batch"}},

	{"a key is invisible for a moment", Options{NoFaults: true, Regions: 1, Keys: 1}, faultyStore{
		turn: func(f *faultyStore, effects effectList) effectList {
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
		}}, []string{"linearizable"}},

	{"a value that no client has put", Options{NoFaults: true},
		faultyStore{turn: func(f *faultyStore, effects effectList) effectList {
			if f.every(40) {
				f.p.put(engine.Raw, "key01", []byte("unknown"))
			}
			return effects
		}}, []string{"disk"}},

	{"conflicts of transactions are ignored", transactionBugs,
		faultyStore{client: &faultyClient{request: ignoreConflicts,
			anomalies: []string{"lost update", "forked list"}}}, []string{"isolation"}},

	{
		"transactions ignore locks",
		transactionBugs,
		faultyStore{client: &faultyClient{read: func(r *txn.Read) { r.IgnoreLocks = true },
			anomalies: []string{"fractured read", "read skew", "stale read", "lost update", "unrepeatable read"}}},
		[]string{"isolation"},
	},

	{"the snapshot of a transaction is old", transactionBugs,
		faultyStore{client: &faultyClient{read: func(r *txn.Read) { r.TS -= second },
			anomalies: []string{"stale read", "unrepeatable read"}}}, []string{"isolation"}},

	{
		"each read of a transaction has its own snapshot",
		transactionBugs,
		faultyStore{client: &faultyClient{
			// It also passes the lock of a primary, and so can miss an update.
			read:      func(r *txn.Read) { r.TS = txn.Latest },
			anomalies: []string{"fractured read", "read skew", "unrepeatable read", "lost update"}}},
		[]string{"isolation"},
	},

	{"transactions read locked values", transactionBugs, faultyStore{client: &faultyClient{pairs: readLocked,
		anomalies: []string{
			"aborted read", "unrepeatable read", "fractured read", "circular information flow", "read skew",
		}}},
		[]string{"isolation"}},

	{"a commit is not sent", transactionBugs, faultyStore{client: &faultyClient{commits: true,
		anomalies: []string{"lost write", "lost update", "stale read"}}}, []string{"isolation"}},

	{"the locks of dead clients stay", Options{Transactors: 4, Clients: 1},
		faultyStore{client: &faultyClient{keeps: true}}, []string{"locks"}},

	{"the safe point is not written", Options{Transactors: 2, CollectGarbage: true, Clients: 1, NoFaults: true},
		faultyStore{turn: func(_ *faultyStore, effects effectList) effectList {
			return replace(effects, func(d store.WriteData) store.Effect {
				part := new(engine.Batch)
				for op := range d.Batch.Ops() {
					if !op.RaisesSafePoint() {
						part.Take(op)
					}
				}
				return store.WriteData{Batch: part}
			})
		}}, []string{"safe-point"}},
}

// fromNextStore returns a message as if the peer on the next of five stores had sent it.
func fromNextStore(m store.Receive) store.Receive {
	next := 1 + m.From.StoreID%5
	m.From = region.Peer{ID: initialPeer(m.RegionID, next), StoreID: next}
	m.Raft.From = m.From.ID
	return m
}
