// Package balance decides where the replicas and the leaders of regions belong, from the
// scheduler's view of the cluster.
//
// The scheduler calls [Balancer.Patrol] several times a second, and each such patrol looks at the
// next regions in key order. If the placement of a region can be better, the region gets an
// operator: a few steps, which the region's leader executes one by one. The scheduler sends a step,
// as an order, in response to a heartbeat of the region. It repeats the order until a heartbeat
// shows the result:
//
//	            Patrol                        Order, at each heartbeat
//	cluster ─────────────► operator ─────────────────────────────────────► leader of the region
//	   ▲                   add a learner on store 4                           │
//	   │                   promote it, and demote the peer on store 1         │
//	   │                   transfer leadership to store 2                     │
//	   │                   remove the peer on store 1                         │
//	   └────────────────────────── heartbeat ◄────────────────────────────────┘
//
// What is better? Placements are compared by four numbers, in this order:
//
//  1. the replicas that are missing, or on lost stores: stores that are offline, or down for
//     DownAfter
//  2. the pairs of replicas that share a failure domain, by the labels of their stores
//  3. the sum, over all stores, of heat², which is smallest when hot regions are spread evenly;
//     heat is the traffic of a store's hot regions, and writes count before reads (hot.go)
//  4. the sum, over all stores, of bytes² / capacity, which is smallest when all disks are equally
//     full
//
// Each move lowers one number and raises no earlier number, except that a drain may replace a dead
// replica first, wherever the target is (B7). So while no store or region changes, no
// sequence of moves leads back to an earlier placement, and the moves come to an end. Leaders are
// balanced in the same way, by their number, unless an administrator evicts them from a store or
// grants them to one (leaders.go). A store whose disk is in trouble leads nothing while another
// store can. Small neighbours move to the same stores and merge (merge.go).
//
// Invariants:
//
//	B1  a step leaves a region with a majority of voters that respond and have the data
//	B2  a region has at most one operator. It ends when the region is changed by anyone else, when a step takes too
//	    long, or when the store that should get a replica or the leadership fails
//	B3  a store receives at most AddLimit replicas at a time
//	B4  a new replica is added before the old one is removed. The exception is a broken replica that only its own
//	    store can replace (repair.go)
//	B5  the same events lead to the same decisions
//	B6  a patrol starts no leadership transfer while 32 to the same store are under way, or 64 from the same store.
//	    An overloaded store gets no leaders for the sake of balance
//	B7  of the replicas that may leave a region, the most broken one goes first, and no patrol takes another voter
//	    from a region that has a dead one (damage.go). A move that is under way still removes its source, for which
//	    it has added a replica
//
// Operators need not be durable. An operator that ends early, for example because the scheduler
// restarts, may leave a learner behind. A later patrol promotes that learner. The region then has a
// replica too many, and another patrol removes a broken replica (B7), or else the worst one.
//
// A replica may have to leave a store that is not lost (repair.go): the store is out of space, the
// replica has not responded to its leader for DownAfter, the store reports that the replica will
// never work again, or the replica is a learner that can't catch up.
// [Balancer.Health] says what is wrong with the cluster, and what the balancer does about it.
//
// An administrator who moves a replica or a leader also starts an operator (manual.go). Stores take
// orders from nowhere else. For a minute after such a change, the region only gets replicas that it
// lacks. Otherwise the next patrol could undo the change.
//
// Clients can ask to scatter a group of regions. The balancer then spreads that group evenly over
// the stores.
//
// The package has no clock, lock, randomness or I/O. Times are milliseconds since 1970. Command
// scheduler/sim runs it with a thousand stores.
package balance
