// Package smallworld tries every interleaving of two transactions, including those in which a
// request times out and locks expire. It finds the shortest run that violates snapshot isolation,
// and that run is the same on every machine. This technique is called bounded model checking.
//
//	client 1 ──┐               ┌──► region 0: key a
//	           ├── requests ───┤
//	client 2 ──┘               └──► region 1: key b
//
// In each step of a run, a client gets a timestamp, a client sends a request and receives the
// reply, a request times out, that request arrives late, or all locks expire.
//
// The search is breadth-first. In each state, a third client lets all locks expire and reads a copy
// of the regions at every timestamp, so the search also covers the case where both clients die at
// any step. What the third client reads must satisfy these invariants:
//
//	ends          the third client can read every key
//	atomic        a transaction is committed on all of its keys at one timestamp above its start, or on none
//	acknowledged  what a client was told about its transaction is true
//	lost update   two transactions that write a key don't overlap in time
//	snapshot      a transaction reads the values as of its start, including every commit acknowledged before then
//
// The code under test is behind the Protocol interface, which package percolatorworld implements.
// The search knows nothing about that code's records or requests and doesn't need to copy its
// state. A region's state is the pairs it stores, and a client's state is the list of replies it
// has received. The search remembers what each input does in each of these states, so the code runs
// only once per combination of state and input.
package smallworld
