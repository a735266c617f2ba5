// Decisions: what the nemesis and the clients decide, or a trace that is replayed. Everything else,
// such as latencies and what a crash loses, is derived from the seed and from where it occurs
// (Cluster.draw), so it stays the same if decisions are removed.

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

// The kinds of decisions, with the fields of Decision that they use.
const (
	VerbStart Verb = iota + 1 // start Store from its disks
	// crash Store: at once, or before or within (Where) the Count-th effect named What
	VerbCrash
	VerbStop           // ask Store to stop
	VerbPause          // pause the process of Store For a time; its clock continues
	VerbStall          // stall the loop of Store For a time: now, or before its next effect What
	VerbJump           // set the clock of Store forward by For
	VerbDrift          // make the clock of Store as "slow" or "fast" (What) as possible
	VerbCall           // client Client starts call Value: What with Keys, at Store, with the timeout For
	VerbCut            // cut the link from Store to To
	VerbDelay          // delay messages from Store to To by For
	VerbHeal           // restore all links
	VerbNetwork        // set how many of 1000 messages are lost, duplicated and delayed: Keys
	VerbDisk           // set the state of disk What of Store ("log" or "data") to Where
	VerbFlip           // flip a bit on disk What of Store
	VerbTransferLeader // ask Store to transfer the leadership of Region to the peer on store To
	// ask Store to "add", "remove" or make a "learner" (What) of peer Value on store To, in Region
	VerbChangePeer
	VerbReplaceVoter // ask Store to replace the voter of Region on store Value by the learner on store To
	VerbCheck        // ask Store for a consistency check of Region
	VerbSplit        // ask Store to split Region at Keys; the new ids start at Value
	VerbMerge        // ask Store to merge Region into region Value
	VerbForge        // deliver the last message to Store again, with a wrong What
	// hold What on Store For a time: for example "syncs", or the "messages" of Region
	VerbHold
	VerbLiveness // end all faults; the stores in Keys stay down until progress was made
)

var verbNames = [...]string{
	"", "start", "crash", "stop", "pause", "stall", "jump", "drift", "call", "cut", "delay", "heal", "network", "disk",
	"flip", "transfer", "change", "replace", "check", "split", "merge", "forge", "hold", "liveness",
}

// Decision is one decision at a virtual time.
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

	Log []string // what happened until the next decision
}

// do performs a decision. It returns false if the decision doesn't apply: a trace may stop a store
// that is down.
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

func (c *Cluster) applicable(d *Decision) bool {
	switch d.Verb {
	case VerbHeal, VerbNetwork, VerbLiveness:
		return true
	case VerbTransferLeader, VerbChangePeer:
		if c.model.Region(d.Region) == nil || c.process(d.To) == nil {
			return false
		}
	case VerbReplaceVoter, VerbCheck, VerbSplit, VerbMerge:
		if c.model.Region(d.Region) == nil {
			return false
		}
	case VerbCut, VerbDelay:
		if c.process(d.To) == nil {
			return false
		}
	}
	p := c.process(d.Store)
	switch {
	case p == nil:
		return false
	case d.Verb == VerbStart:
		return !p.Running() && !p.lost
	case d.Verb == VerbCut, d.Verb == VerbDelay, d.Verb == VerbCall, d.Verb == VerbDisk, d.Verb == VerbFlip,
		d.Verb == VerbHold:
		return true
	}
	return p.Running()
}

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
		p.clockBase, p.drift = p.Now(), c.maxDrift()
		if p.clockSetAt = c.now; d.What == "slow" {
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

// adminRequest sends a request of an operator to a store, which may refuse it. A change of the
// region contains the epoch that the operator knows.
func (c *Cluster) adminRequest(p *process, d *Decision) {
	rc := store.RequestContext{ClusterID: clusterID, RegionID: d.Region}
	c.requests++
	id := c.requests
	p.waiting[id] = &attempt{id: id, region: d.Region, process: p, incarnation: p.incarnation}
	c.at(c.now+adminTimeout, event{kind: evCancel, process: p, incarnation: p.incarnation, attempt: p.waiting[id]})
	known := p.replica(d.Region).view.Region
	switch d.Verb {
	case VerbTransferLeader:
		c.cover("transfer requested")
		p.Receive(store.TransferLeader{ID: id, RequestContext: rc, To: c.process(d.To).replica(d.Region).peer})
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

var changeTypes = map[string]raft.ConfChangeType{"add": raft.ConfChangeAddNode, "learner": raft.ConfChangeAddLearner,
	"remove": raft.ConfChangeRemoveNode}

// idsPerRegion is the number of ids for a new region and its peers.
const idsPerRegion = 10

// newRegions returns the regions that a split creates.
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
