// Generated cluster responses, and all interleavings of two transactions.
//
// The adversary type (see adversary_test.go) generates the responses and checks every call the
// client makes. The tests set its fields to specify which keys the client has to read or commit.

package stage4d_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
)

// Package smallworld tries all interleavings of two transactions and checks snapshot isolation.
func TestSmallWorlds(t *testing.T) {
	smallworld.Check(t, "4d", smallworld.Rules{Acknowledged: honest, Other: isolated}, percolatorworld.Worlds()...)
}

// A transaction writes a few keys and then reads twice. It must ask the cluster only for keys it
// has not written.
func TestGeneratedReads(t *testing.T) {
	explain.Generate(t, "4d", 1500, func(c *explain.Case) {
		a := newAdversary(c)
		core := a.begin()

		own := map[string]*string{} // the transaction's own writes; nil means a delete
		for range c.Steps(c.IntN(3)) {
			key := explain.Pick(c, generatedKeys...)
			value := explain.Pick(c, "own", "")
			own[key] = &value
			if c.OneIn(2) {
				a.Logf("Delete(%s)", key)
				a.Must("Delete", core.Delete([]byte(key)))
				own[key] = nil
			} else {
				a.Logf("Set(%s, %q)", key, value)
				a.Must("Set", core.Set([]byte(key), []byte(value)))
			}
		}

		for range c.Steps(2) {
			// The adversary forgets the previous read.
			a.left = nil
			a.values = map[string]string{}
			a.passed = nil
			a.readTS = core.TS
			a.attempt = -1

			// Pick the keys. Those to fetch from the cluster go in a.left, and the transaction's
			// own writes go in a.values.
			var keys [][]byte
			for range c.IntN(5) {
				key := explain.Pick(c, generatedKeys...)
				keys = append(keys, explain.Input(key))
				if value, has := own[key]; !has {
					a.left = append(a.left, key)
				} else if value != nil {
					a.values[key] = *value
				}
			}
			for _, key := range a.moreKeys() {
				keys = append(keys, explain.Input(key))
				a.left = append(a.left, key)
			}

			a.Logf("BatchGet(%s)", list(names(keys)))
			unchanged := a.Unchanged("the list of keys", keys)
			got, err := core.BatchGet(c.Context(), keys)
			a.Logf("BatchGet returns")
			a.checkError(err)
			if err != nil {
				return
			}
			a.require(ownWrites, len(a.left) == 0, "the client reads "+list(a.left))
			a.Check(fmt.Sprintf("%q", got) == fmt.Sprintf("%q", a.values), fmt.Sprintf("%q", a.values), "%q", got)
			a.Rule = keepsKeys
			unchanged()
		}
	})
}

// A transaction writes random keys and commits in a random mode. Finish must then release all its
// locks, unless the outcome is unknown.
func TestGeneratedCommits(t *testing.T) {
	explain.Generate(t, "4d", 3000, func(c *explain.Case) {
		a := newAdversary(c)
		core := a.begin()

		// Pick the mode and the keys, and tell the adversary which fast commits are possible.
		mode := explain.Pick(c, percolator.TwoPhase, percolator.AsyncCommit, percolator.OnePhase)
		a.keys = slices.Clone(generatedKeys[:1+c.IntN(len(generatedKeys))])
		a.async = mode != percolator.TwoPhase
		a.onePhase = mode == percolator.OnePhase
		a.keys = append(a.keys, a.moreKeys()...)
		a.async = a.async && len(a.keys) <= 256 // a fast commit has at most 256 keys
		if c.OneIn(8) {                         // too long for a fast commit
			a.keys[len(a.keys)-1] += strings.Repeat("k", 5000)
			a.async = false
		}
		for _, key := range a.keys {
			a.Must("Set", core.Set([]byte(key), nil))
		}
		if c.OneIn(6) { // the first locked key becomes the primary
			last := len(a.keys) - 1
			a.keys[0], a.keys[last] = a.keys[last], a.keys[0]
			a.Must("LockKeys", core.LockKeys(c.Context(), []byte(a.keys[0])))
			a.locked = []string{a.keys[0]}
		}

		modeNames := []string{"OnePhase", "AsyncCommit", "TwoPhase"}
		a.Logf("Commit of %s, %s", list(a.keys), modeNames[mode])
		a.left = slices.Clone(a.keys)
		a.mayFail = true
		a.fresh = 0
		commitTS, err := core.Commit(c.Context(), mode)
		a.Logf("Commit returns %d, %.160s", commitTS, explain.Error(err))
		a.checkError(err)
		a.checkOutcome(commitTS, err)

		// Finish commits or rolls back the keys that are still locked.
		a.failure = nil
		a.outcome = "rolled back"
		if err == nil {
			a.outcome = "committed"
		} else if errors.Is(err, percolator.ErrUndetermined) {
			a.outcome = "undetermined"
		}
		a.Must("Finish", core.Finish(c.Context()))
		a.Logf("Finish returns")
		a.require(cleansUp, len(a.locked) == 0 || a.outcome == "undetermined", "Finish releases "+list(a.locked))

		// The transaction has ended, so a read fails without calling the cluster.
		a.failure = percolator.ErrEnded
		a.Logf("BatchGet(a)")
		_, err = core.BatchGet(c.Context(), [][]byte{[]byte("a")})
		a.Rule = explain.NoRule
		a.Check(errors.Is(err, percolator.ErrEnded), "ErrEnded", "%s", explain.Mismatch(err, percolator.ErrEnded))
	})
}
