// How reports become a State, and how changes become lines of text. These tests use store ids 1 to
// 3 and region ids 7 and 8.

package page

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
	"tinykv/kv/tools/play"
	"tinykv/scheduler/balance"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/server"
)

// store returns a running store that leads the given regions. It reports each of them with term 5
// and a size of 100 bytes.
func store(id uint64, leads ...uint64) play.Store {
	s := play.Store{ID: id, State: "alive"}
	for _, r := range leads {
		s.Status.Regions = append(s.Status.Regions, statusapi.RegionStatus{ID: r, LeaderStore: id, Term: 5, Size: 100})
	}
	return s
}

// regionOn returns a region with replicas on the given stores.
func regionOn(id uint64, start, end string, stores ...uint64) scheduler.RegionInfo {
	r := region.Region{ID: id, Range: region.Range{Start: []byte(start), End: []byte(end)}}
	for _, s := range stores {
		r.Peers = append(r.Peers, region.Peer{ID: 10*id + s, StoreID: s})
	}
	return scheduler.RegionInfo{Region: r}
}

func TestStateShowsLeadersAsStoresReportThem(t *testing.T) {
	stores := []play.Store{store(1, 7), store(2), store(3)}
	s := newState(scheduler.RawAPI, stores, []scheduler.RegionInfo{regionOn(7, "", "m", 3, 1, 2)})
	r := s.Regions[0]
	assert.Equal(t, uint64(1), r.Leader)
	assert.Equal(t, uint64(100), r.Size)
	assert.Equal(t, []Peer{{Store: 1}, {Store: 2}, {Store: 3}}, r.Peers)
}

func TestLeaderOfTheHighestTermCounts(t *testing.T) {
	old, next := store(1, 7), store(2, 7)
	next.Status.Regions[0].Term = 6 // old is the leader in term 5
	s := newState(scheduler.RawAPI, []play.Store{old, next}, []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)})
	assert.Equal(t, uint64(2), s.Regions[0].Leader)
}

func TestLearnerHasNoVote(t *testing.T) {
	leader := store(1, 7)
	leader.Status.Regions[0].Learners = []uint64{2}
	stores := []play.Store{leader, {ID: 2, State: "killed"}}
	s := newState(scheduler.RawAPI, stores, []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)})
	r := s.Regions[0]
	assert.Equal(t, []Peer{{Store: 1}, {Store: 2, Learner: true}}, r.Peers)
}

// Both logs end at index 6. Then store 2 is killed, and the log on store 1 grows to index 9.
func TestReplicaOfAKilledStoreKeepsItsLastRaftState(t *testing.T) {
	replica := func(id, last uint64) play.Store {
		s := store(id)
		s.Status.Regions = []statusapi.RegionStatus{
			{ID: 7, Role: "follower", Term: 5, Truncated: 2, Applied: 3, Committed: 4, Last: last},
		}
		return s
	}
	regions := []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)}
	before := newState(scheduler.RawAPI, []play.Store{replica(1, 6), replica(2, 6)}, regions)
	after := newState(scheduler.RawAPI, []play.Store{replica(1, 9), {ID: 2, State: "killed"}}, regions)
	after.remember(before)
	assert.Equal(t, uint64(9), after.Regions[0].Peers[0].Raft.Appended)
	assert.Equal(t, Raft{Role: "follower", Term: 5, Compacted: 2, Applied: 3, Committed: 4, Appended: 6},
		after.Regions[0].Peers[1].Raft)
}

func TestSplitKeyLiesInTheMiddle(t *testing.T) {
	for _, x := range []struct{ start, end, want string }{
		{"", "", "n"},
		{"", "n", "g"},
		{"n", "", "u"},
		{"a", "b", "an"},
		{"a", "az", "am"},
		{"user:1", "user:3", "user:2"},
		{"user:1", "user:2", "user:1n"},
		{"z", "", "zn"},
		{"\xff", "", "\xffn"},
		{"a", "a\x00", ""},
		{"a", "a\x00\x00", ""},
	} {
		keys := region.Range{Start: []byte(x.start), End: []byte(x.end)}
		key := middle(keys)
		assert.Equal(t, x.want, string(key), "%v", keys)
		if key != nil {
			assert.True(t, keys.Contains(key), "%v", keys)
			assert.True(t, keys.Contains(append(key, "\xff\xff"...)),
				"%v: the counter's key begins with the split key", keys)
			assert.NotEqual(t, x.start, string(key))
		}
	}
}

func TestChangesSayWhatHappened(t *testing.T) {
	three := []play.Store{store(1, 7), store(2), store(3)} // store 1 leads region 7

	// Region 7 on all three stores, on two of them, and after a split.
	all := []scheduler.RegionInfo{regionOn(7, "", "", 1, 2, 3)}
	two := []scheduler.RegionInfo{regionOn(7, "", "", 1, 2)}
	split := []scheduler.RegionInfo{regionOn(7, "", "m", 1, 2, 3), regionOn(8, "m", "", 1, 2, 3)}

	withLearner := store(1, 7) // a leader that reports the replica on store 3 as a learner
	withLearner.Status.Regions[0].Learners = []uint64{3}
	cut := store(3)
	cut.Cut = true
	state := func(stores []play.Store, regions []scheduler.RegionInfo) State {
		return newState(scheduler.RawAPI, stores, regions)
	}

	for name, x := range map[string]struct {
		before, after State
		want          []string
	}{
		"nothing": {state(three, all), state(three, all), nil},
		"transfer": {state(three, all), state([]play.Store{store(1), store(2, 7), store(3)}, all),
			[]string{"region 7: leader moves from store 1 to store 2"}},
		"kill": {state(three, all), state([]play.Store{{ID: 1, State: "killed"}, store(2), store(3)}, all),
			[]string{"store 1: killed", "region 7: store 1 no longer leads"}},
		"election": {state([]play.Store{store(1), store(2), store(3)}, all), state(three, all),
			[]string{"region 7: store 1 leads"}},
		"cut": {state(three, all), state([]play.Store{store(1, 7), store(2), cut}, all),
			[]string{"store 3: cut off from the others"}},
		"heal": {state([]play.Store{store(1, 7), store(2), cut}, all), state(three, all),
			[]string{"store 3: reconnected to the others"}},
		"split": {state(three, all), state(three, split), []string{"region 8: split from region 7"}},
		"merge": {state(three, split), state(three, all), []string{"region 8: merged into region 7"}},
		"add peer": {state(three, two), state([]play.Store{withLearner, store(2), store(3)}, all),
			[]string{"region 7: store 3 receives a replica"}},
		"vote": {state([]play.Store{withLearner, store(2), store(3)}, all), state(three, all),
			[]string{"region 7: store 3's replica becomes a voter"}},
		"remove": {state(three, all), state(three, two), []string{"region 7: replica removed from store 3"}},
	} {
		assert.Equal(t, x.want, changes(x.before, x.after), name)
	}
}

func TestRegionsWithTheSameChangeShareALine(t *testing.T) {
	regions := []scheduler.RegionInfo{regionOn(7, "", "m", 1, 2), regionOn(8, "m", "", 1, 2)}
	before := newState(scheduler.RawAPI, []play.Store{store(1, 7, 8), store(2)}, regions)
	after := newState(scheduler.RawAPI, []play.Store{store(1), store(2, 7, 8)}, regions)
	assert.Equal(t, []string{"2 regions: leader moves from store 1 to store 2"}, changes(before, after))
}

func TestReasonOfAnOperatorIsShownOnce(t *testing.T) {
	history := []server.StartedOperator{
		{Operator: balance.Operator{RegionID: 7, Reason: "balance leaders"}, At: time.Unix(2, 0)},
	}
	lines, shown := reasons(history, time.Unix(1, 0))
	assert.Equal(t, []string{"region 7: the scheduler starts a change (balance leaders)"}, lines)
	lines, _ = reasons(history, shown)
	assert.Empty(t, lines)
}

func TestBoundsWithinTiDBsTablesAreDecoded(t *testing.T) {
	// TiDB encodes an id as 8 big-endian bytes with the sign bit flipped. table is the prefix for
	// table 110 (0x6e), and seven encodes id 7.
	const table, seven = "t\x80\x00\x00\x00\x00\x00\x00\x6e", "\x80\x00\x00\x00\x00\x00\x00\x07"
	for key, want := range map[string]string{
		"the table":                `"the table"`,
		table:                      "t110",
		table + "_r" + seven:       "t110 r7",
		table + "_i" + seven + "x": "t110 i7 x",
		table + "_r":               "t110 _r",
	} {
		assert.Equal(t, want, boundText([]byte(key)))
	}
}
