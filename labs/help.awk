# Lists the targets in the clone's or a workspace's Makefile. It recognizes three kinds of lines:
#
#	## A heading
#	target: prerequisites ## what it does | OPTION=example OTHER=example
#	target/name: prerequisites ## what "make target NAME=name" does | OPTION=example
#
# The first group is printed last, so that it is still on screen when the prompt returns. With -v parent=stress, the
# script lists that target's names instead.

# Adds a command to its group, with its description starting after column width, and its options where they fit.
function show(command, width,    part, line) {
	split(substr($0, index($0, " ## ") + 4), part, / \| /)
	line = sprintf("  %-" (width - 3) "s %s", command, part[1])
	if (part[2] != "" && length(line part[2]) <= 77) line = line " [" part[2] "]"
	else if (part[2] != "") line = sprintf("%s\n%" width "s[%s]", line, "", part[2])
	text[groups] = text[groups] line "\n"
}

BEGIN { groups = 1 }

{ target = substr($0, 1, index($0, ":") - 1) }

!parent && /^## / {
	groups = ++headings
	text[groups] = substr($0, 4) "\n"
}

!parent && /^[a-z0-9%-]+:.* ## / {
	sub(/%/, stage ? stage : "1a", target)
	show("make " target, 18)
}

parent && index(target, parent "/") == 1 && / ## / {
	if (!names++) text[groups] = "make " parent " NAME=...\n"
	show(substr(target, length(parent) + 2), 16)
}

END {
	for (i = 2; i <= groups; i++) print text[i]
	printf "%s", text[1]
}
