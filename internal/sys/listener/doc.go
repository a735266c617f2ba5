// Package listener accepts connections for the servers in a process and limits how many are open at
// the same time.
//
//	clients ──► Accept ── below the limit ──► gRPC server, status page
//	                  └── at the limit ────► closed, counted, logged
//
// Each connection uses a file descriptor, as does each storage engine file. A process that uses
// them all for connections can't open another file, and writes fail. All servers in a process
// therefore share one [Limit], which leaves enough descriptors for the engines.
//
// # Invariants
//
//  1. The listeners sharing a Limit together have at most the number of connections passed to
//     NewLimit.
//  2. Half a second after a listener's Close, none of its connections is still in a handshake. A
//     gRPC server waits for handshakes when it stops, so a client that never sends anything would
//     delay shutdown.
//
// # Example
//
//	limit := listener.NewLimit(listener.MaxConnections(), log)
//	lis, err := limit.Listen("127.0.0.1:20160")
//	err = grpcServer.Serve(lis)
package listener
