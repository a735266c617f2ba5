// Package page shows a running cluster in a browser: its stores, its regions across the key space,
// one region's Raft logs, the locks and versions of two keys, and what is changing and why. Each
// button runs shell commands and displays them.
//
//	GET  /         the page: index.html, style.css and the scripts, all embedded
//	GET  /events   the state as JSON whenever it changes, as server-sent events ◄── stores and scheduler
//	POST /run      {"command": "kill 2"} ──► shell ──► {"output": "OK"}
//
// # Invariants
//
//  1. What the page draws is a function of a single State, which newState builds from reports
//     without I/O. Locks and versions are the output of the shell's mvcc command.
//  2. The page adds no commands of its own: anything a button does can also be typed in the shell.
//  3. Stores are polled only while the page is open in a browser.
//  4. Another website can neither read the state nor run a command, even if it knows the address.
//
// # Example
//
//	handler := page.New(page.Config{Cluster: c, Scheduler: s, Run: run})
//	go listener.NewHTTPServer(handler, nil).Serve(lis) // on 127.0.0.1 only
package page
