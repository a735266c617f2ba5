// Commands as text, in the notation of package scripttest.

package txncluster

import (
	"bytes"
	"fmt"
	"strconv"

	"tinykv/kv/txn"
)

// text returns a command's name, timestamps and keys as text.
func (c *Cluster) text(name string, keys [][]byte, timestamps ...uint64) string {
	for _, ts := range timestamps {
		name += " " + c.FormatTS(ts)
	}
	return name + keysText(keys)
}

// maxListed is the maximum number of keys that a text lists in full.
const maxListed = 26

// listText returns each item's text, preceded by a space. For a long list, it shows only the ends.
func listText[T any](items []T, textOf func(T) string) (text string) {
	if n := len(items); n > maxListed {
		return fmt.Sprintf("%s …%s (%d keys)", listText(items[:2], textOf), listText(items[n-2:], textOf), n)
	}
	for _, item := range items {
		text += " " + textOf(item)
	}
	return text
}

func keysText(keys [][]byte) string { return listText(keys, word) }

// word formats a key or value, quoting it if it contains a space. A long one is truncated.
func word(data []byte) string {
	if len(data) > maxValueText {
		return fmt.Sprintf("%.3s…(%d bytes)", data, len(data))
	}
	if bytes.ContainsRune(data, ' ') {
		return strconv.Quote(string(data))
	}
	return string(data)
}

// option returns an option preceded by a space, or "" if it is not set.
func option(name string, set bool) string {
	if !set {
		return ""
	}
	return " --" + name
}

func (c *Cluster) scanText(options txn.ScanOptions, ts uint64) string {
	return c.text("scan", nil, ts) +
		option(fmt.Sprintf("from=%q", options.Start), len(options.Start) > 0) +
		option(fmt.Sprintf("to=%q", options.End), len(options.End) > 0) +
		option("reverse", options.Reverse)
}

func (c *Cluster) statusText(req *txn.StatusRequest) string {
	return c.text("status", [][]byte{req.Primary}, req.StartTS) +
		" --caller=" + c.FormatTS(req.CallerStartTS) +
		" --now=" + c.FormatTS(req.CurrentTS) +
		option("rollback", req.RollbackIfNotExist)
}

func (c *Cluster) prewriteText(req *txn.PrewriteRequest) string {
	text := c.text("prewrite", nil, req.StartTS)
	pessimistic := req.ForUpdateTS > 0
	text += listText(req.Mutations, func(m txn.Mutation) string { return mutationText(m, pessimistic) })
	return text + " --primary=" + word(req.Primary) + option("async", req.AsyncCommit) + option("one-pc", req.OnePC)
}

// maxValueText is the length of the longest key or value that a text shows in full.
const maxValueText = 32

// mutationText returns a mutation as text, such as "a=v" for a put or "-a" for a delete. In a
// pessimistic transaction, "?" follows a key that the transaction has locked, and "(unchecked)"
// follows a key that it doesn't want checked.
func mutationText(m txn.Mutation, pessimistic bool) string {
	key := word(m.Key)
	if pessimistic && m.Check == txn.CheckLock {
		key += "?"
	} else if pessimistic && m.Check == txn.CheckNothing {
		key += "(unchecked)"
	}
	value := word(m.Value)
	if len(m.Value) > maxValueText {
		value = "long"
	}
	switch m.Op {
	case txn.OpDelete:
		return "-" + key
	case txn.OpLock:
		return "=" + key
	case txn.OpInsert:
		return "+" + key + "=" + value
	case txn.OpCheckNotExists:
		return "!" + key
	}
	return key + "=" + value
}
