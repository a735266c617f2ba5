// Package tso allocates timestamps. They are unique and increase, also across restarts, changes of
// the leader and jumps of the wall clock. Transactions are ordered by them (Percolator §2.3).
//
// A timestamp is one integer with two parts:
//
//	 63 62                                   18 17                0
//	+--+---------------------------------------+-------------------+
//	|0 | physical: milliseconds since 1970     | logical: counter  |
//	+--+---------------------------------------+-------------------+
//
// The physical part tells people when a transaction started. The logical part distinguishes 262,144
// timestamps within one millisecond. When it is used up, the physical part advances by one, even if
// the clock has not.
//
// Most timestamps need no disk write. Oracle makes an upper bound durable in advance and allocates
// timestamps below it from memory. After a restart, or a change of the leader, allocation continues
// at the bound.
//
//	  allocated         can be allocated without a write           not available yet
//	───────────────┬──────────────────────────────────────┬───────────────────▶ physical
//	       next timestamp                           durable bound
//
// A new bound is three seconds ahead. When half of that is used, Oracle saves the next bound in the
// background.
//
// Oracle is a state machine without a clock, a disk or goroutines. The caller reports events with
// the current time and carries out the returned effects:
//
//	o := tso.New(saved, tso.Options{})     // saved: the bound of the last Persist; 0 for a new cluster
//	effects := o.Request(now, id, 10)      // [Persist{UpTo}]: the request waits
//	effects = o.Persisted(now)             // [Grant{ID: id, Count: 10, Last: ...}]
//
// Invariants, which the tests check after every step:
//
//	T1  a granted timestamp is greater than all timestamps granted before, by this Oracle or an earlier one
//	T2  all granted timestamps are below the durable bound
//	T3  bounds never decrease, and at most one Persist is in flight
//	T4  each request gets exactly one answer: Grant or Reject
//	T5  a slow disk delays grants, but never prevents them
//
// T1 requires that the previous Oracle has stopped before the next one loads the bound. With
// several schedulers, the leader's lease guarantees that.
//
// The package has no timestamps per data centre (PD's "local TSO"). If the wall clock jumps a year
// ahead and back, timestamps stay a year ahead. They still advance with elapsed time, because the
// caller takes the time from a Clock.
package tso
