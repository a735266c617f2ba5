package raft

import "slices"

// Quorums. In a joint configuration, a quorum consists of a majority of the old voters and a
// majority of the new ones (§6).

// majority returns the size of the smallest majority of n voters.
func majority(n int) int { return n/2 + 1 }

// majorityValue returns the largest value reached by a majority of voters. The first argument is
// scratch space. If there are no voters, it returns the maximum uint64, so that an empty half of a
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

// quorumValue returns the largest value reached by a quorum, including in a joint configuration.
// valueOf returns each voter's value, such as its match index. If there are no voters, the result
// doesn't matter.
func (c *membership) quorumValue(valueOf func(id uint64) uint64) uint64 {
	var scratch [8]uint64 // avoids an allocation for typical cluster sizes
	return min(majorityValue(scratch[:0], c.voters, valueOf), majorityValue(scratch[:0], c.outgoing, valueOf))
}

// hasQuorum reports whether the nodes for which yes returns true form a quorum.
func (c *membership) hasQuorum(yes func(id uint64) bool) bool {
	oneIfYes := func(id uint64) uint64 {
		if yes(id) {
			return 1
		}
		return 0
	}
	return c.quorumValue(oneIfYes) > 0
}
