// Sending commands in rounds. A round divides the keys of a call into parts, one for each region,
// and sends a command for each part. Keys that get no result are sent again in the next round.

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

	// FormatTS returns a timestamp for Command.Text.
	FormatTS func(ts uint64) string
	// Cover counts that a run has reached a coverage point.
	Cover func(point string)
	// AdjustPrewrite may change a part of a prewrite before it is sent. The argument repeated is
	// true if the keys were in an earlier round.
	AdjustPrewrite func(part *txn.PrewriteRequest, repeated bool)

	allKeys [][]byte
}

var _ percolator.Cluster = (*Cluster)(nil)

// New returns the cluster behind a network. allKeys are the keys that transactions use, in order.
// A call about a range goes to the regions of these keys.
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
	done       []Reply  // the parts that have succeeded
	unanswered [][]byte // the keys of the replies with Unanswered
	err        error    // the first error
}

// send sends a command to each region of the keys, until each part has succeeded or one has failed.
// build returns the command for one part. Its argument repeated is true in every round but the
// first.
func (c *Cluster) send(keys [][]byte, build func(part [][]byte, repeated bool) *Command) (out outcome) {
	// The caller may have taken its keys from a map, whose order must not change the run.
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

// sendToAll is send for a command that is the same in each round. It returns the results of the
// parts that have succeeded, and the first error.
func sendToAll[T any](c *Cluster, keys [][]byte, build func(part [][]byte) *Command) (results []T, err error) {
	out := c.send(keys, func(part [][]byte, _ bool) *Command { return build(part) })
	for _, reply := range out.done {
		result, _ := reply.Result.(T) // a command without a result has nil
		results = append(results, result)
	}
	return results, out.err
}

// sendToFirst sends a command only to the region of keys[0], until the command has succeeded or
// failed. The command is for all of the keys that are in this region. Reply.Keys lists them.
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

// filter returns the items that match, in a new slice.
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

// successor returns the smallest key above a key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
