// Package keys plays scenes about transactions, and shows the keys with their locks and versions
// beside the clients. A command is one of package scripttest, after the name of its client:
//
//	T1: prewrite 10 a=50 m=150
//	T1: dies
//
// A command without a name belongs to a client that the figure doesn't show. Each key is drawn as a
// region of its own. A request for a pessimistic lock that meets a lock waits in a lockwait.Queue.
package keys
