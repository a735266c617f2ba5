// Package deadlock finds transactions that wait for each other's locks on several stores.
//
//	store 1: transaction 10 waits for 20 ──┐
//	                                       ├──► Detector, on the store that leads the first region
//	store 2: transaction 20 waits for 10 ──┘        └──► "deadlock", to the request that came last
//
// A store finds cycles among its own requests itself: see package lockwait. Most waits are short, so it reports only those that take long.
//
// # Invariants
//
//  1. The detector knows a wait only while the call that reported it is open. So a crashed store leaves no waits behind.
//  2. In each cycle, only the request that closes the cycle fails.
//
// # What it leaves out
//
// A new detector knows no waits, and so it can miss a cycle at first. But a store reports each wait again after a second.
package deadlock
