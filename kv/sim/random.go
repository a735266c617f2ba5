// The two kinds of randomness. The nemesis draws its decisions from one sequence, and a trace
// records them. Everything else comes from draw, and so is the same in a replay.

package sim

import (
	"math/rand/v2"
	"time"
)

// Purposes for draw. Each purpose yields different numbers for the same place.
const (
	drawMessage uint64 = iota + 1
	drawRequest
	drawReply
	drawBackoff
	drawStore
	drawSync
	drawDrift
	drawCore
	drawDisk
	drawChunk
	drawInstall
	drawRestart
	drawLeaseRead
	drawSwap
	drawLoop
	drawPreempt
	drawDiscard
	drawReport
	drawScheduler
)

// draw returns a random number that depends only on the seed and the arguments. place identifies
// one use of a purpose: for example, a message is identified by its two stores and its number on
// their link. The same place therefore gets the same number even if a decision is removed from a
// trace. The constants just mix the bits.
func (c *Cluster) draw(purpose uint64, place ...uint64) randomBits {
	h := c.seed*0x9e3779b97f4a7c15 + purpose
	for _, v := range place {
		h = (h ^ v) * 0xbf58476d1ce4e5b9
		h ^= h >> 31
	}
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return randomBits(h ^ h>>31)
}

// randomBits is one random number. Each method makes a choice from it. Use skip to make further
// choices that don't depend on the first one.
type randomBits uint64

// skip returns the number with its lowest n bits dropped.
func (b randomBits) skip(n int) randomBits { return b >> n }

// below returns a number from 0 to n-1.
func (b randomBits) below(n int) int { return int(uint64(b) % uint64(n)) }

// oneIn returns true with probability 1/n.
func (b randomBits) oneIn(n int) bool { return b.below(n) == 0 }

// upTo returns a duration less than most.
func (b randomBits) upTo(most time.Duration) time.Duration {
	return time.Duration(uint64(b) % uint64(most))
}

// pick returns one of the choices.
func pick[T any](b randomBits, choices ...T) T { return choices[b.below(len(choices))] }

// oftenLowest is a random source that makes three out of four choices 0, the lowest value.
type oftenLowest struct{ rand.Source }

// Uint64 implements rand.Source.
func (s oftenLowest) Uint64() uint64 {
	if n := s.Source.Uint64(); n%4 == 0 {
		return n
	}
	return 1000 << 32 // package rand maps this to 0 in any small range
}

// choose returns one of the choices. It is for the nemesis.
func choose[T any](c *Cluster, choices ...T) T { return choices[c.rnd.IntN(len(choices))] }

// oneIn returns true with probability 1/n. It is for the nemesis.
func (c *Cluster) oneIn(n int) bool { return c.rnd.IntN(n) == 0 }

func (c *Cluster) randomTime(most time.Duration) time.Duration {
	return time.Duration(c.rnd.Int64N(int64(most)))
}

func (c *Cluster) randomDisk() string { return choose(c, "log", "data") }

func (c *Cluster) randomStore() *process { return choose(c, c.processes...) }

func (c *Cluster) randomRegion() uint64 { return choose(c, c.model.Live...).ID }
