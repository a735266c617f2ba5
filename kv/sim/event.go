// Events: everything that will happen, ordered by virtual time (simkit.Queue).

package sim

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/scheduler/cluster"
)

type eventKind uint8

const (
	evTurn        eventKind = iota + 1 // a store's loop runs because its next tick is due
	evEffect                           // an effect's duration has elapsed
	evDeliver                          // a message arrives at a store
	evJob                              // a background job continues
	evRequest                          // a client's request arrives at a store
	evLeaseRead                        // a reader relying on a lease takes its engine snapshot
	evSwapWrite                        // a swap writes, some time after its read
	evReply                            // a reply arrives at a client
	evDeadline                         // a call has reached its deadline
	evRetry                            // a client retries a request
	evNextCall                         // a client starts its next call
	evCancel                           // a store learns that a request was cancelled
	evResume                           // a paused process resumes
	evRestart                          // a crashed process restarts
	evTransactor                       // a client running transactions resumes
	evReports                          // leaders report to the scheduler
	evReport                           // a report arrives at the scheduler
	evStaleChecks                      // stores ask the scheduler about their peers
	evPatrol                           // the balancer inspects the regions
	evNemesis                          // the nemesis acts
	evLiveness                         // the faults end
	evDecision                         // the next decision in a replayed trace
	evReplayed                         // does nothing but advance time, for example to the end of a replay
)

// event is something that happens to a process, a call or a client. Events for an earlier
// incarnation of a process are ignored. Each kind of event sets only the fields it needs.
type event struct {
	kind        eventKind
	client      int // the client's number, for evNextCall
	process     *process
	incarnation int
	attempt     *attempt
	call        *call
	transactor  *transactor
	job         job
	message     *replica.Message
	report      *cluster.RegionInfo
}

// job is a background task in a process. Each step schedules the next.
type job interface{ step() }

// oneStep is a job with a single step.
type oneStep func()

func (f oneStep) step() { f() }
