// Sending commands in rounds. A round divides a call's keys into parts, one per region, and sends a
// command for each part. Keys that get no result are resent in the next round.

package txncluster

import (
	"bytes"
	"slices"
	"strconv"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// Cluster implements percolator.Cluster for one client. A simulation may change its fields before
// the first call.
type Cluster struct {
	Network
	Functions Functions

	// FormatTS formats a timestamp for Command.Text.
	FormatTS func(ts uint64) string
	// Cover records that a run has reached a coverage point.
	Cover func(point string)
	// AdjustPrewrite may modify a part of a prewrite before it is sent. repeated is true if the
	// keys were part of an earlier round.
	AdjustPrewrite func(part *txn.PrewriteRequest, repeated bool)

	allKeys [][]byte
}

var _ percolator.Cluster = (*Cluster)(nil)

// New returns the cluster behind a network. allKeys lists the keys that transactions use, in order.
// A call on a range goes to the regions that hold these keys.
func New(network Network, allKeys [][]byte) *Cluster {
	return &Cluster{
		Network:        network,
		Functions:      Reference(),
		FormatTS:       func(ts uint64) string { return strconv.FormatUint(ts, 10) },
		Cover:          func(string) {},
		AdjustPrewrite: func(*txn.PrewriteRequest, bool) {},
		allKeys:        allKeys,
	}
}

// outcome is the result of all rounds of a call.
type outcome struct {
	done       []Reply  // the parts that succeeded
	unanswered [][]byte // the keys from replies with Unanswered set
	err        error    // the first error
}

// send sends a command to each region that holds any of the keys, until every part succeeds or one
// fails. build returns the command for one part. Its repeated argument is true in every round but
// the first.
func (c *Cluster) send(keys [][]byte, build func(part [][]byte, repeated bool) *Command) (out outcome) {
	// The caller may have taken its keys from a map, whose order must not affect the run.
	keys = slices.SortedFunc(slices.Values(keys), bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	for attempt := 0; len(keys) > 0 && out.err == nil; attempt++ {
		replies := c.Round(attempt, keys, func(part [][]byte) *Command { return build(part, attempt > 0) })
		keys = nil // collects the keys for the next round
		for _, reply := range replies {
			if reply.Unanswered {
				out.unanswered = append(out.unanswered, reply.Keys...)
			}
			switch {
			case reply.Again:
				keys = append(keys, reply.Keys...)
			case reply.Err == nil:
				out.done = append(out.done, reply)
			case out.err == nil:
				out.err = reply.Err
			}
		}
	}
	return out
}

// sendToAll is like send, for a command that is the same in every round. It returns the results of
// the successful parts and the first error.
func sendToAll[T any](c *Cluster, keys [][]byte, build func(part [][]byte) *Command) (results []T, err error) {
	out := c.send(keys, func(part [][]byte, _ bool) *Command { return build(part) })
	for _, reply := range out.done {
		result, _ := reply.Result.(T) // nil for a command with no result
		results = append(results, result)
	}
	return results, out.err
}

// sendToFirst sends a command only to the region that holds keys[0], retrying until it succeeds or
// fails. The command covers all the given keys in that region; Reply.Keys lists them.
func (c *Cluster) sendToFirst(keys [][]byte, build func(part [][]byte) *Command) Reply {
	isFirst := func(part [][]byte) bool { return bytes.Equal(part[0], keys[0]) }
	buildFirst := func(part [][]byte) *Command {
		if !isFirst(part) {
			return nil
		}
		return build(part)
	}
	for attempt := 0; ; attempt++ {
		for _, reply := range c.Round(attempt, keys, buildFirst) {
			if isFirst(reply.Keys) && !reply.Again {
				return reply
			}
		}
	}
}

func contains(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(other, key) })
}

// filter returns a new slice of the matching items.
func filter[T any](items []T, matches func(T) bool) (kept []T) {
	for _, item := range items {
		if matches(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

// without returns the keys that are not in part.
func without(keys, part [][]byte) [][]byte {
	return filter(keys, func(key []byte) bool { return !contains(part, key) })
}

// successor returns the smallest key greater than key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
