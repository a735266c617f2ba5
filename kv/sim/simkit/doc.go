// Package simkit has what all simulators share: seeds, the queue of events, shrinking, stories and
// traces. It imports no protocol.
package simkit
