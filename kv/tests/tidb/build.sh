#!/bin/sh
# Builds one of TiDB's programs, unmodified, at the version in go.mod:  sh build.sh tidb-server OUTPUT-DIRECTORY
set -eu
case ${1-} in
tidb-server) package=cmd/tidb-server ;;
tidb-lightning) package=lightning/cmd/tidb-lightning ;;
br) package=br/cmd/br ;;
*) echo "specify a program: tidb-server, tidb-lightning or br" >&2; exit 1 ;;
esac
package=github.com/pingcap/tidb/$package
mkdir -p "$2"
output=$(cd "$2" && pwd)/$1
cd "$(dirname "$0")"
# Different flags would recompile everything. Omitting debug information saves time and space.
export GOFLAGS='-trimpath -buildvcs=false' GOWORK=off GOGC=400

trap 'rm -f "$output.log"' EXIT
echo "building $1. The first build downloads TiDB. Compiling it" >&2
echo "takes about 9 minutes on two cores; TIDB=path uses your own binary" >&2
if ! packages=$(go list -deps "$package" 2>"$output.log"); then
	echo "cannot download TiDB ($(grep -v '^go: downloading' "$output.log" | head -n 1 | cut -c 1-300)): connect to a network, or set TIDB=path" >&2
	exit 1
fi
rm -f "$output"
flags='-s -w'
# The source has a placeholder for the release version. go.mod pins this release's commit.
[ "$1" != tidb-server ] || flags="$flags -X github.com/pingcap/tidb/pkg/parser/mysql.TiDBReleaseVersion=v8.5.4"
# go build prints the name of each package it compiles. All other lines are errors.
go build -v -gcflags=all=-dwarf=false -ldflags="$flags" -o "$output" "$package" 2>&1 | while read -r line; do
	case $line in
	*" "*) echo "$line" ;;
	*) [ $((${n:=1} % 50)) != 0 ] || echo "  $n of at most $(echo "$packages" | grep -c .) packages"; n=$((n + 1)) ;;
	esac
done >&2
[ -x "$output" ]
