// Package tso allocates timestamps. They are unique and increasing, even across restarts, leader
// changes and wall clock jumps. They determine the order of transactions (Percolator §2.3).
//
// A timestamp is a single integer with two parts:
//
//	 63 62                                   18 17                0
//	+--+---------------------------------------+-------------------+
//	|0 | physical: milliseconds since 1970     | logical: counter  |
//	+--+---------------------------------------+-------------------+
//
// The physical part tells a human reader when a transaction started. The logical part distinguishes
// 262,144 timestamps within one millisecond. When it is exhausted, the physical part advances by
// one, even if the clock has not.
//
// Most timestamps don't require a disk write. Oracle makes an upper bound durable in advance and
// allocates timestamps below it from memory. After a restart or a leader change, allocation resumes
// at the bound.
//
//	  allocated         can be allocated without a write           not available yet
//	───────────────┬──────────────────────────────────────┬───────────────────▶ physical
//	       next timestamp                           durable bound
//
// Each new bound is three seconds ahead. Once half of that is used up, Oracle saves the next bound
// in the background.
//
// Oracle is a state machine with no clock, disk or goroutines. The caller reports events along with
// the current time and carries out the returned effects:
//
//	o := tso.New(saved, tso.Options{})     // saved: the bound of the last Persist; 0 for a new cluster
//	effects := o.Request(now, id, 10)      // [Persist{UpTo}]: the request waits
//	effects = o.Persisted(now)             // [Grant{ID: id, Count: 10, Last: ...}]
//
// Invariants, which the tests check after every step:
//
//	T1  a granted timestamp is greater than all those previously granted by this Oracle or an
//	    earlier one
//	T2  all granted timestamps are below the durable bound
//	T3  bounds never decrease, and at most one Persist is in flight
//	T4  each request gets exactly one answer: Grant or Reject
//	T5  a slow disk delays grants but never prevents them
//
// T1 requires the previous Oracle to stop before the next one loads the bound. With multiple
// schedulers, the leader's lease guarantees this.
//
// The package doesn't support per-data-centre timestamps (PD's "local TSO"). If the wall clock
// jumps a year ahead and then back, timestamps stay a year ahead. They still advance as time
// elapses, because the caller reads the time from a Clock.
package tso
