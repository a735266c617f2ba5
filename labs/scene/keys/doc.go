// Package keys plays scenes about transactions and shows the keys, with their locks and versions,
// next to the clients. A line consists of a client name followed by a scripttest command or the
// word "dies":
//
//	T1: prewrite 10 a=50 m=150
//	T1: dies
//
// A command without a name belongs to a client that the figure doesn't show. Each key is drawn as a
// separate region. A pessimistic lock request that encounters a lock waits in a lockwait.Queue.
package keys
