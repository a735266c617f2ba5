// Package delay gives processes on one machine a slow network and a slow disk, for measurements. It
// needs no privileges, because the waiting happens inside the process.
//
//	client ──► half a round trip ──► server ──► sync: 0.5 to 1.5 times the mean
//	client ◄── half a round trip ◄──┘
//
// The side that accepts a connection delays both directions, so clients need no change.
//
// # Invariants
//
//  1. Bytes arrive in their order, and the end of a connection arrives after them.
//  2. Delays overlap, as on a wire: a write doesn't wait for the arrival of the write before it.
//  3. With a delay of 0, [Listener] and [FS] return their argument, so they cost nothing.
//
// What it leaves out: loss, a limit on the bandwidth, and the round trip of TCP's handshake. A
// timer can fire about a millisecond late, so short delays are inaccurate.
package delay
