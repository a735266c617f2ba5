// Package recovery rebuilds regions after stores are lost for good, and with them the majority that
// Raft needs. It may lose acknowledged writes, so only an administrator starts it.
// doc/operations/recovery.md is the guide.
//
// All surviving stores stop first. Then nothing changes while the plan is made:
//
//	each store    raftstore.Inspect   applies what is known to be committed, and lists its replicas
//	once          NewPlan             a pure function: which regions stay, and which replica has the best copy of each
//	                                  other key
//	each store    raftstore.Rebuild   applies the rest of the logs, creates the new regions, and keeps the other copies
//	                                  as spares
//
// The plan is about keys, not regions, because survivors may disagree about the regions:
//
//	store 4   [ region 7, version 3                  )                      it has not applied a split
//	store 5                      [ region 9, version 4 )[ region 8, version 2 )
//	plan      [ from store 4     )[ from store 5       )[ from store 5        )[ empty )
//
// # Invariants
//
//  1. A replica's version comes from committed entries only, and each split or merge gives a key a
//     region with a greater version. So the replica with the greatest version has the newest copy
//     of a key. Among replicas of one version, Raft's election rule decides (Raft §5.4.1).
//  2. A region stays only if it needs nothing from the failed stores: see intact.
//  3. A new region has a new id, one replica, and a greater version than all earlier regions. So
//     nothing that is left of an old region, in a message, in the scheduler or in a client, is
//     mistaken for it. The scheduler adds the other replicas.
//  4. Inspect and Rebuild can be repeated after a crash. Once Rebuild has begun, the store must not
//     run, and Inspect must not be called, until Rebuild has succeeded with the same plan.
//  5. No copy of a rebuilt key is deleted: see Spare. So a plan may be carried out by some stores
//     only. The next plan starts from what the stores have then.
//
// TiKV's online recovery repairs the old Raft groups with a forced leader, and stops no store.
// CockroachDB's recovery from the loss of a quorum restarts stores, as ours does.
package recovery
