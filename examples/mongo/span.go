// Spans: ranges of ids, of values, or of keys in the cluster.

package main

import "tinykv/kv/client"

// span is the strings s with start <= s < end. It is empty if start >= end.
type span struct{ start, end string }

// direction is the order in which a span is read.
type direction bool

const (
	ascending  direction = false
	descending direction = true
)

// allValues holds the sort key of every value.
var allValues = span{emptyArrayKey, afterAll}

// startingWith returns the span of prefix, alone or followed by sort keys.
func startingWith(prefix string) span { return span{prefix, prefix + afterAll} }

// comparedTo returns the sort keys that can satisfy $gt, $gte, $lt or $lte with the operand. They
// all have the operand's type, which is the first byte of a sort key.
func comparedTo(op string, operand any) span {
	key := sortKey(operand)
	equal, sameType := startingWith(key), span{key[:1], string([]byte{key[0] + 1})}
	switch op {
	case "$gt":
		return span{equal.end, sameType.end}
	case "$gte":
		return span{equal.start, sameType.end}
	case "$lt":
		return span{sameType.start, equal.start}
	}
	return span{sameType.start, equal.end}
}

func (s span) isEmpty() bool { return s.start >= s.end }

func (s span) contains(key string) bool { return s.start <= key && key < s.end }

func (s span) intersect(t span) span { return span{max(s.start, t.start), min(s.end, t.end)} }

// under returns the span with prefix in front of each of its strings.
func (s span) under(prefix string) span { return span{prefix + s.start, prefix + s.end} }

// widen returns a span whose bounds are short enough for a key. If s holds a string, the result
// holds that string truncated to the given length, alone or followed by a sort key.
func (s span) widen(bytes int) span {
	if len(s.end) > bytes {
		s.end = s.end[:bytes] + afterAll
	}
	return span{truncate(s.start, bytes), s.end}
}

// cutAfter splits the span in two: the part that is read up to and including key, and the rest.
func (s span) cutAfter(key string, d direction) (read, rest span) {
	if d == ascending {
		return s.intersect(span{s.start, key + "\x00"}), s.intersect(span{key + "\x00", s.end})
	}
	return s.intersect(span{key, s.end}), s.intersect(span{s.start, key})
}

// options returns the options for scanning a span of keys that isn't empty.
func (s span) options(d direction) client.ScanOptions {
	if d == descending {
		return client.ScanOptions{Start: []byte(s.end), End: []byte(s.start), Reverse: true}
	}
	return client.ScanOptions{Start: []byte(s.start), End: []byte(s.end)}
}
