// Randomized tests of sorted sets against a simple model, and tests of what a rank costs.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// tinyShape gives even a small set a tree with several levels.
	tinyShape = treeShape{leafMembers: 2, nodeBranches: 3, splitMembers: 8}
	// flatShape stores sets as the releases without rank trees did.
	flatShape = treeShape{leafMembers: math.MaxInt64, nodeBranches: 2}
)

func withShape(s *server, shape treeShape) *server {
	s.shape = shape
	return s
}

// setModel is the sorted set z, both in a front and in a map.
type setModel struct {
	fronts
	*rand.Rand
	front    *server
	scores   map[string]int
	maxScore int // with 0, all scores are equal, so ranges of names are meaningful
}

func startSetModel(t *testing.T, shape treeShape, maxScore int) *setModel {
	f := startFronts(t)
	random := rand.New(rand.NewPCG(*seed, uint64(maxScore)))
	return &setModel{f, random, withShape(newServer(f.kv), shape), map[string]int{}, maxScore}
}

func (m *setModel) sorted() []string {
	return slices.SortedFunc(maps.Keys(m.scores), func(a, b string) int {
		return cmp.Or(cmp.Compare(m.scores[a], m.scores[b]), cmp.Compare(a, b))
	})
}

// name returns a random name. Some names are prefixes of others.
func (m *setModel) name() string { return strconv.FormatInt(m.Int64N(2000), 3) }

// add returns a ZADD of up to n members and applies it to the model.
func (m *setModel) add(n int) string {
	command := "zadd z"
	for range 1 + m.IntN(n) {
		name := m.name()
		m.scores[name] = m.IntN(m.maxScore + 1)
		command += fmt.Sprint(" ", m.scores[name], " ", name)
	}
	return command
}

// remove returns a command that removes up to n members and applies it to the model.
func (m *setModel) remove(n int) (command string) {
	names := m.sorted()
	n = min(1+m.IntN(n), len(names))
	start := m.IntN(len(names) - n + 1)
	switch m.IntN(4) {
	case 0:
		command, names = fmt.Sprint("zpopmin z ", n), names[:n]
	case 1:
		command, names = fmt.Sprint("zpopmax z ", n), names[len(names)-n:]
	case 2:
		command, names = fmt.Sprint("zremrangebyrank z ", start, " ", start+n-1), names[start:start+n]
	default:
		m.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		command, names = "zrem z missing "+strings.Join(names[:n], " "), names[:n]
	}
	for _, name := range names {
		delete(m.scores, name)
	}
	return command
}

// queries returns random commands that need ranks, with their correct replies.
func (m *setModel) queries() map[string]reply {
	names := m.sorted()
	if len(names) == 0 {
		return map[string]reply{"exists z": integer(0)}
	}
	count := func(within func(name string) bool) reply {
		return integer(len(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !within(name) })))
	}
	rank := m.IntN(len(names))
	ranks := fmt.Sprint(rank, " ", rank+4)
	reversed := slices.Clone(names)
	slices.Reverse(reversed)
	low, high := m.IntN(m.maxScore+1), m.IntN(m.maxScore+2)
	want := map[string]reply{
		"zrank z " + names[rank]:       integer(rank),
		"zrevrank z " + reversed[rank]: integer(rank),
		"zrange z " + ranks:            bulks(names[rank:min(rank+5, len(names))]),
		"zrevrange z " + ranks:         bulks(reversed[rank:min(rank+5, len(names))]),
	}
	want[fmt.Sprint("zcount z ", low, " (", high)] = count(func(name string) bool {
		return low <= m.scores[name] && m.scores[name] < high
	})
	if from, to := m.name(), m.name(); m.maxScore == 0 {
		want["zlexcount z ("+from+" ["+to] = count(func(name string) bool { return from < name && name <= to })
	}
	return want
}

// run sends commands as one block and checks the queries at the end of that block and after it.
func (m *setModel) run(commands ...string) {
	for _, block := range [][]string{commands, nil} {
		queries := m.queries()
		asked := slices.Sorted(maps.Keys(queries))
		var requests []request
		for _, command := range slices.Concat(block, asked) {
			req, err := parseRequest(strings.Fields(command))
			require.NoError(m, err)
			requests = append(requests, req)
		}
		replies, err := (&session{server: m.front}).execute(m.Context(), requests, nil)
		require.NoError(m, err)
		for i, query := range asked {
			require.Equal(m, queries[query], replies[len(block)+i], "%s after %q; -seed %d", query, commands, *seed)
		}
	}
}

// measure returns the height of z's tree and the size of its largest leaf.
func (m *setModel) measure() (height int, largestLeaf int64) {
	require.NoError(m, m.front.transact(m.Context(), nil, func(tx *transaction) {
		c := tx.newCall(&options{})
		o := c.lookup("z")
		level := []branch{o.root()}
		for height = 0; level[0].node != ""; height++ {
			var next []branch
			for _, b := range level {
				next = append(next, c.readNode(o, b)...)
			}
			require.NoError(m, tx.err)
			level = next
		}
		largestLeaf = slices.MaxFunc(level, func(a, b branch) int { return cmp.Compare(a.count, b.count) }).count
	}))
	return height, largestLeaf
}

func TestRanksMatchAModelWhileASetGrowsAndShrinks(t *testing.T) {
	for _, maxScore := range []int{0, 50} {
		t.Run(fmt.Sprint("scores up to ", maxScore), func(t *testing.T) {
			m := startSetModel(t, tinyShape, maxScore)
			for len(m.scores) < 300 {
				m.run(m.add(20), m.remove(6), m.add(2))
			}
			height, largestLeaf := m.measure()
			require.GreaterOrEqual(t, height, 5)
			require.LessOrEqual(t, largestLeaf, tinyShape.leafMembers)
			for len(m.scores) > 0 {
				m.run(m.add(3), m.remove(20))
			}
			assert.Empty(t, storedPairs(t, m.kv, elementPrefix), "the pairs of the empty set")
		})
	}
}

func TestSetWithoutATreeGetsOneAsItIsWritten(t *testing.T) {
	m := startSetModel(t, flatShape, 50)
	for len(m.scores) < 200 {
		m.run(m.add(100))
	}
	m.front.shape = tinyShape
	m.run()
	writes := 0
	for largestLeaf := int64(len(m.scores)); largestLeaf > tinyShape.leafMembers; _, largestLeaf = m.measure() {
		m.run(m.add(3), m.remove(2))
		writes++
		require.Less(t, writes, 500)
	}
	assert.Greater(t, writes, 5, "each write must do only a part of the work")
}

func TestRankInALargeSetScansAtMostTwoLeaves(t *testing.T) {
	s := startScanCounter(t)
	s.do(withMany("zadd z", "%[1]d %[1]d", 6000)) // too many leaves for one node
	s.do(withMany("zadd lex", "0 %04d", 2000))
	for _, tt := range []struct {
		request string
		want    reply
	}{
		{"zrank z 3000", integer(3000)},
		{"zrevrank z 3000", integer(2999)},
		{"zcount z 1000 (5000", integer(4000)},
		{"zlexcount lex [0100 (1900", integer(1800)},
		{"zrange z 2500 2501", bulks([]string{"2500", "2501"})},
		{"zrevrange z 2500 2501", bulks([]string{"3499", "3498"})},
		{"zremrangebyrank z 3000 3001", integer(2)},
		{"zadd z 2000.5 new", integer(1)},
	} {
		s.pairs.Store(0)
		assert.Equal(t, tt.want, s.do(tt.request), tt.request)
		assert.LessOrEqual(t, s.pairs.Load(), 2*defaultShape.leafMembers, tt.request)
	}
}

func TestGrowingASetScansAFewPairsPerMember(t *testing.T) {
	const commands, members = 10, 200
	s := startScanCounter(t)
	for i := range commands {
		s.do(withMany("zadd z", "%[1]d %[1]d/"+strconv.Itoa(i), members))
	}
	assert.Less(t, s.pairs.Load(), int64(3*commands*members))
}

func TestSmallSetHasNoTree(t *testing.T) {
	f := startFronts(t)
	size := int(defaultShape.leafMembers)
	f.do(withMany("zadd z", "%[1]d %[1]d", size))
	assert.Len(t, storedPairs(t, f.kv, elementPrefix), 2*size, "a field and an index entry for each member")
}

func TestTruncatedNodeIsInvalid(t *testing.T) {
	const node = "\x80\x01\x02ab\x01n" // 128 members from "ab" on, in node "n"
	for length := range len(node) + 1 {
		_, valid := decodeNode([]byte(node[:length]), "")
		assert.Equal(t, length == len(node), valid, length)
	}
}
