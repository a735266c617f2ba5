// Tests of the key counts behind DBSIZE.

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// keyCommands create, delete and expire keys. # stands for a random key.
var keyCommands = []string{
	"set # v", "mset # v # v # v", "set # v ex 1000", "set # v pxat 1", "del # #", "getdel #", "get #", "expire # 0",
	"persist #", "rename # #", "rpush # a", "lpop #", "rpoplpush # #", "sadd # a", "sunionstore # #", "watch #",
}

func randomKeyCommand(random *rand.Rand, commands []string) string {
	command := commands[random.IntN(len(commands))]
	for strings.Contains(command, "#") {
		command = strings.Replace(command, "#", fmt.Sprint("k", random.IntN(12)), 1)
	}
	return command
}

// dropCounts leaves the data as the releases without key counts stored it.
func (f fronts) dropCounts() {
	require.NoError(f, newServer(f.kv).transact(f.Context(), nil, func(tx *transaction) {
		for _, gap := range tx.scan(withPrefix(gapPrefix), ascending, gapCount) {
			tx.delete(string(gap.Key))
		}
		tx.delete(baseKey)
	}))
}

// requireExactCount runs a block that ends with DBSIZE, and compares the result with KEYS.
func (f fronts) requireExactCount(block ...string) {
	replies := f.during(func() {}, append(block, "dbsize", "keys *")...)
	listed, _, _ := strings.Cut(string(replies[len(block)+1]), "\r\n") // the array's header
	require.Equal(f, reply(":"+listed[1:]+"\r\n"), replies[len(block)], "after %q; -seed %d", block, *seed)
}

func TestDBSizeAgreesWithKeys(t *testing.T) {
	f := startFronts(t)
	random := rand.New(rand.NewPCG(*seed, 0))
	inBlocks := keyCommands[:len(keyCommands)-1] // without WATCH
	for step := range 120 {
		f.do(randomKeyCommand(random, keyCommands))
		f.do(randomKeyCommand(random, keyCommands))
		if step%20 == 10 {
			f.dropCounts()
			require.NoError(t, newServer(f.kv).Rebuild(t.Context()))
		}
		database := fmt.Sprint("select ", random.IntN(2))
		f.requireExactCount(database, randomKeyCommand(random, inBlocks), randomKeyCommand(random, inBlocks))
	}
}

func TestBaseIsExactThoughKeysChangeWhileItIsComputed(t *testing.T) {
	f := startFronts(t)
	f.do(withMany("mset", "k%d v", 2000))
	f.dropCounts()
	var writers sync.WaitGroup
	for writer := range uint64(3) {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(*seed, writer))
			for range 30 {
				f.do(randomKeyCommand(random, keyCommands))
			}
		})
	}
	require.NoError(t, newServer(f.kv).Rebuild(t.Context()))
	writers.Wait()
	require.Len(t, storedPairs(t, f.kv, baseKey), 1)
	f.requireExactCount()
}

func TestDBSizeScansOnlyTheGaps(t *testing.T) {
	const size = 3 * gapCount
	s := startScanCounter(t)
	s.do(withMany("mset", "k%d v", size))
	s.pairs.Store(0)
	assert.Equal(t, integer(size), s.do("dbsize"))
	assert.LessOrEqual(t, s.pairs.Load(), int64(gapCount))
}

func TestBlockThatWritesDoesNotCountAKeyRemovedBeforeItsWrite(t *testing.T) {
	for _, remove := range []string{"del old", "set old 1 pxat 1"} {
		t.Run(remove, func(t *testing.T) {
			f := startFronts(t)
			f.do("set old 1")
			replies := f.during(func() {
				f.do(remove)
				require.Equal(t, integer(0), f.do("exists counted"), "the block must come after this command")
			}, "dbsize", "set counted 1")
			assert.Equal(t, integer(0), replies[0])
		})
	}
}

func TestKeyCountedAsExpiredStaysExpired(t *testing.T) {
	f := startFronts(t)
	f.do("set k v pxat 1")
	require.Equal(t, integer(0), f.do("dbsize"))
	assert.Empty(t, storedPairs(t, f.kv, metaPrefix))
}

func TestOverwritingAKeyLeavesItsGapAlone(t *testing.T) {
	f := startFronts(t)
	f.do("set k 1")
	require.NoError(t, newServer(f.kv).transact(t.Context(), nil, func(tx *transaction) {
		c := tx.newCall(&options{})
		c.setString(c.lookup("k"), "2", 0)
		c.save()
		assert.Empty(t, tx.unsavedCounts)
	}))
}
