// Package deadlock detects transactions waiting for each other's locks across stores.
//
//	store 1: transaction 10 waits for 20 ──┐
//	                                       ├──► Detector, on the store that leads the first region
//	store 2: transaction 20 waits for 10 ──┘        └──► "deadlock", to one of the requests
//
// A store detects cycles among its own requests locally: see package lockwait. If a waiting
// transaction may hold locks, the store also reports the wait to the detector. It does so
// immediately, and again whenever the awaited lock passes to a new holder.
//
// # Invariants
//
//  1. The detector tracks a wait only while the call that reported it is open, so a crashed store
//     leaves no waits behind.
//  2. Only one request in each cycle fails: the one that lockwait.Victim chooses.
//  3. When the first region's leader changes, the old detector ends all calls, and the stores
//     report their waits to the new one.
//
// # What it leaves out
//
// The detector takes time to learn that a wait has ended. In the meantime, it may find a cycle that
// no longer exists, as in TiKV. The transaction then restarts.
//
// The detector must be nearby. With 70 ms round trips, a deadlock between transactions older than 3
// s usually ends in a timeout instead: their locks' initial TTL has expired, so a request waits
// only 50 ms in the store, and the detector's response arrives too late.
package deadlock
