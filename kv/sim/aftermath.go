// Faults that target the window after a split or merge (BiasAftermath).
//
// Just after such a change, few stores have applied it, and the others need an old log or an old
// peer to catch up. Random faults rarely hit that window, so this nemesis works in episodes:
//
//  1. Some of a region's followers start to lag or to apply slowly.
//  2. The region splits or absorbs a neighbour. The other followers acknowledge the entry but don't
//     learn that it is committed.
//  3. The region keeps running: it compacts its log, changes leaders, moves, splits and merges.

package sim

import (
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

// episode is the nemesis state for BiasAftermath.
type episode struct {
	region  uint64
	next    uint64     // a new region that replaces region as soon as it exists, or 0
	source  uint64     // the neighbour that the region absorbs; 0 if the region splits
	undo    bool       // a split undoes the merge, and the lagging followers miss both
	lagging []*process // the lagging followers
	others  []*process // the other followers
	changed bool       // the split or merge has been requested
	steps   int        // steps remaining after the change; 0 if no episode is in progress
}

// aftermathFault takes one step in an episode and returns the delay before the next.
func (c *Cluster) aftermathFault() (pause time.Duration) {
	e := &c.episode
	if c.model.Region(e.next) != nil {
		e.region = e.next
	}
	switch {
	case e.steps == 0 || c.model.Region(e.region).IsMerged():
		return c.beginEpisode()
	case !e.changed:
		e.changed = true
		c.changeUnnoticed()
	case e.undo && c.model.Region(e.source).IsMerged():
		e.undo = false
		c.undoMerge()
	default:
		e.steps--
		c.moveOn()
	}
	return c.randomTime(choose(c, tick/50, 3*tick, 10*tick, 30*tick))
}

// beginEpisode heals earlier faults and makes a minority of a region's peers lag. It returns how
// long they lag before the region changes.
func (c *Cluster) beginEpisode() time.Duration {
	c.do(Decision{Verb: VerbHeal})
	leader := c.leader(c.randomRegion())
	if leader == nil {
		return 5 * tick
	}
	var followers []*process
	peers := leader.view.Region.Peers
	for _, i := range c.rnd.Perm(len(peers)) {
		if peers[i] != leader.view.Peer {
			followers = append(followers, c.process(peers[i].StoreID))
		}
	}
	minority := len(followers) / 2
	c.episode = episode{
		region:  leader.id,
		lagging: followers[:minority],
		others:  followers[minority:],
		steps:   4 + c.rnd.IntN(12),
	}
	if c.rnd.IntN(c.opts.MaxRegions) < len(c.model.Live) {
		c.episode.source = c.neighbour(leader.id, toTheRight)
		return c.randomTime(5 * tick) // a merge needs all peers, so no store lags yet
	}
	for _, p := range c.episode.lagging {
		switch c.rnd.IntN(3) {
		case 0:
			c.holdAWhile(p, holdApply, noRegion)
		case 1:
			c.holdAWhile(p, holdMessages, leader.id)
		case 2:
			c.cut(leader.p, p)
		}
	}
	return c.randomTime(30 * tick)
}

// changeUnnoticed splits the episode's region or merges a neighbour into it. The followers that
// aren't lagging are slow to apply the change.
func (c *Cluster) changeUnnoticed() {
	e := &c.episode
	for _, p := range e.others {
		if c.oneIn(3) {
			c.holdAWhile(p, holdApply, noRegion)
		} else {
			c.holdAWhile(p, holdCommits, e.region)
		}
	}
	if e.source == 0 {
		c.splitSlowly(e.region)
		return
	}
	source, target := c.model.Region(e.source).Last(), c.model.Region(e.region).Last()
	e.undo = regionmodel.CanMerge(&source.Region, &target.Region) && c.oneIn(2)
	for _, p := range e.lagging {
		if e.undo {
			c.do(Decision{Verb: VerbHold, Store: p.id, What: holdMessages, Region: e.region, For: longestHold})
		} else {
			c.holdAWhile(p, holdMessages, e.region)
		}
	}
	c.mergeInto(e.source, e.region)
}

// undoMerge splits the episode's region at the boundary its merge removed. A lagging store may
// destroy the source to make room for the new region, and then can't apply the merge.
func (c *Cluster) undoMerge() {
	e := &c.episode
	leader := c.leader(e.region)
	if leader == nil {
		return
	}
	source := c.model.Region(e.source).Last().Range
	right := region.Range{Start: source.Start}
	if keys := c.keyspace.in(right); len(keys) > 0 {
		c.splitAt(leader, keys[:1])
	}
}

// splitSlowly splits a region at one key and delays the new region's messages and snapshots.
func (c *Cluster) splitSlowly(regionID uint64) {
	leader := c.leader(regionID)
	if leader == nil {
		return
	}
	keys := c.keyspace.in(leader.view.Region.Range)
	if len(keys) < 2 {
		return
	}
	created := c.splitAt(leader, []int{choose(c, keys[1:]...)})
	if c.oneIn(4) { // continue with the new region, which the lagging stores don't have
		c.episode.next = created
		return
	}
	what := choose(c, holdMessages, holdMessages, holdStream)
	for _, p := range slices.Concat(c.episode.lagging, c.episode.others) {
		c.holdAWhile(p, what, created)
	}
}

// moveOn changes the episode's region again, or makes a store catch up or fall behind.
func (c *Cluster) moveOn() {
	e := &c.episode
	leader := c.leader(e.region)
	if leader == nil || len(e.lagging) == 0 {
		c.do(Decision{Verb: VerbHeal})
		return
	}
	lagging := choose(c, e.lagging...)
	other := choose(c, e.others...)
	switch c.rnd.IntN(12) {
	case 0, 1:
		c.do(Decision{Verb: VerbHeal})
	case 2:
		c.isolateVictim(choose(c, lagging, other))
	case 3, 4:
		c.transferTo(e.region, lagging)
	case 5:
		c.orderMove(e.region)
	case 6:
		c.replaceOn(leader, choose(c, lagging, other, other))
	case 7:
		c.splitSlowly(e.region)
	case 8:
		c.mergeInto(e.region, c.neighbour(e.region, toTheLeft))
	case 9:
		c.mergeInto(c.neighbour(e.region, toTheRight), e.region)
	case 10:
		c.crashVictim(choose(c, lagging, other, leader.p))
	case 11: // a store may destroy a merge source once the source's keys have left it
		if neighbour := c.leader(c.neighbour(e.region, toTheRight)); neighbour != nil {
			c.replaceOn(neighbour, lagging)
		}
	}
}

// replaceOn removes the peer on store p from the leader's region. If the region has no peer to
// spare, replaceOn adds one on another store instead.
func (c *Cluster) replaceOn(leader *replicaState, p *process) {
	hasPeer := func(q *process) bool {
		return slices.ContainsFunc(leader.view.Region.Peers, func(m region.Peer) bool { return m.StoreID == q.id })
	}
	if len(leader.view.Region.Peers) < c.opts.Stores {
		p = choose(c, slices.DeleteFunc(slices.Clone(c.processes), hasPeer)...)
	}
	c.togglePeer(leader, p)
}

// The sides on which a region has neighbours.
const (
	toTheLeft  = -1
	toTheRight = 1
)

// neighbour returns a region's neighbour on one side, or the region itself if it has none there.
func (c *Cluster) neighbour(regionID uint64, side int) uint64 {
	live := c.model.Live
	next := slices.Index(live, c.model.Region(regionID)) + side
	return live[min(max(next, 0), len(live)-1)].ID
}

// longestHold is 15 election timeouts, long enough for a store to give up on a leaderless peer.
const longestHold = 150 * tick

// holdAWhile delays one kind of work on a store for up to longestHold.
func (c *Cluster) holdAWhile(p *process, what string, regionID uint64) {
	d := c.randomTime(choose(c, 50*tick, longestHold))
	c.do(Decision{Verb: VerbHold, Store: p.id, What: what, Region: regionID, For: d})
}
