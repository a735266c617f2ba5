// Redis is a front: a server with no data of its own. It speaks the Redis 7.0 protocol and stores
// the data in a TinyKV cluster. Each command or MULTI block is one transaction. See
// doc/applications/redis.md in the guide.
//
//	protocol.go      bytes ──► commands, replies ──► bytes
//	session.go       one connection: MULTI, WATCH
//	commands.go      the table of commands
//	transaction.go   commands ──► one transaction: latches, and locks against write skew
//	layout.go        Redis's keys ──► our pairs
//	sweep.go         frees the space of deleted and expired keys
//
// The commands themselves are in keys.go, strings.go, hashes.go, sets.go, lists.go, sorted_sets.go
// with score_index.go and rank_tree.go, scan.go, key_count.go and server.go.
//
// # Invariants
//
//  1. A front holds no data. Any number of fronts may serve one cluster.
//  2. Each Redis key has one meta pair in the cluster, and every change to the key writes that
//     pair. A transaction that writes also locks every meta pair it has read, and the gaps if it
//     has listed keys. This makes transactions serializable, even though the cluster provides only
//     snapshot isolation.
//  3. The current time comes from the transaction's start timestamp, so all fronts agree on what
//     has expired. A command that finds a key expired deletes it.
//  4. A command that returns an error has changed nothing, unless the error is UNDETERMINED.
//
// # What it leaves out
//
// Blocking commands, pub/sub, streams, bitmaps, scripts, and authentication.
package main

import (
	"tinykv/examples/internal/front"
	"tinykv/kv/client"
)

func main() {
	front.Main("redis", "6380", "redis-cli -p %s", layoutVersion,
		func(c *client.Client) front.Server { return newServer(c) })
}
