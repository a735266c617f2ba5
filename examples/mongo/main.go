// Mongo is a front, a server with no data of its own. It speaks the MongoDB protocol and stores the
// documents in a TinyKV cluster. Each command is either one transaction or part of its session's
// transaction. The guide covers it in doc/applications/mongo.md.
//
//	wire.go          bytes ──► command documents, replies ──► bytes
//	server.go        the table of commands
//	sessions.go      MongoDB's transactions ──► ours
//	transaction.go   a command's reads and writes
//	read.go          find, cursors, counts
//	write.go         insert, update, delete
//	catalog.go       create and drop collections and indexes
//	guard.go         keeps a write from missing such a change
//	index.go         index specifications, and the entries that keep an index unique
//	entries.go       the entries that order documents by value
//	build.go         how entries are built and removed
//	sweep.go         TTL indexes, and builds in the background
//	query.go         which documents a filter has to read
//	plan.go          which ordered entries a filter has to read
//	either.go        the same for the clauses of a $or, and for regular expressions
//	sort.go          sorts in memory
//	first.go         the first documents of a sort, from an index
//	span.go          ranges of ids, values and keys
//	filter.go        which documents match
//	regex.go         MongoDB's regular expressions
//	update.go        how a document changes
//	layout.go        documents ──► our pairs, and the order of values
//
// # Invariants
//
//  1. A field, operator or type that the front doesn't implement is rejected, never ignored.
//  2. A transaction is committed at most once, no matter how many times the driver asks.
//  3. An error is labelled TransientTransactionError only if the transaction definitely had no
//     effect.
//  4. No two documents have the same value in a unique index, and none gets a duplicate value
//     while such an index is being built.
//  5. An index never changes which documents a query selects, or their order.
//
// # What it leaves out
//
// Aggregation beyond counting, Decimal128, collations, change streams, snapshot sessions, and
// authentication.
package main

import (
	"tinykv/examples/internal/front"
	"tinykv/kv/client"
)

func main() {
	front.Main("mongo", "27018", "mongosh --port %s", layoutVersion,
		func(c *client.Client) front.Server { return newServer(c) })
}
