// Decisions: nemesis faults, operator requests and client calls. A trace is the list of a run's
// decisions, and a replay takes its decisions from a trace.
//
// All other randomness, such as latencies and what is lost in a crash, is derived from the seed and
// the place where it is needed (Cluster.draw). The same place therefore draws the same number even
// if decisions are removed.

package sim

import (
	"time"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Verb is the kind of a decision.
type Verb uint8

// The kinds of decisions. Capitalized words in these comments, such as Store, For, To and What, are
// fields of Decision. Fields that a comment doesn't mention are unused.
const (
	// VerbStart starts Store from its disks.
	VerbStart Verb = iota + 1
	// VerbCrash crashes Store immediately if Count is 0. Otherwise Store crashes at the Count-th
	// upcoming effect named What. Where is "before" or "within" that effect.
	VerbCrash
	// VerbStop asks Store to stop.
	VerbStop
	// VerbPause pauses Store's process for the duration For. Its clock keeps running.
	VerbPause
	// VerbStall stalls Store's loop for the duration For. The stall begins immediately if What is
	// empty, and otherwise before the next effect named What.
	VerbStall
	// VerbJump moves Store's clock forward by For.
	VerbJump
	// VerbDrift gives Store's clock the maximum allowed drift. What is "slow" or "fast".
	VerbDrift
	// VerbCall starts a call on Keys from Client to Store. What is the kind of call, such as "put".
	// Value is the call's id, and For is its timeout.
	VerbCall
	// VerbCut cuts the link from Store to store To.
	VerbCut
	// VerbDelay delays messages from Store to store To by For.
	VerbDelay
	// VerbHeal restores all links.
	VerbHeal
	// VerbNetwork sets the network fault rates. Out of every 1000 messages, Keys[0] are lost,
	// Keys[1] are duplicated, and Keys[2] are delayed.
	VerbNetwork
	// VerbDisk changes the state of one of Store's disks. What is the disk: "log" or "data". Where
	// is the state: "healthy", "slow", "full" or "failing".
	VerbDisk
	// VerbFlip flips a bit on one of Store's disks. What is "log" or "data".
	VerbFlip
	// VerbTransferLeader asks Store to transfer leadership of Region to store To.
	VerbTransferLeader
	// VerbChangePeer asks Store to change one of Region's peers. The peer has id Value and is on
	// store To. What is "add", "learner" or "remove".
	VerbChangePeer
	// VerbReplaceVoter asks Store to replace Region's voter on store Value with the learner on
	// store To.
	VerbReplaceVoter
	// VerbCheck asks Store to run a consistency check on Region.
	VerbCheck
	// VerbSplit asks Store to split Region at Keys. The new ids start at Value.
	VerbSplit
	// VerbMerge asks Store to merge Region into region Value.
	VerbMerge
	// VerbForge redelivers the last message or snapshot to Store with one part falsified. What
	// names that part, such as "term" (forge.go).
	VerbForge
	// VerbHold delays one kind of work on Store for the duration For. What names the work, such as
	// the store's "syncs" or Region's "messages" (hold.go).
	VerbHold
	// VerbLiveness ends all faults. The stores in Keys stay down until the cluster has made
	// progress.
	VerbLiveness
)

var verbNames = [...]string{
	"", "start", "crash", "stop", "pause", "stall", "jump", "drift", "call", "cut", "delay", "heal", "network", "disk",
	"flip", "transfer", "change", "replace", "check", "split", "merge", "forge", "hold", "liveness",
}

// noRegion is used as the region of a hold that applies to the whole store.
const noRegion = 0

// Decision is one decision at a point in virtual time. The comment on each Verb explains what the
// other fields mean.
type Decision struct {
	At     time.Duration
	Verb   Verb
	Region uint64
	Store  uint64
	To     uint64
	What   string
	Where  string
	Value  uint64
	Count  int
	Client int
	Keys   []int
	For    time.Duration

	Log []string // what happened up to the next decision
}

// do carries out a decision. It returns false if the decision doesn't apply: a trace may try to
// stop a store that is already down.
func (c *Cluster) do(d Decision) bool {
	d.At = c.now
	if !c.applicable(&d) {
		return false
	}
	c.record(d)
	switch d.Verb {
	case VerbCut, VerbDelay, VerbHeal, VerbNetwork:
		c.network.change(&d)
		c.hashEvent(nil, verbNames[d.Verb], d.Store, d.To)
	case VerbHold:
		c.startHold(&d)
	case VerbCall:
		c.startCall(&d)
	case VerbLiveness:
		c.beginLiveness(&d)
	default:
		c.decideForStore(c.process(d.Store), &d)
	}
	return true
}

// applicable reports whether a decision's stores and region exist, and whether its store is up or
// down as the decision requires.
func (c *Cluster) applicable(d *Decision) bool {
	if d.Verb == VerbHeal || d.Verb == VerbNetwork || d.Verb == VerbLiveness {
		return true
	}
	p := c.process(d.Store)
	if p == nil {
		return false
	}
	regionExists := c.model.Region(d.Region) != nil
	targetExists := c.process(d.To) != nil
	switch d.Verb {
	case VerbStart:
		return !p.Running() && !p.lost
	case VerbCall, VerbDisk, VerbFlip, VerbHold:
		return true
	case VerbCut, VerbDelay:
		return targetExists
	case VerbTransferLeader, VerbChangePeer:
		return p.Running() && regionExists && targetExists
	case VerbReplaceVoter, VerbCheck, VerbSplit, VerbMerge:
		return p.Running() && regionExists
	}
	return p.Running()
}

// decideForStore carries out a decision about one store.
func (c *Cluster) decideForStore(p *process, d *Decision) {
	switch d.Verb {
	case VerbStart:
		p.start()
	case VerbCrash:
		p.crashPoint = crashPoint{name: d.What, within: d.Where == "within", count: d.Count}
		if d.Count == 0 {
			p.crash()
		}
	case VerbStop:
		p.Receive(store.Stop{})
	case VerbPause:
		c.cover("paused")
		p.pause(d.For)
	case VerbStall:
		c.cover("loop stalled")
		p.stall(d.What, d.For)
	case VerbJump:
		c.cover("clock jumped")
		p.clockBase += d.For
		p.scheduleTick()
	case VerbDrift:
		p.clockBase = p.Now()
		p.clockSetAt = c.now
		p.drift = c.maxDrift()
		if d.What == "slow" {
			p.drift = -p.drift
		}
		p.scheduleTick()
	case VerbDisk:
		p.disk(d.What).setState(d.Where)
	case VerbFlip:
		p.flip(d.What)
	case VerbTransferLeader, VerbChangePeer, VerbReplaceVoter, VerbCheck, VerbSplit, VerbMerge:
		c.adminRequest(p, d)
	case VerbForge:
		c.forgeMessage(p, d.What)
	}
}

// adminTimeout is how long operators wait for an answer.
const adminTimeout = 50 * tick

// adminRequest sends an operator request to a store, which may reject it. A request to change the
// region carries the epoch known to the operator.
func (c *Cluster) adminRequest(p *process, d *Decision) {
	rc := store.RequestContext{ClusterID: clusterID, RegionID: d.Region}
	c.requests++
	id := c.requests
	p.waiting[id] = &attempt{id: id, region: d.Region, process: p, incarnation: p.incarnation}
	p.at(c.now+adminTimeout, event{kind: evCancel, attempt: p.waiting[id]})
	known := p.replica(d.Region).view.Region
	switch d.Verb {
	case VerbTransferLeader:
		c.cover("transfer requested")
		targetPeer := c.process(d.To).replica(d.Region).peer
		p.Receive(store.TransferLeader{ID: id, RequestContext: rc, To: targetPeer})
	case VerbChangePeer:
		c.cover("membership change requested")
		rc.Epoch = known.Epoch
		p.Receive(store.ChangePeer{
			ID:             id,
			RequestContext: rc,
			Type:           changeTypes[d.What],
			Peer:           region.Peer{ID: d.Value, StoreID: d.To},
		})
	case VerbReplaceVoter:
		rc.Epoch = known.Epoch
		voter, _ := known.PeerOn(d.Value)
		learner, _ := known.PeerOn(d.To)
		p.Receive(store.ReplaceVoter{ID: id, RequestContext: rc, Voter: voter, Learner: learner})
	case VerbCheck:
		p.Receive(store.CheckConsistency{ID: id, RequestContext: rc})
	case VerbSplit:
		c.cover("split requested")
		rc.Epoch = known.Epoch
		p.Receive(store.SplitRegion{ID: id, RequestContext: rc, Regions: c.newRegions(d, len(known.Peers))})
	case VerbMerge:
		c.cover("merge requested")
		rc.Epoch = known.Epoch
		p.Receive(store.MergeRegion{ID: id, RequestContext: rc, Target: d.Value})
	}
}

var changeTypes = map[string]raft.ConfChangeType{
	"add":     raft.ConfChangeAddNode,
	"learner": raft.ConfChangeAddLearner,
	"remove":  raft.ConfChangeRemoveNode,
}

// idsPerRegion is the number of ids for a new region and its peers.
const idsPerRegion = 10

// newRegions returns the regions that a split creates, one per key in the decision. Each gets a
// block of idsPerRegion ids: the first is for the region, and the following ones are for its peers.
func (c *Cluster) newRegions(d *Decision, peers int) (regions []command.NewRegion) {
	for i, key := range d.Keys {
		id := d.Value + uint64(i)*idsPerRegion
		created := command.NewRegion{ID: id, Start: c.keyspace.name(key)}
		for n := range uint64(peers) {
			created.PeerIDs = append(created.PeerIDs, id+n+1)
		}
		regions = append(regions, created)
	}
	return regions
}
