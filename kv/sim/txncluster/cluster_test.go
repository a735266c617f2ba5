// These tests check which commands a call sends. Commands use the notation of package scripttest:
// "commit 10 15 a1" commits key a1 at timestamp 15 for the transaction that began at 10.

package txncluster

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/scripttest"
)

// letters is a network in which keys with the same first letter share a region. It executes each
// command immediately on a single store.
type letters struct {
	Network // nil; the tests don't need timestamps
	t       *testing.T
	store   *scripttest.Store
	sent    []string // the text of every command so far
	lose    int      // which command's response to lose, counting from 1; 0 means none
}

func newLetters(t *testing.T) (*letters, *Cluster) {
	n := &letters{t: t, store: scripttest.New(t)}
	return n, New(n, keysOf("a1 a2 b1 b2"))
}

func keysOf(text string) [][]byte { return bytes.Fields([]byte(text)) }

func (n *letters) Round(_ int, keys [][]byte, build func([][]byte) *Command) (replies []Reply) {
	for len(keys) > 0 {
		part := filter(keys, func(key []byte) bool { return key[0] == keys[0][0] })
		keys = without(keys, part)
		if cmd := build(part); cmd != nil {
			replies = append(replies, n.execute(part, cmd))
		}
	}
	return replies
}

func (n *letters) execute(keys [][]byte, cmd *Command) Reply {
	snap, err := n.store.Engine.Snapshot()
	require.NoError(n.t, err)
	defer snap.Close()
	store := Store{Timestamps: &txn.Timestamps{}, Allocate: func() (uint64, error) { return 100, nil }}
	result, batch, err := cmd.Execute(snap, store)
	if err == nil && batch != nil {
		require.NoError(n.t, n.store.Engine.Write(batch, engine.Buffered))
	}
	n.sent = append(n.sent, cmd.Text)
	if len(n.sent) == n.lose {
		return Reply{Keys: keys, Again: true, Unanswered: true}
	}
	return Reply{Keys: keys, Result: result, Err: err}
}

// onePhase returns a prewrite that asks to commit the keys in one phase.
func onePhase(keys [][]byte) txn.PrewriteRequest {
	req := txn.PrewriteRequest{StartTS: 10, Primary: keys[0], TTL: 1000, FastCommit: txn.FastCommit{OnePC: true}}
	for _, key := range keys {
		req.Mutations = append(req.Mutations, txn.Mutation{Op: txn.OpPut, Key: key, Value: []byte("v")})
	}
	return req
}

func TestOnlyAPrewriteOfOneRegionCommitsInOnePhase(t *testing.T) {
	for keys, want := range map[string][]string{
		"a1 a2": {"prewrite 10 a1=v a2=v --primary=a1 --one-pc"},
		"a1 b1": {"prewrite 10 a1=v --primary=a1", "prewrite 10 b1=v --primary=a1"},
	} {
		n, c := newLetters(t)
		_, err := c.Prewrite(t.Context(), onePhase(keysOf(keys)))
		require.NoError(t, err)
		assert.Equal(t, want, n.sent)
	}
}

func TestUnansweredPartIsRepeatedAndNamed(t *testing.T) {
	n, c := newLetters(t)
	n.lose = 2 // the prewrite of b1
	result, err := c.Prewrite(t.Context(), onePhase(keysOf("a1 b1")))
	require.NoError(t, err)
	assert.Equal(t, []string{n.sent[0], n.sent[1], n.sent[1]}, n.sent)
	assert.Len(t, result.Parts, 2)
	assert.Equal(t, keysOf("b1"), result.UnansweredKeys)
}

func TestPrimaryIsCommittedWithItsRegionOnly(t *testing.T) {
	n, c := newLetters(t)
	n.store.Do("prewrite 10 b2=v a1=v b1=v")
	rest, err := c.CommitPrimary(t.Context(), keysOf("b2 a1 b1"), 10, 15)
	require.NoError(t, err)
	assert.Equal(t, []string{"commit 10 15 b2 b1"}, n.sent)
	assert.Equal(t, keysOf("a1"), rest)
}

// The scan reads four keys in two regions, in both directions, with page sizes from 1 to more than
// the number of keys.
func TestPagesOfAScanHaveEachKeyOnce(t *testing.T) {
	n, c := newLetters(t)
	n.store.Do("prewrite 10 a1=v a2=v b1=v b2=v")
	n.store.Do("commit 10 15 a1 a2 b1 b2")
	for _, reverse := range []bool{false, true} {
		for limit := uint32(1); limit <= 5; limit++ {
			var got [][]byte
			options := txn.ScanOptions{Limit: limit, Reverse: reverse}
			for more := true; more; {
				page, err := c.Scan(t.Context(), options, txn.Read{TS: 20})
				require.NoError(t, err)
				for _, pair := range page.Pairs {
					got = append(got, pair.Key)
				}
				options.Start = page.Next
				more = page.More
			}
			if reverse {
				slices.Reverse(got)
			}
			assert.Equal(t, c.allKeys, got, "limit %d, reverse %t", limit, reverse)
		}
	}
}

// Another transaction has locked a1, so the request for b1, in the second region, is never sent.
func TestLockingStopsAtTheFirstRegionThatFails(t *testing.T) {
	n, c := newLetters(t)
	n.store.Do("prewrite 5 a1=v")
	req := txn.LockRequest{StartTS: 10, ForUpdateTS: 10, Primary: []byte("a1"), TTL: 1000}
	req.Keys = []txn.LockKey{{Key: []byte("a1")}, {Key: []byte("b1")}}
	_, err := c.LockKeys(t.Context(), req)
	assert.ErrorAs(t, err, new(*txn.KeyIsLockedError))
	assert.Equal(t, []string{"lock 10 10 a1"}, n.sent)
}
