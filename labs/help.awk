# Lists the verbs of a Makefile, for the clone and for a workspace. It reads two kinds of line:
#
#	## A heading
#	verb: prerequisites ## what it does | OPTION=example OTHER=example

/^## / { printf "%s%s\n", groups++ ? "\n" : "", substr($0, 4) }

/^[a-z0-9%-]+:.* ## / {
	verb = substr($0, 1, index($0, ":") - 1)
	sub(/%/, stage ? stage : "1a", verb)
	split(substr($0, index($0, " ## ") + 4), part, / \| /)
	line = sprintf("  make %-11s%s", verb, part[1])
	if (part[2] == "") print line
	else if (length(line part[2]) <= 77) print line " [" part[2] "]"
	else printf "%s\n%18s[%s]\n", line, "", part[2]
}
