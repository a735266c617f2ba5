package raft

import "slices"

// Quorums. In a joint configuration a quorum consists of a majority of the old and a majority of
// the new voters (§6).

// majority returns the size of the smallest majority of n voters.
func majority(n int) int { return n/2 + 1 }

// majorityValue returns the largest value that a majority of voters has reached. The first argument
// is scratch space. Without voters the result is the largest uint64, so that an empty half of a
// joint configuration never limits the other.
func majorityValue(values, voters []uint64, value func(id uint64) uint64) uint64 {
	if len(voters) == 0 {
		return ^uint64(0)
	}
	values = values[:0]
	for _, id := range voters {
		values = append(values, value(id))
	}
	slices.Sort(values)
	return values[len(values)-majority(len(values))]
}

// quorumValue returns the highest value that a quorum has reached. The function valueOf gives the
// value of each node. The result is the largest v such that the nodes with valueOf(id) >= v form a
// quorum.
//
// For example, valueOf can return each node's match index. The result is then the highest index
// that a quorum has stored.
//
// A quorum has a majority of c.voters. In a joint configuration the quorum also has a majority of
// c.outgoing, the list of the old voters. A majority of n nodes is n/2+1 nodes. If one of the two
// lists is empty, only the other list counts. If both are empty, the result doesn't matter.
//
// Example: the voters have the values 9, 7 and 4. Two of the three have reached 7, so the result is
// 7. Now add outgoing voters with the values 9, 5 and 2. Their majority has reached only 5, so the
// result is 5.
func (c *membership) quorumValue(valueOf func(id uint64) uint64) uint64 {
	var scratch [8]uint64 // avoids an allocation for clusters of the usual size
	return min(majorityValue(scratch[:0], c.voters, valueOf), majorityValue(scratch[:0], c.outgoing, valueOf))
}

// hasQuorum reports whether the nodes for which the function yes returns true are a quorum.
func (c *membership) hasQuorum(yes func(id uint64) bool) bool {
	oneIfYes := func(id uint64) uint64 {
		if yes(id) {
			return 1
		}
		return 0
	}
	return c.quorumValue(oneIfYes) > 0
}
