#!/usr/bin/env bash
# Writes the files that the examples' released_test.go load. Never write an existing file again: add new ones for each
# new layout. It needs redis-cli, and node with the package mongodb in NODE_PATH.
#
#	bash write.sh TINYKV DIRECTORY
#
# DIRECTORY holds the front ends of commit 230b4958 as redis-1.0.0 and mongo-1.0.0, and those of commit c0a22a3f as
# redis-1.1.0 and mongo-1.1.0. Each file is a script for "tinykv shell" that stores the pairs that they wrote.
set -euo pipefail
tinykv=$(realpath "$1") fronts=$(realpath "$2") out=$(realpath "$(dirname "$0")") work=$(mktemp -d) store= front=
trap 'kill $store $front; wait; rm -rf "$work"' EXIT
cd "$work"
scheduler=127.0.0.1:29479 port=29418

start() {
	"$@" >ready 2>>log &
	started=$!
	timeout 60 sh -c 'until grep -q ready ready; do sleep 0.1; done'
	rm ready
}
empty_store() {
	[ -z "$store" ] || { kill $store && wait $store; }
	start "$tinykv" serve --data-dir "$(mktemp -d -p .)" --addr 127.0.0.1:29460 --status-addr 127.0.0.1:29480 \
		--scheduler-addr $scheduler
	store=$started
}
# through runs a command against a front end, and then stops that front end.
through() { # FRONT COMMAND...
	start "$fronts/$1" -scheduler $scheduler -addr 127.0.0.1:$port
	front=$started
	"${@:2}"
	kill $front && wait $front
	front=
}
save() { # NAME
	printf 'begin\nscan "" "" --limit 100000\nrollback\n' | "$tinykv" shell --scheduler $scheduler |
		sed -E '1s/.*/begin/; $s/.*/commit/; /^\([0-9]+ pairs\)$/d; /^(begin|commit)$/!s/^/put /' | gzip -9n >"$out/$1.gz"
}
redis() { redis-cli -p $port >>log; }
mongo() { # SCRIPT
	node -e "(async () => {
		const client = await require('mongodb').MongoClient.connect('mongodb://127.0.0.1:$port')
		const db = client.db('test'), c = db.collection('c')
		const refused = promise => promise.then(() => process.exit(1), () => {})
		$1
		await client.close()
	})()"
}

# The sorted set is large enough for a rank tree.
redis_keys() {
	redis <<-EOF
		set string text
		set expiring text exat 4000000000
		hset hash field value
		sadd set member
		rpush list a b
		zadd ranks $(for i in $(seq 0 299); do printf '%d m%d ' "$i" "$i"; done)
		select 1
		set other text
		dbsize
	EOF
}
redis_more() { redis <<<$'mset a 1 b 2 c 3 d 4\ndel string'; }

documents='await c.insertMany([...Array(20).keys()].map(i => ({_id: i, email: "user" + i, team: i % 2, tags: [i, -1]})))'
indexes='
	await c.createIndex({email: 1}, {unique: true})
	await c.createIndex({team: 1, tags: 1})
	const tokens = db.collection("tokens"), names = db.collection("names")
	await tokens.insertMany([{at: new Date(0)}, {at: new Date(4e12)}])
	await refused(tokens.createIndex({at: 1}, {unique: true, expireAfterSeconds: 60}))
	await names.insertOne({name: "a"})
	await names.createIndex({name: 1}, {unique: true})'
# Release 1.0.0 knows no indexes, so it leaves their entries as they are, and accepts a duplicate.
damage='
	await c.insertOne({_id: 20, email: "user20", team: 0, tags: [20]})
	await c.updateOne({_id: 1}, {$set: {email: "renamed"}})
	await c.deleteOne({_id: 2})
	await db.collection("names").insertOne({_id: "duplicate", name: "a"})'

empty_store
through redis-1.0.0 redis_keys
save redis-1.0.0
empty_store
through redis-1.1.0 redis_keys
save redis-1.1.0
through redis-1.0.0 redis_more
save redis-1.1.0-then-1.0.0

empty_store
through mongo-1.0.0 mongo "$documents"
save mongo-1.0.0
empty_store
through mongo-1.1.0 mongo "$documents;$indexes"
save mongo-1.1.0
through mongo-1.0.0 mongo "$damage"
save mongo-1.1.0-then-1.0.0
