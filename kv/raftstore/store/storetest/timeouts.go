// Election timeouts that a test controls through a store's random source.

package storetest

import (
	"math"
	"math/rand/v2"
	"sync"

	"tinykv/raft"
)

// constant is a random source that always returns its own value.
type constant uint64

// Uint64 implements rand.Source.
func (c *constant) Uint64() uint64 { return uint64(*c) }

// drawLongestTimeouts makes the store's peers draw the longest election timeout from now on.
func (s *Store) drawLongestTimeouts() {
	base := s.electionTicks()
	s.random = numberFor(base, 2*base-1, math.MaxUint64)
}

// drawShortTimeouts makes them draw the timeout a quarter of the way into the range.
func (s *Store) drawShortTimeouts() {
	const quarter = 1<<62 + 1<<30 // in both the high and the low 32 bits
	base := s.electionTicks()
	s.random = numberFor(base, base+base/4, quarter)
}

// numbers caches the results of numberFor.
var numbers sync.Map

// numberFor returns a number from which Raft derives the given election timeout. The guess is
// correct for rand.IntN, but Raft may draw the timeout in any way, so numberFor tries numbers on a
// node. If none works, it returns the guess.
func numberFor(electionTicks, timeout int, guess constant) constant {
	key := [2]int{electionTicks, timeout}
	if known, ok := numbers.Load(key); ok {
		return known.(constant)
	}
	const maxTries = 1000
	others := rand.NewPCG(1, 1)
	result, candidate := guess, guess
	for range maxTries {
		if hasTimeout(electionTicks, timeout, candidate) {
			result = candidate
			break
		}
		candidate = constant(others.Uint64())
	}
	numbers.Store(key, result)
	return result
}

// hasTimeout reports whether a node with this random source campaigns after exactly timeout ticks.
func hasTimeout(electionTicks, timeout int, source constant) bool {
	disk := raft.NewMemoryStorage()
	disk.Bootstrap(raft.ConfState{Voters: []uint64{1, 2}})
	node, err := raft.NewRawNode(raft.Config{
		ID: 1, Storage: disk, ElectionTicks: electionTicks, HeartbeatTicks: 1, Rand: rand.New(&source),
	})
	if err != nil {
		return false
	}
	for ticks := 1; ticks <= timeout; ticks++ {
		node.Tick()
		if node.Status().SoftState.State != raft.StateFollower {
			return ticks == timeout
		}
	}
	return false
}
