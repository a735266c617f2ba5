// Package admin is the administrative client: it asks the scheduler to change regions, as pd-ctl
// does, and reads the status of stores.
//
//	shell, page ──► Regions ──► POST /pd/api/v1/operators ──► scheduler ──► orders ──► leader of the region
//	                   └──────► GET /status, POST /check ───► stores
//
// An operator is a change to a region, such as moving a replica. The scheduler plans every operator
// (scheduler/balance) and sends each step to the region's leader as an order. The Regions type only
// requests an operator and waits until the scheduler sees the result.
//
// Recovery removes failed stores after quorum loss (recovery.go). It is the only change that
// bypasses operators.
//
// # Invariants
//
//  1. A refused request has no effect. A request that may succeed later is retried.
//  2. Every call returns when its context is done.
//
// # Example
//
//	regions := admin.Regions{Scheduler: c.Scheduler()}
//	err := regions.Move(ctx, 7, 1, 4) // region 7, from store 1 to store 4
package admin
