// Messages and snapshots that no correct store would send. The receiver must reject them.

package sim

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// forgeMessage delivers a copy of the last message the store received, with one part falsified. The
// copy must have no effect. The what argument names that part. If the name begins with "snapshot-",
// forgeMessage forges a snapshot instead.
//
// The numbers in this file are arbitrary. They represent nonexistent ids, and terms and indexes far
// ahead of the real ones.
func (c *Cluster) forgeMessage(p *process, what string) {
	if name, ok := strings.CutPrefix(what, "snapshot-"); ok {
		p.forgeSnapshot(name)
		return
	}
	if p.lastMessage == nil {
		return
	}
	m := *p.lastMessage
	switch what {
	case "region":
		m.RegionID = 99_999
		m.Raft.Type = raft.MsgAppResp
	case "store":
		m.To.StoreID++
	case "peer":
		m.From.ID = 12345
		m.Raft.From = m.From.ID
		m.Raft.Type = raft.MsgAppResp
	case "term":
		m.Raft.Term += 1 << 40
	case "index":
		if m.Raft.Type == raft.MsgPreVote || m.Raft.Type == raft.MsgPreVoteResp {
			return // the copy would start a term that the original only asks about
		}
		m.Raft.Type = raft.MsgAppResp
		m.Raft.Index += 1 << 40
		m.Raft.Reject = false // a rejection would pass raft's validation
		m.Raft.Entries = nil
	case "addressee":
		m.To.ID += 1000
		m.Raft.To += 1000
		m.Raft.Type = raft.MsgAppResp
	}
	c.cover("forged message")
	c.deliver(p, &m)
}

// forgedName is the file name prefix for forged snapshots.
const forgedName = "forged"

// forgeSnapshot delivers a snapshot that looks newer than the store's data but is invalid. The
// store must discard it.
func (p *process) forgeSnapshot(what string) {
	if p.lastHeader.RegionID == 0 { // the store hasn't received a snapshot to copy
		return
	}
	h := p.lastHeader
	h.Position.Index += 1000
	switch what {
	case "cluster":
		h.ClusterID++
	case "store":
		h.To.StoreID++
	case "region":
		h.Region.ID++
	case "epoch":
		known := p.replica(h.RegionID).view
		if known.Peer != h.To || known.Region.Epoch.ConfVer == 0 {
			return // this store doesn't know an epoch that could make the snapshot stale
		}
		h.Region.Epoch = known.Region.Epoch
		h.Region.Epoch.ConfVer--
	case "members":
		h.ConfState.Voters = append(slices.Clone(h.ConfState.Voters), 54321)
	case "peers":
		h.Region.Peers = removed(slices.Clone(h.Region.Peers), h.To)
	case "range":
		h.Region.Range = region.Range{Start: []byte("b"), End: []byte("a")}
	}

	// Create a snapshot file on the store's disk, as a transfer would.
	p.forged++
	name := fmt.Sprintf("%s-%s-%d-%d", forgedName, what, p.incarnation, p.forged)
	w, err := p.Snapshots.Create(name)
	if err == nil {
		_, err = w.Write([]byte("forged"))
	}
	if err == nil {
		err = w.Commit()
	}
	if err != nil {
		p.c.fail("disk", "store %d: snapshot file %s: %v", p.id, name, err)
	}
	p.c.cover("forged snapshot")
	p.Receive(store.SnapshotReceived{Header: h, File: name})
}
