// Cycles: the dependency graph and the search for the shortest cycle.

package isolation

import (
	"cmp"
	"math"
	"slices"
)

// kind is the reason why transaction A comes before transaction B.
type kind uint8

const (
	ww kind = iota // B wrote the version after A's
	wr             // B read what A wrote
	rw             // A read the version before B's
	rt             // A was committed before B began (real time)
)

func (k kind) String() string { return [...]string{"ww", "wr", "rw", "rt"}[k] }

// link is a dependency: transaction "from" comes before transaction "to".
type link struct {
	from, to int
	kind     kind
	key      string // unused for rt
	value    int    // the value written, or for wr the value read
}

// noWriter represents the writer of a key's initial state, in which the key has no value.
const noWriter = -1

// graph holds the dependencies. links[n] are the links that start at node n.
//
// The first nodes are the transactions, in history order. The remaining nodes are moments, one per
// commit. They express the real-time order with few links instead of one per pair of transactions.
// A transaction links to the moment of its commit. A moment links to the next moment and to the
// transactions that began between the two.
type graph struct {
	links [][]link
}

// add adds l as a link between two nodes. It ignores links from noWriter or from a node to itself.
func (g *graph) add(from, to int, l link) {
	if from != noWriter && from != to {
		l.from = from
		l.to = to
		g.links[from] = append(g.links[from], l)
	}
}

// connectTime adds the moments and their rt links to the graph.
func (c *checker) connectTime() {
	// begins lists all transactions by start time. commits lists the committed ones by end time,
	// omitting those whose end time is unknown.
	var commits, begins []int
	for i := range c.txns {
		begins = append(begins, i)
		if c.end(i) != math.MaxInt64 {
			commits = append(commits, i)
		}
	}
	slices.SortStableFunc(commits, func(a, b int) int { return cmp.Compare(c.txns[a].End, c.txns[b].End) })
	slices.SortStableFunc(begins, func(a, b int) int { return cmp.Compare(c.txns[a].Begin, c.txns[b].Begin) })

	// Link each transaction to the moment of its commit, and each moment to the next.
	firstMoment := len(c.txns)
	c.graph.links = append(c.graph.links, make([][]link, len(commits))...)
	for i, txn := range commits {
		moment := firstMoment + i
		c.graph.add(txn, moment, link{kind: rt})
		if i+1 < len(commits) {
			c.graph.add(moment, moment+1, link{kind: rt})
		}
	}

	// Link the last moment before each transaction began to that transaction.
	passed := 0 // the number of commits before the transaction began
	for _, txn := range begins {
		for passed < len(commits) && c.txns[commits[passed]].End < c.txns[txn].Begin {
			passed++
		}
		if passed > 0 {
			c.graph.add(firstMoment+passed-1, txn, link{kind: rt})
		}
	}
}

// filter specifies which cycles count.
type filter struct {
	kinds     []kind // a cycle may use only links of these kinds
	writeSkew bool   // a cycle may have two consecutive rw links
}

// place is a position in a walk through the graph. afterRW means that the walk reached the node via
// an rw link and so must not leave it via another. If the filter allows write skew, a walk never
// sets afterRW.
type place struct {
	node    int
	afterRW bool
}

// next calls yield for each link that the filter allows after p, along with the place the link
// leads to.
func (g *graph) next(p place, f filter, yield func(link, place)) {
	for _, l := range g.links[p.node] {
		secondRW := p.afterRW && l.kind == rw
		if slices.Contains(f.kinds, l.kind) && !secondRW {
			yield(l, place{node: l.to, afterRW: l.kind == rw && !f.writeSkew})
		}
	}
}

// shortestCycle returns the links of a cycle, or nil if there is none.
func (g *graph) shortestCycle(f filter) []link {
	var shortest []link
	for _, start := range g.withPredecessors(f) {
		if cycle := g.cycleThrough(start, f, len(shortest)); cycle != nil {
			shortest = cycle
		}
		if len(shortest) == 2 {
			break // no cycle is shorter
		}
	}
	return shortest
}

// withPredecessors returns the places that may lie on a cycle. It repeatedly removes places that
// have no predecessor (Kahn's algorithm) and returns the rest. If there is no cycle, none remain.
func (g *graph) withPredecessors(f filter) []place {
	predecessors := map[place]int{}
	var all []place
	for node := range g.links {
		all = append(all, place{node: node}, place{node: node, afterRW: true})
	}
	for _, p := range all {
		g.next(p, f, func(_ link, to place) { predecessors[to]++ })
	}

	var free []place // places with no predecessor that have yet to be removed
	for _, p := range all {
		if predecessors[p] == 0 {
			free = append(free, p)
		}
	}
	for len(free) > 0 {
		p := free[len(free)-1]
		free = free[:len(free)-1]
		g.next(p, f, func(_ link, to place) {
			predecessors[to]--
			if predecessors[to] == 0 {
				free = append(free, to)
			}
		})
	}
	return slices.DeleteFunc(all, func(p place) bool { return predecessors[p] == 0 })
}

// cycleThrough returns the shortest cycle through start, using breadth-first search. It returns nil
// if no such cycle has fewer than limit links. A limit of 0 means no limit.
func (g *graph) cycleThrough(start place, f filter, limit int) []link {
	// An arrival records how the search first reached a place.
	type arrival struct {
		by   link
		from place
	}
	arrivals := map[place]arrival{}
	level := []place{start} // the places that are length-1 links away from start
	for length := 1; len(level) > 0 && (limit == 0 || length < limit); length++ {
		var following []place
		for _, p := range level {
			g.next(p, f, func(l link, to place) {
				if _, seen := arrivals[to]; !seen {
					arrivals[to] = arrival{by: l, from: p}
					following = append(following, to)
				}
			})
		}
		if _, closed := arrivals[start]; closed {
			// The search has returned to start. Follow the arrivals backwards to collect the links.
			cycle := []link{arrivals[start].by}
			for p := arrivals[start].from; p != start; p = arrivals[p].from {
				cycle = append(cycle, arrivals[p].by)
			}
			slices.Reverse(cycle)
			return cycle
		}
		level = following
	}
	return nil
}
