// Cycles: a graph of dependencies, and the search for the shortest cycle.

package isolation

import (
	"cmp"
	"math"
	"slices"
)

// kind is the reason why a transaction comes before another one: see the package's page.
type kind uint8

const (
	ww kind = iota
	wr
	rw
	rt
)

func (k kind) String() string { return [...]string{"ww", "wr", "rw", "rt"}[k] }

// link is a dependency: transaction "from" comes before transaction "to".
type link struct {
	from, to int
	kind     kind
	key      string // unused for rt
	value    int    // the value written, or for wr the value read
}

// noWriter is the writer of the state without any values.
const noWriter = -1

// graph holds the dependencies, indexed by the transaction that comes first. The nodes after the
// transactions are moments: each commit leads to the next moment, and each moment to the next one
// and to the transactions that began after it. So the real-time order needs few links.
type graph struct {
	links [][]link
}

func (g *graph) add(from, to int, l link) {
	if from != noWriter && from != to {
		l.from = from
		l.to = to
		g.links[from] = append(g.links[from], l)
	}
}

// connectTime adds the moments.
func (c *checker) connectTime() {
	var commits, begins []int
	for i := range c.txns {
		if c.committed[i] {
			begins = append(begins, i)
			if c.end(i) != math.MaxInt64 {
				commits = append(commits, i)
			}
		}
	}
	slices.SortStableFunc(commits, func(a, b int) int { return cmp.Compare(c.txns[a].End, c.txns[b].End) })
	slices.SortStableFunc(begins, func(a, b int) int { return cmp.Compare(c.txns[a].Begin, c.txns[b].Begin) })
	c.graph.links = append(c.graph.links, make([][]link, len(commits))...)
	for i, txn := range commits {
		moment := len(c.txns) + i
		c.graph.add(txn, moment, link{kind: rt})
		if i+1 < len(commits) {
			c.graph.add(moment, moment+1, link{kind: rt})
		}
	}
	passed := 0 // the number of commits before the transaction began
	for _, txn := range begins {
		for passed < len(commits) && c.txns[commits[passed]].End < c.txns[txn].Begin {
			passed++
		}
		if passed > 0 {
			c.graph.add(len(c.txns)+passed-1, txn, link{kind: rt})
		}
	}
}

// filter says which cycles count.
type filter struct {
	kinds     []kind
	writeSkew bool // two rw may follow each other
}

// place is a step of a walk through the graph: a node, and whether an rw leads to it.
type place struct {
	node    int
	afterRW bool
}

// next calls yield for each link that may continue a walk.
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

// withPredecessors returns the places that remain when the places without a predecessor are removed
// again and again (Kahn's algorithm): none if there is no cycle.
func (g *graph) withPredecessors(f filter) []place {
	predecessors := map[place]int{}
	var all, free []place
	for node := range g.links {
		all = append(all, place{node: node}, place{node: node, afterRW: true})
	}
	for _, p := range all {
		g.next(p, f, func(_ link, to place) { predecessors[to]++ })
	}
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

// cycleThrough returns the shortest cycle through a place with fewer than limit links, or nil. A
// limit of 0 means no limit.
func (g *graph) cycleThrough(start place, f filter, limit int) []link {
	type arrival struct {
		by   link
		from place
	}
	arrivals := map[place]arrival{}
	level := []place{start}
	for length := 1; len(level) > 0 && (limit == 0 || length < limit); length++ {
		var following []place
		for _, p := range level {
			g.next(p, f, func(l link, to place) {
				if _, seen := arrivals[to]; !seen {
					arrivals[to] = arrival{l, p}
					following = append(following, to)
				}
			})
		}
		if _, closed := arrivals[start]; closed {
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
