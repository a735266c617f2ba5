// Package page shows a running cluster in a browser: its stores, its regions along the key space,
// the Raft logs of one region, the locks and versions of two keys, and what changes and why. Each
// button runs commands of the shell, and shows those commands.
//
//	GET  /         the page: index.html, style.css and the scripts, all embedded
//	GET  /events   the state as JSON whenever it changes, as server-sent events ◄── stores and scheduler
//	POST /run      {"command": "kill 2"} ──► shell ──► {"output": "OK"}
//
// # Invariants
//
//  1. What the page draws is a function of one State. newState makes it from reports, without I/O.
//     Locks and versions are the output of the shell's command mvcc.
//  2. The page adds no commands of its own: a user can type in the shell whatever a button does.
//  3. Stores are asked only while a browser shows the page.
//  4. Another website can neither read the state nor run a command, although it may know the
//     address.
//
// # Example
//
//	handler := page.New(page.Config{Cluster: c, Scheduler: s, Run: run})
//	go listener.NewHTTPServer(handler, nil).Serve(lis) // on 127.0.0.1 only
package page
