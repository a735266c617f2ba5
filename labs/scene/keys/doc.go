// Package keys plays scenes about transactions, and shows the keys with their locks and versions
// beside the clients. A line has the name of a client, and then a command of package scripttest or
// the word "dies":
//
//	T1: prewrite 10 a=50 m=150
//	T1: dies
//
// A command without a name belongs to a client that the figure doesn't show. Each key is drawn as a
// region of its own. A request for a pessimistic lock that meets a lock waits in a lockwait.Queue.
package keys
