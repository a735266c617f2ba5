// Package together contains the final step of a project: a simulated cluster that runs all of a
// student's stages together, under every kind of fault. Run it with "make soak STAGE=all".
//
// A stage's graded tests take all later stages from the reference and pick the faults relevant to
// that stage. These tests do neither and award no points. They log what the code has survived, and
// the command reports the totals.
//
// The simulator has its own engine and serves requests itself, so the project 1 engine, the gRPC
// server and its queue of lock waiters don't run here. "make play" runs those.
package together
