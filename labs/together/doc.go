// Package together has the ending of a project: a simulated cluster that runs all of a student's
// stages together, under every kind of fault. The command is "make soak STAGE=all".
//
// The graded tests of a stage take all later stages from the reference, and choose the faults that
// the stage is about. These tests do neither, and give no points. They log what the code has
// survived, and the command adds that up.
//
// The simulator has its own engine and serves requests itself. So the engine of project 1, the
// gRPC server and its queue of lock waiters don't run here: "make play" runs those.
package together
