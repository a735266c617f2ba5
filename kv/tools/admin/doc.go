// Package admin asks stores for their status, and gives them commands about regions: on their status addresses, over HTTP.
//
//	shell ──► Regions ──► scheduler: who leads region 7? ──► Command ──► status address of that store (kv/node/admin.go)
//	play  ─────────────────────────────────────────────────► Command ──► any store
//
// Only the leader of a region can change the region. Regions finds the leader, even if leadership moves meanwhile, and returns
// when the scheduler sees the change.
//
// # Invariants
//
//  1. A command has no effect where its goal is reached already, so it can be repeated.
//  2. Every call returns when its context ends.
//
// # Example
//
//	regions := admin.Regions{Scheduler: c.Scheduler()}
//	err := regions.Move(ctx, 7, 1, 4) // region 7, from store 1 to store 4
package admin
