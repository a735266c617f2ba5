// Package recovery rebuilds regions after stores are permanently lost, and with them the majority
// that Raft needs. Recovery may lose acknowledged writes, so only an administrator starts it. See
// doc/operations/recovery.md for a guide.
//
// All surviving stores are stopped first, so nothing changes while the plan is being made:
//
//	each store    raftstore.Inspect   applies what is known to be committed and lists its replicas
//	once          NewPlan             a pure function: which regions stay, and which replica has the best copy of each
//	                                  other key
//	each store    raftstore.Rebuild   applies the rest of the logs, creates the new regions, and keeps the other copies
//	                                  as spares
//
// The plan works with keys, not regions, because the survivors may disagree about the regions:
//
//	store 4   [ region 7, version 3                  )                      it has not applied a split
//	store 5                      [ region 9, version 4 )[ region 8, version 2 )
//	plan      [ from store 4     )[ from store 5       )[ from store 5        )[ empty )
//
// # Invariants
//
//  1. A replica's version comes only from committed entries, and each split or merge puts a key in
//     a region with a higher version. The replica with the highest version therefore has the newest
//     copy of a key. Among replicas with the same version, Raft's election rule decides (Raft
//     §5.4.1).
//  2. A region is kept only if it needs nothing from the failed stores: see intact.
//  3. A new region has a new id, one replica, and a higher version than any earlier region. As a
//     result, no remnant of an old region in a message, the scheduler or a client is mistaken for
//     it. The scheduler adds the other replicas.
//  4. Inspect and Rebuild can be rerun after a crash. Once Rebuild has begun, the store must not
//     run and Inspect must not be called until Rebuild has succeeded with the same plan.
//  5. No copy of a rebuilt key is deleted (see Spare), so a plan may be carried out by only some of
//     the stores. The next plan starts from whatever the stores hold at that point.
//
// TiKV's online recovery repairs the old Raft groups with a forced leader and doesn't stop any
// stores. CockroachDB's quorum loss recovery restarts stores, as ours does.
package recovery
