// Package launcher runs servers as child processes for "tinykv play", tests and benchmarks. It also
// builds them and reserves their ports.
//
// A Process is any server:
//
//	Start ──► standard output: a line "ready NAME=VALUE ..." when the server serves ──► AwaitReady
//	          all other output: appended to a file                                  ──► Log, LastLine
//	          standard input:  a pipe that closes when this process ends            ──► ExitWithParent
//
// A Cluster manages the processes of one database. It kills, pauses, isolates and restarts them:
//
//	Cluster ──┬── tinykv scheduler, one or several
//	          └── tinykv serve, for each store ◄── its status page: who leads? which links are cut?
//
// The package imports only the standard library and talks to the servers only through their flags
// and HTTP, so kv/tests/interop can use it too. That module links TiKV's protocol types, and a
// process can't link ours as well, because they have the same names.
//
// # Invariants
//
//  1. After Kill or Stop, the process has exited.
//  2. No server outlives this process, even if this process is killed. On systems other than Linux,
//     this holds only if the server calls ExitWithParent and is not paused.
//  3. Two reservations never have the same port, even in different processes.
//  4. A server keeps its addresses as long as its cluster exists, even while the server is dead.
//
// # Example
//
//	kv, err := launcher.BuildKV(ctx, dir)
//	c, err := launcher.StartCluster(ctx, launcher.ClusterConfig{Dir: dir, Program: kv, Stores: 3})
//	defer c.Close()
//	leader, err := c.Leader(ctx) // clients connect to c.SchedulerAddr()
//	err = c.Kill(leader)
//	err = c.Restart(ctx, leader)
package launcher
