// Package delay gives processes on one machine a slow network and a slow disk, for measurements. It
// needs no privileges, because the delays happen inside the process.
//
//	client ──► half a round trip ──► server ──► sync: 0.5 to 1.5 times the mean
//	client ◄── half a round trip ◄──┘
//
// The side that accepts a connection delays both directions, so clients need no changes.
//
// # Invariants
//
//  1. Bytes arrive in order, and the end of the connection arrives after them.
//  2. Delays overlap, as on a wire: a write doesn't wait for the previous one to arrive.
//  3. With a delay of 0, [Listener] and [FS] return their argument, so they cost nothing.
//
// The package doesn't model loss, bandwidth limits, or the TCP handshake's round trip. A timer can
// fire about a millisecond late, so short delays are inaccurate.
package delay
