// Patterns of load.

package load

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// Pattern says when requests are sent. It is an open loop if it has a Rate, and a closed loop
// otherwise.
type Pattern struct {
	Clients int // each has at most one request in flight

	Think time.Duration // in a closed loop, a client waits a random time up to this long before each request
	Rate  int           // in an open loop, the requests that arrive per second

	// The load ends after this many Operations or, if that is 0, after Duration.
	Operations int
	Duration   time.Duration

	// Grace is how long an open loop waits for responses after its last arrival.
	Grace time.Duration
}

// Check returns an error if the pattern is incomplete or mixes the two loops.
func (p Pattern) Check() error {
	switch {
	case p.Clients < 1:
		return errors.New("a load needs at least one client")
	case p.Rate < 0:
		return errors.New("a load's Rate must not be negative")
	case p.Rate > 0 && p.Think > 0:
		return errors.New("clients pause only in a closed loop: set either Rate or Think")
	case p.Rate > 0 && p.Grace <= 0:
		return errors.New("an open loop must end even if the cluster is overloaded: set Grace")
	case p.Rate > 0 && p.count() < 1:
		return errors.New("no request would arrive: raise Operations or Duration")
	}
	return nil
}

// count returns the number of arrivals in an open loop.
func (p Pattern) count() int {
	if p.Operations > 0 {
		return p.Operations
	}
	return int(p.Duration * time.Duration(p.Rate) / time.Second)
}

// Arrivals returns the times at which an open loop's requests are due, in ascending order. They are
// independent and uniform, which makes them a Poisson process with exactly the given rate. Unlike
// exponential gaps, this needs no floats, which differ between machines.
func (p Pattern) Arrivals(seed uint64) []time.Duration {
	random := rand.New(rand.NewPCG(seed, 0xa221)) // the constant is arbitrary
	arrivals := make([]time.Duration, p.count())
	length := time.Duration(len(arrivals)) * time.Second / time.Duration(p.Rate)
	for i := range arrivals {
		arrivals[i] = time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(arrivals)
	return arrivals
}
