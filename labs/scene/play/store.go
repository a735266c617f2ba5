// Scenes on a cluster of stores.

package main

import (
	"cmp"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/labs/scene"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// storePlayer drives a storetest.Cluster with the rafttest.Script verbs. Messages wait in the
// network until a command delivers them. S is a store and R is a region.
//
//	cluster N [--extra=N --regions=N --compact=ENTRIES --splits=KEY --syncs --no-prevote --no-checkquorum]
//	elect S                            makes S the leader and delivers the election messages
//	tick S N [--hold]                  gives S N ticks; without --hold, settle runs after each tick
//	timeout S                          gives S ticks until it campaigns
//	transfer S R TO                    asks S to transfer leadership of R to store TO
//	settle                             delivers messages until none are left
//	deliver [FROM->TO] [TYPE] [r1]     delivers the waiting messages that match; r1 means region 1
//	drop ... | delay ...               like deliver, but drops or delays the messages
//	duplicate ...                      adds a copy of each; in all four, a trailing #N selects the Nth match
//	late                               delivers the delayed messages, and the waiting messages too
//	cut S | heal                       cuts S off from the network, or reconnects it
//	crash S | restart S                a crash loses the unsynced writes
//	hold S EFFECT                      holds the store's jobs of this kind
//	job S N                            advances the store's oldest job by N steps
//	put S KEY=VALUE... | get S KEY     sends the client's requests to S
//	write S KEY                        puts a new value
//	locate                             the client caches the regions as they are now
//	split S R KEY | merge S R TARGET   asks S to split or merge R
//	change S R ~S|+S|-S                adds a learner (~), promotes it (+), or removes a peer (-)
//	report S [--late --region=R]       sends heartbeats to the scheduler
//	balance N                          executes the scheduler's orders for N heartbeat rounds
type storePlayer struct {
	network
	*storetest.Cluster
	scheduler
	storeChecker
	showLogs bool              // the rows show region 1's logs instead of all regions
	options  map[string]string // the cluster command's options
	cut      uint64            // the id of the store that is cut off from the network, or 0
	delayed  []replica.Message // messages waiting for the late command
	syncs    map[uint64]int    // log syncs since the last elect command, by store id
	votes    ballotBox         // for the log view
	inFlight []packet          // as of the last call to Moves
	lastPeer uint64            // the id of the last peer added

	cache    []region.Region // the client's region cache
	requests []*request      // all the client's requests
}

func storeName(id uint64) string { return fmt.Sprint("store ", id) }

// Do implements scene.Player.
func (p *storePlayer) Do(command string) []scene.Message {
	p.network = network{}
	earlier := len(p.requests)
	words, options := parse(command)
	switch verb, args := words[0], words[1:]; verb {
	case "cluster":
		p.start(int(number(args[0])), options)
	case "settle":
		p.settle()
	case "deliver", "drop", "delay":
		p.take(verb, args)
	case "duplicate":
		copies, _ := rafttest.Select(p.Held, args, filterWords)
		p.Held = append(p.Held, copies...)
	case "late":
		p.Held = append(p.Held, p.delayed...)
		p.delayed = nil
		p.take("deliver", nil)
		p.deliverReports()
	case "heal":
		p.cut = 0
	case "locate":
		p.cache = p.Regions()
	case "balance":
		for range number(args[0]) {
			p.balance()
		}
	default:
		p.onStore(verb, p.Store(number(args[0])), args[1:], options)
	}
	p.Run()
	p.checkPairs()
	for _, r := range p.requests[earlier:] {
		if r.result == "waits" {
			p.tell("client", "waits for a response to “%s”", r.text)
		}
	}
	return p.sent
}

// start runs the cluster command.
func (p *storePlayer) start(stores int, options map[string]string) {
	option := func(name string) uint64 { return number(cmp.Or(options[name], "0")) }
	p.options = options
	p.votes = ballotBox{}
	p.syncs = map[uint64]int{}
	p.lastPeer = 100 // above the bootstrapped peers' ids, which are 10*region + store
	p.Cluster = storetest.New(harness{}, storetest.Options{
		Stores: stores, Extra: int(option("extra")), Regions: int(option("regions")),
		Quiet: true,
		Config: func(c *store.Config) {
			c.Raft.DisablePreVote = option("no-prevote") > 0
			c.Raft.DisableCheckQuorum = option("no-checkquorum") > 0
			c.Limits.CompactEntries = option("compact")
			c.Limits.MaxLagEntries = option("compact")
		},
	})

	// Messages wait in p.Held until a command delivers them. Snapshots can't wait, because a stream
	// fails unless each chunk is delivered immediately.
	p.Network = func(m *replica.Message) storetest.Delivery {
		if m.Raft.Type != raft.MsgSnap {
			return storetest.Hold
		}
		if p.reaches(m) {
			p.send(storeName(m.From.StoreID), storeName(m.To.StoreID), "snapshot", "")
			p.sent = slices.Compact(p.sent) // all chunks share one arrow
			return storetest.Deliver
		}
		return storetest.Drop
	}
	p.After = p.after
	p.storeChecker = newStoreChecker(p.Regions())
}

// onStore runs a command whose first argument is store s. args holds the remaining arguments.
func (p *storePlayer) onStore(verb string, s *storetest.Store, args []string, options map[string]string) {
	name := storeName(s.ID)
	switch verb {
	case "elect":
		// The election runs on a network that doesn't hold messages, and the figure shows only the
		// result.
		holdingNetwork := p.Network
		p.Network = nil
		if p.cut == 0 {
			p.Elect(s.ID)
		} else {
			p.ElectBehind(p.Store(p.cut), s)
		}
		p.Heal()
		p.Network = holdingNetwork
		p.sent = nil
		p.syncs = map[uint64]int{}
		p.event(name, "wins an election")
	case "tick":
		for range number(args[0]) {
			p.Tick(1, s)
			if options["hold"] == "" {
				p.settle()
			}
		}
	case "timeout":
		p.event(name, "times out")
		p.timeOut(s)
	case "transfer":
		p.showRefusal(s.TransferLeader(p.Store(number(args[1])), number(args[0])))
	case "cut":
		p.cut = s.ID
	case "crash":
		p.event(name, "the power fails")
		s.Crash(storetest.LoseUnsynced)
		p.abandonRequests(s)
	case "restart":
		s.HoldJobs = nil
		if err := s.TryStart(); err != nil {
			p.event(name, "can't start")
		} else {
			p.event(name, "starts")
		}
	case "hold":
		s.HoldJobs = func(e store.Effect) bool { return simstore.Name(e) == args[0] }
	case "job":
		for range number(args[0]) {
			s.Jobs[0].Step()
		}
	case "put", "get":
		for _, pair := range args {
			p.request(s, verb, pair)
		}
	case "write":
		p.request(s, "put", args[0]+"="+p.newValue(args[0]))
	case "split":
		p.options["splits"] = cmp.Or(p.options["splits"], args[1]) // the key starts a column
		p.event(name, "proposes a split at "+args[1])
		p.showRefusal(s.Split(number(args[0]), args[1]))
	case "merge":
		p.showRefusal(s.Merge(number(args[0]), number(args[1])))
	case "change":
		sign, storeID := args[1][0], args[1][1:] // such as "+4"
		p.showRefusal(p.change(s, number(args[0]), sign, number(storeID)))
	case "report":
		p.report(s, options)
	default:
		panic("unknown command " + verb)
	}
}

// timeOut ticks a store until one of its peers requests votes.
func (p *storePlayer) timeOut(s *storetest.Store) {
	const longestTimeoutTicks = 20
	isCampaign := func(m replica.Message) bool { return m.Raft.Type == raft.MsgVote || m.Raft.Type == raft.MsgPreVote }
	before := len(p.Held)
	for i := 0; i < longestTimeoutTicks && !slices.ContainsFunc(p.Held[before:], isCampaign); i++ {
		p.Tick(1, s)
	}
}

// showRefusal has a store handle an operator's request and shows the error if it refuses.
func (p *storePlayer) showRefusal(r *storetest.Request) {
	p.Run()
	if r.Err() != nil {
		p.event(storeName(r.Store.ID), "refuses: "+r.Err().Error())
	}
}

// change adds a learner (~), promotes it (+), or removes a peer (-).
func (p *storePlayer) change(leader *storetest.Store, regionID uint64, sign byte, storeID uint64) *storetest.Request {
	peer, exists := p.Region(regionID).PeerOn(storeID)
	if !exists {
		p.lastPeer++
		peer = region.Peer{ID: p.lastPeer, StoreID: storeID}
	}
	changeOfSign := map[byte]raft.ConfChangeType{
		'~': raft.ConfChangeAddLearner,
		'+': raft.ConfChangeAddNode,
		'-': raft.ConfChangeRemoveNode,
	}
	return leader.ChangePeer(changeOfSign[sign], peer, regionID)
}

// after is the hook the cluster calls after a store executes an effect. It shows log syncs and the
// answers sent to the client.
func (p *storePlayer) after(s *storetest.Store, e store.Effect) {
	if w, ok := e.(store.WriteLog); ok && w.Durability == engine.Synced {
		p.syncs[s.ID]++
		p.event(storeName(s.ID), "log sync")
	}
	p.checkEffect(s, e)
	p.showAnswers(s)
}

// reaches reports whether a message can arrive: neither store is cut off, and the receiver is
// running.
func (p *storePlayer) reaches(m *replica.Message) bool {
	return m.From.StoreID != p.cut && m.To.StoreID != p.cut && p.Store(m.To.StoreID).Running()
}

// settle delivers the waiting messages, and any messages they trigger, until none are left.
func (p *storePlayer) settle() {
	const maxRounds = 100 // stops an endless exchange
	for i := 0; len(p.Held) > 0 && i < maxRounds; i++ {
		p.take("deliver", nil)
		p.Run()
	}
}

// take delivers, drops or delays the waiting messages that match every word in a filter.
func (p *storePlayer) take(verb string, filter []string) {
	var taken []replica.Message
	taken, p.Held = rafttest.Select(p.Held, filter, filterWords)
	for _, m := range taken {
		fate := ""
		switch {
		case verb == "delay":
			fate = "delayed"
			p.delayed = append(p.delayed, m)
		case verb == "drop" || !p.reaches(&m):
			fate = "lost"
		default:
			p.Deliver(m)
			if p.showLogs {
				p.votes.arrive(m.From.StoreID, m.To.StoreID, p.label(&m))
			}
		}
		p.send(storeName(m.From.StoreID), storeName(m.To.StoreID), p.label(&m).String(), fate)
	}
}

// filterWords returns the words that select a message, such as "1->2", "App" and "r1".
func filterWords(m *replica.Message) []string {
	link := fmt.Sprintf("%d->%d", m.From.StoreID, m.To.StoreID)
	name := m.Raft.Type.String()
	if m.Kind != replica.KindRaft {
		name = m.Kind.String()
	}
	return []string{link, name, fmt.Sprint("r", m.RegionID)}
}
