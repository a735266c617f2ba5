# make runs this script instead of go test, which succeeds even if no tests run. The script omits packages without tests
# and prints the verdict on its last line.
# shellcheck shell=sh

passed='All tests passed.'
tab=$(printf '\t')

# The exit status of go test is lost in the pipe, so the last line carries it.
{ go test "$@" 2>&1 && echo "$passed"; } | {
	failed='' last='' ran=''
	while IFS= read -r line; do
		case $line in
		*'[no test files]') continue ;;
		*'[no tests to run]') ;;
		'ok '*) ran=yes ;;
		"$passed") [ -n "$ran" ] || line='No tests were run.' ;;
		"FAIL$tab"*)
			package=${line#"FAIL$tab"}
			failed="$failed ${package%%[ "$tab"]*}"
			;;
		esac
		printf '%s\n' "$line"
		last=$line
	done
	[ "$last" = "$passed" ] && exit
	echo "Failed:${failed:- go test, for the reason above}"
	exit 1
}
