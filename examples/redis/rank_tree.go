// The rank tree finds a rank in a large sorted set without reading the members before it. It is a
// counted B+ tree whose leaves are spans of the score index (score_index.go):
//
//	root       [ 190 | 241 ]
//	             │     └──────────────┐
//	nodes      [ 64 | 126 ]         [ 80 | 64 | 97 ]
//	             │    │               │    │    │
//	index      ──┴────┴───────────────┴────┴────┴──────────►
//
// A node is one pair, with the start and the member count of each of its branches. A leaf has no
// pair of its own, so a set that fits in one leaf has no tree. Nodes need no locks, because any two
// changes to a set already conflict on its meta pair.
//
// A branch that grows too large is split, and an empty one is removed. Branches are never merged.
// The size of a leaf affects only speed, so a large set that was stored without a tree is valid: it
// is one oversized leaf, and each write to that leaf splits off a part of it.

package main

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// treeShape holds the limits that decide when a branch is split.
type treeShape struct {
	leafMembers  int64 // a command that needs a rank reads up to this many members
	nodeBranches int   // a command that changes the set rewrites one node on each level
	splitMembers int64 // about how many members of an oversized leaf one command reads
}

var defaultShape = treeShape{leafMembers: 128, nodeBranches: 64, splitMembers: 8192}

// rootNode is the id of a tree's root. Other nodes get their ids from newID.
const rootNode = "root"

// branch is a span of the index.
type branch struct {
	span         // only the start is stored, because a branch ends where the next one starts
	count int64  // the number of members in the span
	node  string // the id of the node that divides the span, or "" for a leaf
}

// root returns the branch that spans the whole index.
func (o *object) root() branch {
	b := branch{span: withPrefix(o.scorePrefix()), count: o.count}
	if o.hasTree {
		b.node = rootNode
	}
	return b
}

// readNode returns the branches of parent's node. Together, they cover parent's span.
func (c *call) readNode(o *object, parent branch) []branch {
	branches, valid := decodeNode(c.t.get(o.nodeKey(parent.node))[0], o.scorePrefix())
	if !valid {
		c.t.abort(errForeignPair(elementPrefix))
		return nil
	}
	// The span of a removed branch now belongs to a neighbour, perhaps in another node.
	branches[0].start = parent.start
	end := parent.end
	for i := range slices.Backward(branches) {
		branches[i].end, end = end, branches[i].start
	}
	return branches
}

// writeNode stores branches as a node and returns the branch that leads to it.
func (c *call) writeNode(o *object, id string, branches []branch) branch {
	parent := branch{span: span{start: branches[0].start}, node: id}
	prefixBytes := len(o.scorePrefix())
	var value []byte
	for _, b := range branches {
		parent.count += b.count
		value = binary.AppendUvarint(value, uint64(b.count))
		for _, text := range []string{b.start[prefixBytes:], b.node} {
			value = append(binary.AppendUvarint(value, uint64(len(text))), text...)
		}
	}
	c.t.set(o.nodeKey(id), string(value))
	return parent
}

// decodeNode parses a value from writeNode and reports whether it is valid.
func decodeNode(value []byte, scorePrefix string) (branches []branch, valid bool) {
	valid = len(value) > 0
	number := func() uint64 {
		n, size := binary.Uvarint(value)
		valid = valid && size > 0
		value = value[max(size, 0):]
		return n
	}
	text := func() (s string) {
		length := number()
		if valid = valid && length <= uint64(len(value)); valid {
			s, value = string(value[:length]), value[length:]
		}
		return s
	}
	for valid && len(value) > 0 {
		b := branch{count: int64(number())}
		b.start = scorePrefix + text()
		b.node = text()
		branches = append(branches, b)
	}
	return branches, valid
}

// countMembers returns the number of b's members in s. It descends only into the branches that s
// partly covers, and there are at most two of those on each level.
func (c *call) countMembers(o *object, b branch, s span) (count int64) {
	shared := span{max(b.start, s.start), min(b.end, s.end)}
	switch {
	case shared.start >= shared.end:
		return 0
	case shared == b.span:
		return b.count
	case b.node == "":
		return int64(len(c.members(o, shared, ascending, b.count)))
	}
	for _, child := range c.readNode(o, b) {
		count += c.countMembers(o, child, s)
	}
	return count
}

// membersByRank skips offset members in direction d and returns the next limit members. The set
// must have that many.
func (c *call) membersByRank(o *object, d direction, offset, limit int64) []member {
	if fromOtherEnd := o.count - offset - limit; fromOtherEnd < offset {
		members := c.membersByRank(o, !d, fromOtherEnd, limit)
		slices.Reverse(members)
		return members
	}
	// Skip whole branches, until the remaining members are cheaper to scan than another node is to
	// read.
	b := o.root()
	rest := b.span
	for b.node != "" && offset > c.t.server.shape.leafMembers/2 && c.t.usable() {
		children := c.readNode(o, b)
		if d == descending {
			slices.Reverse(children)
		}
		for _, b = range children {
			if offset < b.count {
				break
			}
			offset -= b.count
		}
		if d == ascending {
			rest.start = b.start
		} else {
			rest.end = b.end
		}
	}
	members := c.members(o, rest, d, offset+limit)
	return members[min(int(offset), len(members)):]
}

// indexChange records that a command has added or removed an index entry.
type indexChange struct {
	key   string
	delta int64 // 1 or -1
}

// updateTree applies all of a command's index changes to the tree, so each node is read only once.
func (c *call) updateTree(o *object) {
	slices.SortFunc(o.indexChanges, func(a, b indexChange) int { return cmp.Compare(a.key, b.key) })
	var top []branch // the new branches of the root
	if o.hasTree {
		top = c.updateNode(o, o.root(), o.indexChanges)
	} else {
		top = c.splitLeaf(o, o.root(), len(o.indexChanges))
	}
	for len(top) > c.t.server.shape.nodeBranches { // add a level
		top = c.writeNodes(o, c.t.newID(), top)
	}
	for len(top) == 1 && top[0].node != "" { // remove a level
		top = c.updateNode(o, top[0], nil)
	}
	if o.hasTree = len(top) > 1; o.hasTree {
		c.writeNode(o, rootNode, top)
	}
}

// updateNode deletes parent's node and returns its branches with the sorted changes applied. The
// caller must write them back.
func (c *call) updateNode(o *object, parent branch, changes []indexChange) (updated []branch) {
	branches := c.readNode(o, parent)
	c.t.delete(o.nodeKey(parent.node))
	for _, b := range branches {
		n, _ := slices.BinarySearchFunc(changes, b.end, func(change indexChange, end string) int {
			return cmp.Compare(change.key, end)
		})
		own := changes[:n]
		changes = changes[n:]
		switch {
		case len(own) == 0:
			updated = append(updated, b)
		case b.node != "":
			updated = append(updated, c.writeNodes(o, b.node, c.updateNode(o, b, own))...)
		default:
			for _, change := range own {
				b.count += change.delta
			}
			updated = append(updated, c.splitLeaf(o, b, len(own))...)
		}
	}
	return updated
}

// writeNodes divides branches evenly among as few nodes as possible, and returns the branches that
// lead to those nodes. The first node gets the given id.
func (c *call) writeNodes(o *object, id string, branches []branch) (parents []branch) {
	most := c.t.server.shape.nodeBranches
	nodes := (len(branches) + most - 1) / most
	for i := range nodes {
		if i > 0 {
			id = c.t.newID()
		}
		share := branches[i*len(branches)/nodes : (i+1)*len(branches)/nodes]
		parents = append(parents, c.writeNode(o, id, share))
	}
	return parents
}

// splitLeaf returns the leaves that replace a leaf after some changes to it: none if it is empty,
// and several if it is too large.
func (c *call) splitLeaf(o *object, leaf branch, changes int) (leaves []branch) {
	shape := c.t.server.shape
	switch {
	case leaf.count == 0:
		return nil
	case leaf.count <= shape.leafMembers:
		return []branch{leaf}
	}
	members := c.members(o, leaf.span, ascending, min(leaf.count, shape.splitMembers+int64(changes)))
	half := shape.leafMembers / 2
	for leaf.count > shape.leafMembers && int64(len(members)) > half {
		leaves = append(leaves, branch{span: leaf.span, count: half})
		leaf.start = o.scorePrefix() + separator(members[half-1].entry(), members[half].entry())
		leaf.count -= half
		members = members[half:]
	}
	return append(leaves, leaf)
}

// separator returns the shortest prefix of high that sorts after low, so that long members rarely
// make nodes large. low must sort before high.
func separator(low, high string) string {
	shared := 0
	for shared < len(low) && low[shared] == high[shared] {
		shared++
	}
	return high[:shared+1]
}
