// Package simstore is the simulated store: a store.Store with disks in memory, and the code that
// carries out its effects. It is the counterpart of the real loop in kv/raftstore.
//
// The store.Store is called the core. In each turn, the core handles events and returns effects,
// such as a write to a disk or a message to send.
//
// The simulated store knows what each effect does, but takes no step by itself. Its driver decides
// when each step happens, and which faults come between two steps. Package storetest is the driver
// for written cases, and kv/sim is the driver for random runs.
//
//	the driver calls             the store does                  the Environment gets
//
//	Deliver                      adds an event to the inbox
//	Turn                         lets the core handle the
//	                             inbox, and fills Effects
//	Step, once for each effect   writes a disk, or               WroteLog, WroteData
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
//  1. Every effect is carried out. An unknown effect panics.
//  2. A crash leaves what the disks hold, and nothing else.
//  3. A sync of the data covers only the writes before its start, and takes effect at its end.
//  4. The core learns of a failed job between two turns.
//  5. The package has no clock and no randomness of its own.
package simstore
