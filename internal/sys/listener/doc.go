// Package listener accepts connections for the servers of a process, and bounds how many are open
// at the same time.
//
//	clients ──► Accept ── below the limit ──► gRPC server, status page
//	                  └── at the limit ────► closed, counted, logged
//
// A connection takes a file descriptor, and so does every file of the storage engine. A process
// that gives all of them to connections can't open its next file, and writes fail. So all servers
// of a process share one [Limit], which leaves enough descriptors for the engines.
//
// # Invariants
//
//  1. All listeners of a Limit together have at most the number of connections that NewLimit was
//     given.
//  2. Half a second after Close of a listener, none of its connections is in a handshake. A gRPC
//     server waits for handshakes when it stops, so a client that never sends anything would delay
//     the stop.
//
// # Example
//
//	limit := listener.NewLimit(listener.MaxConnections(), log)
//	lis, err := limit.Listen("127.0.0.1:20160")
//	err = grpcServer.Serve(lis)
package listener
