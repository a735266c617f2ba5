// Package simstore implements the simulated store: a store.Store with in-memory disks, and the code
// that carries out its effects. It is the counterpart of the real loop in kv/raftstore.
//
// The store.Store is called the core. In each turn, the core handles events and returns effects,
// such as a disk write or a message to send.
//
// The simulated store knows what each effect does, but never takes a step on its own. Its driver
// decides when each step happens and which faults occur between steps. Package storetest is the
// driver for handwritten test cases, and kv/sim is the driver for random runs.
//
//	the driver calls             the store does                  the Environment gets
//
//	Deliver                      adds an event to the inbox
//	Turn                         lets the core handle the
//	                             inbox, and fills Effects
//	Step, once for each effect   writes to disk, or              WroteLog, WroteData
//	                             passes something on, or         Publish, Send, Answer, ...
//	                             prepares background work        StartJob, StartStream
//	EndTurn                      calls the core's Done
//
//	Job.Step, until it is done   writes one batch, or syncs      WroteLog, WroteData
//	Job.Report                   tells the core the result       Receive
//
//	Crash, at any point          loses its memory, and maybe
//	                             unsynced writes
//
// # Invariants
//
//  1. Every effect is carried out. An unknown effect causes a panic.
//  2. Only what is on the disks survives a crash.
//  3. A data sync covers only the writes made before it starts, and takes effect when it completes.
//  4. The core learns of a failed job between turns.
//  5. The package has no clock and no randomness of its own.
package simstore
