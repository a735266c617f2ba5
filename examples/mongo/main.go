// Mongo is a front, a server with no data of its own. It speaks the MongoDB protocol and stores the
// documents in a TinyKV cluster. Each command is either one transaction or part of its session's
// transaction. The guide covers it in doc/applications/mongo.md.
//
//	wire.go       bytes ──► command documents, replies ──► bytes
//	server.go     the table of commands
//	sessions.go   MongoDB's transactions ──► ours
//	read.go       find, cursors, counts
//	write.go      insert, update, delete, drop
//	filter.go     which documents match
//	update.go     how a document changes
//	layout.go     documents ──► our pairs, and the order of values
//
// # Invariants
//
//  1. A field, operator or type that the front doesn't implement is rejected, never ignored.
//  2. A transaction is committed at most once, no matter how many times the driver asks.
//  3. An error is labelled TransientTransactionError only if the transaction definitely had no
//     effect.
//
// # What it leaves out
//
// Indexes other than _id, aggregation beyond counting, Decimal128, collations, change streams,
// snapshot sessions, and authentication.
package main

import (
	"tinykv/examples/internal/front"
	"tinykv/kv/client"
)

func main() {
	front.Main("mongo", "27018", "mongosh --port %s", func(c *client.Client) front.Server { return newServer(c) })
}
