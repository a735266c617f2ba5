// Package balance decides where to place region replicas and leaders, based on the scheduler's view
// of the cluster.
//
// The scheduler calls [Balancer.Patrol] several times per second, and each patrol examines the next
// regions in key order. If a region's placement can be improved, the region gets an operator: a few
// steps that its leader executes one by one. The scheduler sends each step as an order in response
// to a region heartbeat, and repeats the order until a heartbeat shows the result:
//
//	            Patrol                        Order, at each heartbeat
//	cluster ─────────────► operator ─────────────────────────────────────► leader of the region
//	   ▲                   add a learner on store 4                           │
//	   │                   promote it, and demote the peer on store 1         │
//	   │                   transfer leadership to store 2                     │
//	   │                   remove the peer on store 1                         │
//	   └────────────────────────── heartbeat ◄────────────────────────────────┘
//
// Placements are compared by four numbers, in this order:
//
//  1. the replicas that are missing or on lost stores (stores that are offline or have been down
//     for DownAfter)
//  2. the pairs of replicas that share a failure domain, according to their stores' labels
//  3. the sum of heat² over all stores, which is smallest when hot regions are spread evenly; heat
//     is the traffic to a store's hot regions, and writes take priority over reads (hot.go)
//  4. the sum of bytes² / capacity over all stores, which is smallest when all disks are equally
//     full
//
// Each move lowers one number without raising an earlier one, except that a drain may replace a
// dead replica first, wherever the target is (B7). So as long as no store or region changes, no
// sequence of moves leads back to an earlier placement, and the moves eventually stop. Leaders are
// balanced in the same way, by count, unless an administrator evicts them from a store or grants
// them to one (leaders.go). A store with disk trouble doesn't lead a region if another store can.
// Small neighbours move to the same stores and merge (merge.go).
//
// Invariants:
//
//	B1  after a step, a majority of the region's voters are responding and have the data
//	B2  a region has at most one operator, which ends when anything else changes the region, when a
//	    step takes too long, or when the store that is to receive a replica or leadership fails
//	B3  a store receives at most AddLimit replicas at a time
//	B4  a new replica is added before the old one is removed. The exception is a broken replica that only its own
//	    store can replace (repair.go)
//	B5  the same events produce the same decisions
//	B6  a patrol doesn't start a leadership transfer while 32 are in progress to the same store, or
//	    64 from the same store. No leaders move to an overloaded store just for balance
//	B7  among the replicas that may leave a region, the most broken goes first, and no patrol takes
//	    another voter from a region that has a dead one (damage.go). A move in progress still
//	    removes its source, because it has added a replacement
//
// Operators need not be durable. An operator that ends early, for example because the scheduler
// restarts, may leave a learner behind. A later patrol promotes that learner. The region then has
// one replica too many, so another patrol removes a broken replica (B7) or, if there is none, the
// worst one.
//
// A replica may have to leave a store that is not lost (repair.go). This happens if the store is
// out of space, the replica has not responded to its leader for DownAfter, the store reports that
// the replica will never work again, or the replica is a learner that can't catch up.
// [Balancer.Health] reports what is wrong with the cluster and what the balancer is doing about it.
//
// Moving a replica or a leader manually also starts an operator (manual.go); stores take no orders
// from any other source. For a minute after such a change, patrols only repair the region and apply
// leader policies. Otherwise the next patrol could undo the administrator's change.
//
// Clients can ask the balancer to scatter a group of regions, which spreads the group evenly across
// the stores.
//
// The package uses no clocks, locks, randomness or I/O. Times are in milliseconds since 1970.
// Command scheduler/sim runs it with a thousand stores.
package balance
