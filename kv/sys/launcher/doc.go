// Package launcher runs servers as child processes, for "kv play", tests and benchmarks. It also
// builds them, and reserves their ports.
//
//	Start ──► standard output: a line "ready NAME=VALUE ..." when the server serves ──► AwaitReady
//	          standard error:  appended to a file                                   ──► Log, LastLine
//	          standard input:  a pipe that closes when this process ends            ──► ExitWithParent, in the server
//
// The package imports only the standard library. So modules that link TiKV's protocol types can use
// it, too (kv/tests/interop).
//
// # Invariants
//
//  1. After Kill or Stop the process has ended.
//  2. No server outlives this process, even if this process is killed. On systems other than Linux,
//     that needs a server that calls ExitWithParent and is not paused.
//  3. Two reservations never have the same port, even in different processes.
//
// # Example
//
//	p, err := launcher.Start(launcher.Program{Command: []string{"bin/kv"}}, "store.log", "serve", "--data-dir", "data")
//	defer p.Kill()
//	fields, err := p.AwaitReady(ctx) // fields["scheduler"] is the address for clients
//	err = p.Stop(ctx)
package launcher
