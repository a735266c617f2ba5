#!/bin/sh
# What make needs to find out before it runs the go command.
#
#	go.sh toolchain 1.27.5      prints the GOTOOLCHAIN to use if the installed Go is later than 1.27, and else nothing
#	go.sh download DIR          downloads what the module in DIR needs, or says in one line why it can't
#	go.sh pattern RUN PKG...    prints the -run pattern for RUN, or fails if RUN names a test that the packages lack
set -eu
help='see "What you need" in README.md'

# say prints a message. On a terminal, it wraps lines at spaces.
say() {
	if [ -t 2 ]; then echo "$*" | fold -s; else echo "$*"; fi >&2
}

fail() {
	say "$*"
	exit 1
}

# minor prints the minor version (26) of the first string like 1.26 or go1.26.8 in its input.
minor() { sed -n 's/^[^0-9]*1\.\([0-9][0-9]*\).*/\1/p'; }

# This is the installed version, not one that Go would switch to. It is empty if Go isn't installed.
installed=$(GOTOOLCHAIN=local go version 2>/dev/null | minor)

toolchain() {
	[ "${installed:-0}" -gt "$(echo "$1" | minor)" ] || return 0
	# The user's choice wins, even if it was made with go env -w.
	grep -qs '^GOTOOLCHAIN=.' "$(GOTOOLCHAIN=local go env GOENV)" && return 0
	say "using Go $1, the newest version tested with TinyKV; GOTOOLCHAIN=local uses your 1.$installed"
	echo "go$1"
}

download() {
	cd "$1"
	needed=$(grep '^go ' go.mod | minor)
	[ -n "$installed" ] || fail "TinyKV needs Go 1.$needed or newer, but go is not in the PATH: $help"
	GOPROXY=off go mod download 2>/dev/null && return 0

	# An older Go is fine as long as it can download a newer one and switch to it.
	[ "$installed" -ge "$needed" ] || [ "$(go version 2>/dev/null | minor)" -ge "$needed" ] 2>/dev/null ||
		fail "TinyKV needs Go 1.$needed or newer, but you have 1.$installed: $help"

	say "downloading Go modules; if this takes more than a few minutes, $help"
	messages=$(go mod download 2>&1) && return 0

	# Go repeats the error for each module, and one error may span several lines.
	reason=$(echo "$messages" | grep -v '^go: downloading ' | awk 'NR > 1 && /^go: / { exit } { $1 = $1; printf "%s ", $0 }')
	case $reason in
	*go.mod:[0-9]*) fail "${reason}(git diff go.mod shows your changes)" ;;
	*) fail "the download failed: ${reason}(you can set GOPROXY to a nearby mirror: $help)" ;;
	esac
}

# tests_in prints the names of the tests in the given packages without compiling anything.
tests_in() {
	go list -e -f '{{range .TestGoFiles}}{{println (print $.Dir "/" .)}}{{end}}
{{range .XTestGoFiles}}{{println (print $.Dir "/" .)}}{{end}}' "$@" | while IFS= read -r file; do
		[ -z "$file" ] || sed -nE 's/^func ((Test|Fuzz|Example)[^( ]*) *\(.*/\1/p' "$file"
	done
}

# RUN has the same meaning here as in selectTests (labs/cmd/labs/run.go): a list of test names or a regular expression.
pattern() {
	run=$1
	shift
	case $run in '' | '^$') echo "$run" && return ;; esac # all tests, or deliberately none
	tests=$(tests_in "$@")
	set -f
	names='' unknown=''
	for name in $(printf '%s\n' "$run" | tr , ' '); do
		names="$names|$name"
		echo "$tests" | grep -qxF -e "$name" || unknown=${unknown:-$name}
	done
	if [ -n "$names" ] && [ -z "$unknown" ]; then
		echo "^(${names#|})\$"
		return
	fi
	case $run in *[,\ ]*) fail "there is no test named ${unknown:-$run} in $*" ;; esac
	# The part after a slash selects subtests, which aren't known until the test runs.
	echo "$tests" | grep -qE -e "${run%%/*}" || fail "RUN=$run matches no test in $*"
	printf '%s\n' "$run"
}

"$@"
