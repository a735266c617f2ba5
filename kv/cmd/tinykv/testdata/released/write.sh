#!/usr/bin/env bash
# Writes the files that released_test.go opens, and archives the named directories. Never write an existing archive
# again: add one for each release that changes what is stored. The archives came from their releases' programs:
#
#	bash write.sh PROGRAM 1.0.0.zip pebble badger cluster backup restoring
#	bash write.sh PROGRAM 1.1.0.zip pebble cluster
#
# Both have data directory format 7. Release 1.1.0 added the files *.synced and CHECKSUM.
set -euo pipefail
tinykv=$(realpath "$1") archive=$(realpath "$2") work=$(mktemp -d) pids=()
trap '[ ${#pids[@]} = 0 ] || kill -9 "${pids[@]}"; rm -rf "$work"' EXIT
cd "$work"
scheduler=127.0.0.1:29379

start() {
	"$tinykv" "$@" >ready 2>>log &
	pids+=($!)
	timeout 60 sh -c 'until grep -q ready ready; do sleep 0.1; done'
	rm ready
}
stop() { # SIGNAL
	kill "-$1" "${pids[@]}"
	wait 2>/dev/null
	pids=()
}
standalone() { # DIRECTORY ENGINE
	start serve --data-dir "$1" --engine "$2" --addr 127.0.0.1:29160 --status-addr 127.0.0.1:29180 \
		--scheduler-addr $scheduler
}
cluster() {
	mkdir -p cluster
	start scheduler --data-dir cluster/scheduler --addr $scheduler
	for i in 1 2 3; do
		start serve --data-dir cluster/store$i --addr 127.0.0.1:2916$i --status-addr 127.0.0.1:2918$i \
			--scheduler $scheduler
	done
	sleep 15 # each region gets its three replicas
}
shell() { "$tinykv" shell --scheduler $scheduler >/dev/null; }

# Each of the keys gets a raw value and a longer transactional one.
pairs() { # FIRST LAST
	for i in $(seq "$1" "$2"); do echo "put key$i raw$i"; done
	echo begin
	for i in $(seq "$1" "$2"); do printf 'put key%d %0300d\n' "$i" "$i"; done
	echo commit
}
# The rest overwrites and deletes keys, lets keys expire, and leaves the locks of two dead clients.
rest() {
	pairs 150 199
	cat <<-EOF
		put key100 overwritten
		delete key101
		put expired 1 --ttl 1
		put expiring 1 --ttl 3000000000
		cf lock
		put "in lock" \x00\xff
		cf write
		put "in write" ""
		cf default
		begin
		put key100 overwritten
		delete key101
		commit
		begin
		put key102 committed
		put key198 committed
		commit --die-after primary
		begin
		put key103 abandoned
		put key199 abandoned
		commit --die-after prewrite
	EOF
}

# The restart moves the first pairs into tables. The rest stay in the logs.
for engine in pebble badger; do
	standalone $engine $engine
	pairs 100 149 | shell
	stop TERM
	standalone $engine $engine
	rest | shell
	stop KILL
done

cluster
pairs 100 149 | shell
echo 'split key125' | shell
stop TERM
cluster
echo 'split key175' | shell
rest | shell
stop KILL

# The backup resolves the locks, so it is made from a copy of the cluster.
cp -R cluster killed
cluster
"$tinykv" backup backup --scheduler $scheduler
stop KILL
rm -r cluster
mv killed cluster

# A restore is killed as soon as it has announced itself, which it does just before it writes pairs.
standalone restoring pebble
"$tinykv" restore backup --scheduler $scheduler --concurrency 1 &
until curl -s "http://$scheduler/pd/api/v1/gc/safepoint" | grep -q restore; do kill -0 $!; done
kill -9 $!
curl -s "http://$scheduler/pd/api/v1/gc/safepoint" | grep -q restore # otherwise it has finished: try again
stop KILL

zip -q -9 -r -X "$archive" "${@:3}" -x '*/BALLAST'
