// Package failpoint lets a test or a person make a program crash, pause or fail at a named point in
// its code. A random kill -9 rarely hits the microsecond between two writes; a fail point hits it
// every time.
//
//	PUT /fail/after-write-log "1*crash" ──► Set ◄── Hit("after-write-log") in the code:
//	                                                nothing, a wait, an error, or a crash
//
// An action has the form [P%][N*]TASK, as in TiKV's fail-rs: the task runs on P percent of hits,
// and at most N times.
//
//	crash      end the process immediately, as kill -9 does
//	pause      wait until the point is given a new action
//	sleep(MS)  wait for MS milliseconds, or until the point is given a new action
//	fail       return ErrInjected, which the code treats like a disk error
//	off        nothing
//
// Fail points are always compiled in. A nil Set has none, in which case a hit costs one comparison.
// There is no global Set, so each node in a process has its own.
//
// # Example
//
//	points := failpoint.NewSet([]string{"after-write"}, log, crash)
//	err := points.Enable("after-write", "10%3*fail")
//	...
//	if err := points.Hit("after-write"); err != nil {
//		return err
//	}
package failpoint
