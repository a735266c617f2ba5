// Package client calls the scheduler to get timestamps and ids, to look up stores and the region
// for a key, and to send heartbeats.
//
// A Client starts with a few addresses. It asks them who the leader is, sends its calls there, and
// looks for the leader again when a call fails:
//
//	call ──► leader known? ──no──► GetMembers at each address ──► leader
//	  ▲          │ yes                                              │
//	  │          ▼                                                  │
//	  │      one attempt ◄──────────────────────────────────────────┘
//	  │          ├──► a response, or a permanent error: return it
//	  │          ▼
//	  └───── unavailable, timeout, or not leader: forget the leader, pause, and retry until the context ends
//
// It also refreshes the member list every few seconds, so all schedulers can be replaced while it
// is running. During a slow attempt, the Client refreshes the list twice per second. If the leader
// hangs, the Client therefore abandons the attempt as soon as the other schedulers have elected a
// new leader.
//
// Timestamps are requested in batches on a single stream. All callers that arrive while a request
// is in flight share the next request, so the round-trip time doesn't limit timestamp throughput.
//
// Invariants:
//
//  1. Every call ends when its context does, or after DefaultTimeout if the context has no
//     deadline.
//  2. A timestamp is greater than every timestamp that any client received before the call.
//  3. A Client belongs to one cluster. If its addresses point to a different cluster, calls fail.
//  4. After Close, all calls fail immediately, and no goroutines or connections remain.
//
// Example:
//
//	pd, err := client.New(client.Options{Addrs: []string{"127.0.0.1:2379"}})
//	defer pd.Close()
//	ts, err := pd.Timestamp(ctx)
//	info, ok, err := pd.Region(ctx, []byte("key"))
//
// The package doesn't forward calls through another member or read from followers.
package client
