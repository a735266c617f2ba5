// Commands that iterate over many keys or fields: the SCAN family, KEYS and FLUSHDB.

package main

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"tinykv/kv/client"
)

// existing takes the meta pairs found by a scan and returns objects for the keys that exist. It
// omits expired keys and the placeholders that WATCH stores for missing keys. It records the pairs
// as read, so the transaction locks them, and all gaps, if it writes.
func (c *call) existing(pairs []client.Pair) (objects []*object) {
	c.t.listed = true
	for _, pair := range pairs {
		c.t.metas[string(pair.Key)] = pair.Value
		c.t.read = append(c.t.read, pair.Key)
		if o := c.object(string(pair.Key)); o.exists() {
			objects = append(objects, o)
		}
	}
	return objects
}

// everyKey returns the keys whose meta pairs have the given prefix.
func (c *call) everyKey(prefix table) []*object {
	return c.existing(c.t.scan(withPrefix(string(prefix)), ascending, math.MaxInt))
}

func keys(c *call) reply {
	var names []string
	for _, o := range c.everyKey(keysOf(c.db)) {
		if name := keysOf(c.db).name([]byte(o.metaKey)); matches(c.args[0], name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return bulks(names)
}

// flush implements FLUSHDB and FLUSHALL.
func flush(c *call) reply {
	mode := strings.ToLower(strings.Join(c.args, " "))
	if len(c.args) > 0 && mode != "sync" && mode != "async" {
		return c.refuse(errSyntax)
	}
	prefix := keysOf(c.db)
	if c.name == "flushall" {
		prefix = metaPrefix
	}
	for _, o := range c.everyKey(prefix) {
		c.replace(o, meta{})
	}
	return ok
}

// scanOptions are the arguments that follow a scan's cursor.
type scanOptions struct {
	count   int64
	pattern string
	kind    *string // the TYPE option's argument; nil means any type
}

// cursor parses a scan cursor, which is the hash at which the scan resumes. Like Redis, it accepts
// a sign and the empty string.
func (c *call) cursor(text string) int64 {
	n, err := strconv.ParseUint(strings.TrimLeft(text, "+-"), 10, 64)
	c.refuseIf(err != nil && text != "", "ERR invalid cursor")
	return int64(min(n, 1<<hashBits))
}

func (c *call) scanOptions(args []string) scanOptions {
	opts := scanOptions{count: 10, pattern: "*"}
	for pair := range slices.Chunk(args, 2) {
		switch option := strings.ToLower(pair[0]); {
		case len(pair) < 2:
			c.refuse(errSyntax)
		case option == "count":
			opts.count = c.int(pair[1])
			c.refuseIf(opts.count < 1, errSyntax)
		case option == "match":
			opts.pattern = pair[1]
		case option == "type" && c.name == "scan":
			opts.kind = &pair[1]
		default:
			c.refuse(errSyntax)
		}
	}
	return opts
}

// page returns up to count pairs from a table whose names have a hash >= cursor. The second result
// is the cursor for the next page: the hash of the first name not returned, or 0 if there is none.
func (c *call) page(names table, cursor, count int64) (pairs []client.Pair, next reply) {
	count = min(max(count, 1), math.MaxInt32)
	pairs = c.t.scan(names.from(cursor), ascending, count+1) // the extra pair begins the next page
	if int64(len(pairs)) <= count {
		return pairs, bulk("0")
	}
	firstLeft := names.name(pairs[count].Key)
	return pairs[:count], bulk(strconv.FormatInt(hashOf(firstLeft), 10))
}

func scanKeys(c *call) reply {
	cursor := c.cursor(c.args[0])
	opts := c.scanOptions(c.args[1:])
	pairs, next := c.page(keysOf(c.db), cursor, opts.count)
	var names []string
	for _, o := range c.existing(pairs) {
		name := keysOf(c.db).name([]byte(o.metaKey))
		hasKind := opts.kind == nil || strings.EqualFold(*opts.kind, o.kind.String())
		if matches(opts.pattern, name) && hasKind {
			names = append(names, name)
		}
	}
	return array(next, bulks(names))
}

// scanFields returns the handler for HSCAN, SSCAN or ZSCAN.
func scanFields(k kind) handler {
	return func(c *call) reply {
		cursor := c.cursor(c.args[1])
		o := c.collection(c.args[0], k)
		if !o.exists() {
			return array(bulk("0"), array())
		}
		opts := c.scanOptions(c.args[2:])
		pairs, next := c.page(o.fields(), cursor, opts.count)
		var items []string
		for _, pair := range pairs {
			switch name := o.fields().name(pair.Key); {
			case !matches(opts.pattern, name):
			case k == kindHash:
				items = append(items, name, string(pair.Value))
			case k == kindSortedSet:
				score := decodeScore(string(pair.Value))
				items = append(items, name, formatScannedScore(score))
			default:
				items = append(items, name)
			}
		}
		return array(next, bulks(items))
	}
}

func sortedNames(fields map[string]string) []string { return slices.Sorted(maps.Keys(fields)) }

// matches reports whether a name matches a pattern with *, ?, [a-z], [^a-z] and \. On a mismatch it
// backtracks only to the last star, so no pattern takes more than len(pattern) * len(name) steps.
func matches(pattern, name string) bool {
	if name == "" {
		// In Redis, "**" doesn't match the empty name. "*" does, because Redis treats that pattern
		// as "no filter".
		return pattern == "" || pattern == "*"
	}
	// afterStar is the pattern after the last star, and retry is the part of the name that this
	// star hasn't consumed. On a mismatch, the star consumes one more byte.
	var afterStar, retry string
	starred := false
	for name != "" {
		if rest, found := strings.CutPrefix(pattern, "*"); found {
			pattern = rest
			afterStar = rest
			retry = name
			starred = true
		} else if rest, matched := matchByte(pattern, name[0]); matched {
			pattern, name = rest, name[1:]
		} else if starred {
			retry = retry[1:]
			pattern, name = afterStar, retry
		} else {
			return false
		}
	}
	return strings.Trim(pattern, "*") == ""
}

// matchByte matches b against the first item in a pattern and returns the rest of the pattern.
func matchByte(pattern string, b byte) (rest string, matched bool) {
	switch {
	case pattern == "":
		return "", false
	case pattern[0] == '\\' && len(pattern) > 1:
		return pattern[2:], pattern[1] == b
	case pattern[0] != '[':
		return pattern[1:], pattern[0] == b || pattern[0] == '?'
	}

	// The item is a character class. Each part is an escaped byte, a range such as a-z, or a plain
	// byte.
	class, negated := strings.CutPrefix(pattern[1:], "^")
	for class != "" && class[0] != ']' {
		low := class[0]
		high := class[0]
		length := 1
		if class[0] == '\\' && len(class) > 1 {
			low = class[1]
			high = class[1]
			length = 2
		} else if len(class) > 2 && class[1] == '-' {
			low = min(class[0], class[2])
			high = max(class[0], class[2])
			length = 3
		}
		class = class[length:]
		if low <= b && b <= high {
			matched = true
		}
	}
	return strings.TrimPrefix(class, "]"), matched != negated
}
