// Which heartbeats the view accepts, and what they change.
//
// "2 g-p 1/3 21,22 21 5" is a heartbeat for region 2, with the keys from g to p, epoch 1/3
// (ConfVer/Version), peers 21 and 22, leader 21 and term 5. A dot marks an open end, and the last
// digit of a peer id is its store. The "->" is followed by the expected result and the regions in
// the view, each as id:start-end. Every test starts with region 1, which covers all keys and has
// epoch 1/1 and peer 11.

package stage3ca_test

import (
	"fmt"
	"testing"

	"tinykv/scheduler/cluster"
)

func TestSplitArrivesInAnyOrder(t *testing.T) {
	play(t, disjoint, map[string][]string{
		"a split, left half first": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"2 g-. 1/2 21 21 5 -> ok  1:.-g 2:g-.",
		},
		"a split, right half first": {
			"2 g-. 1/2 21 21 5 -> ok  2:g-.",
			"1 .-. 1/1 11 11 5 -> stale  2:g-.",
			"1 .-g 1/2 11 11 5 -> ok  1:.-g 2:g-.",
		},
		"a late heartbeat from before a split": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"1 .-. 1/1 11 11 5 -> stale  1:.-g",
		},
	})
}

func TestNewerRegionReplacesOlderOnes(t *testing.T) {
	play(t, disjoint, map[string][]string{
		"a region replaces several older ones": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"2 g-p 1/3 21 21 5 -> ok  1:.-g 2:g-p",
			"3 p-. 1/3 31 31 5 -> ok  1:.-g 2:g-p 3:p-.",
			"9 .-. 1/4 91 91 5 -> ok  9:.-.",
		},
		"another region's ConfVer doesn't count": {
			"1 .-. 5/1 11 11 5 -> ok  1:.-.",
			"2 g-. 1/2 21 21 5 -> ok  2:g-.",
		},
		"an overlapping region is newer": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"2 g-. 1/9 21 21 5 -> ok  1:.-g 2:g-.",
			"9 .-. 1/4 91 91 5 -> stale  1:.-g 2:g-.",
		},
		"an overlapping region has the same version": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"9 f-. 1/2 91 91 5 -> stale  1:.-g",
			"9 g-. 1/2 91 91 5 -> ok  1:.-g 9:g-.",
		},
		"missed splits leave a gap": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"1 p-t 1/9 11 11 5 -> ok  1:p-t",
			"2 .-p 1/8 21 21 5 -> ok  2:.-p 1:p-t",
		},
	})
}

func TestMergedRegionIsReplaced(t *testing.T) {
	play(t, disjoint, map[string][]string{
		"a merge": {
			"1 .-g 1/2 11 11 5 -> ok  1:.-g",
			"2 g-. 1/2 21 21 5 -> ok  1:.-g 2:g-.",
			"2 .-. 1/3 21 21 5 -> ok  2:.-.",
			"1 .-g 1/2 11 11 5 -> stale  2:.-.",
		},
	})
}

func TestOldEpochIsStale(t *testing.T) {
	play(t, newest, map[string][]string{
		"membership changes": {
			"1 .-. 2/1 11,12 11 5 -> ok  1:.-.",
			"1 .-. 1/1 11 11 5    -> stale  1:.-.",
			"1 .-. 3/1 12 12 6    -> ok  1:.-.",
		},
		"one part of the epoch is older": {
			"1 .-. 5/1 11,12 11 5 -> ok  1:.-.",
			"1 .-g 4/2 11 11 5    -> stale  1:.-.",
		},
	})
}

func TestOldLeaderIsStale(t *testing.T) {
	play(t, newest, map[string][]string{
		"a heartbeat from an old leader": {
			"1 .-. 2/1 11,12 12 6 -> ok  1:.-.",
			"1 .-. 2/1 11,12 11 5 -> stale  1:.-.",
			"1 .-. 2/1 11,12 11 7 -> ok  1:.-.",
			"1 .-. 2/1 11,12 11 7 -> ok  1:.-.",
			"1 .-. 3/1 11 11 6    -> ok  1:.-.",
		},
	})
}

func TestContradictionIsInvalid(t *testing.T) {
	play(t, consistent, map[string][]string{
		"the same epoch with a different range or peers": {
			"1 .-g 1/1 11 11 5    -> invalid  1:.-.",
			"1 .-. 1/1 11,12 11 5 -> invalid  1:.-.",
			"1 .-. 1/1 11 11 5    -> ok  1:.-.",
		},
		"reordered peers are not a contradiction": {
			"1 .-. 2/1 11,12 11 5 -> ok  1:.-.",
			"1 .-. 2/1 12,11 11 5 -> ok  1:.-.",
		},
	})
}

func TestRefusedHeartbeatChangesNothing(t *testing.T) {
	h := newHarness(t, newest)
	h.accepted("1 .-. 2/1 11,12 12 6")
	before, _ := h.RegionByID(1)
	for _, refused := range []string{
		"1 .-. 2/1 11,12 11 5", // an older term
		"1 .-. 1/1 11 11 9",    // an older epoch
		"9 a-b 1/1 91 91 9",    // overlaps region 1 without a higher Version
		"1 .-g 2/1 11,12 11 7", // a different range at the same epoch
	} {
		_, verdict := h.heartbeat(refused)
		h.Logf("  -> %s", verdict)
		after, _ := h.RegionByID(1)
		h.Check(fmt.Sprint(after) == fmt.Sprint(before) && h.layout() == "1:.-.", fmt.Sprintf("%+v", before),
			"%+v; %s", after, inWords(h.layout()))
	}
}

func TestResultSaysWhatHasChanged(t *testing.T) {
	h := newHarness(t, reported)
	for _, step := range []struct{ text, want string }{
		{"1 .-. 1/1 11 11 5", "{Meta:false Leader:true Removed:[]}"}, // the first leader
		{"1 .-. 1/1 11 11 5", "{Meta:false Leader:false Removed:[]}"},
		{"1 .-. 2/1 11,12 11 5", "{Meta:true Leader:false Removed:[]}"},
		{"1 .-. 2/1 11,12 12 6", "{Meta:false Leader:true Removed:[]}"},
		{"9 .-g 1/2 91 91 5", "{Meta:true Leader:true Removed:[1]}"},
		{"8 g-. 1/2 81 81 5", "{Meta:true Leader:true Removed:[]}"},
		{"7 .-. 1/3 71 71 5", "{Meta:true Leader:true Removed:[9 8]}"},
	} {
		result := h.accepted(step.text)
		got := fmt.Sprintf("%+v", result)
		h.Check(got == step.want, step.want, "%s", got)
		for _, id := range result.Removed {
			_, known := h.RegionByID(id)
			h.Check(!known, fmt.Sprintf("region %d is gone", id), "RegionByID finds it")
		}
	}
}

// Most heartbeats have the same epoch, term and leader as the previous one. The view must still
// keep such a heartbeat, because the balancer relies on its other fields.
func TestHeartbeatOfTheSameLeaderIsKept(t *testing.T) {
	h := newHarness(t, newest)
	const text = "1 .-. 2/1 11,12,13 11 5"
	h.accepted(text)
	info := parse(t, text)
	report := func(change string) {
		t.Helper()
		h.Logf("the same heartbeat with %s", change)
		_, err := h.RegionHeartbeat(info)
		h.Must("the heartbeat", err)
		byID, _ := h.RegionByID(1)
		h.Check(fmt.Sprint(byID) == fmt.Sprint(info), fmt.Sprintf("RegionByID returns %+v", info), "%+v", byID)
		byKey, _ := h.RegionByKey(nil)
		h.Check(fmt.Sprint(byKey) == fmt.Sprint(info), fmt.Sprintf("RegionByKey returns %+v", info), "%+v", byKey)
	}
	info.ApproximateSize = 100
	report("another size")
	info.Pending = []uint64{12}
	report("a pending peer")
	info.Down = []uint64{13}
	report("a peer that is down")
}

// The test checks store 1's load after each heartbeat. Peers 11 and 21 are on that store.
func TestLoadOfAStore(t *testing.T) {
	h := newHarness(t, loads)
	for _, step := range []struct {
		text string
		size uint64
		want cluster.Load
	}{
		{"1 .-. 1/1 11 11 5", 100, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 100}},
		{"1 .-. 2/1 11,12 12 6", 120, cluster.Load{Replicas: 1, Bytes: 120}},
		{"2 g-. 2/2 21,22 21 5", 50, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 50}}, // replaces region 1
		{"1 .-g 2/2 12,11 11 7", 70, cluster.Load{Replicas: 2, Leaders: 2, Bytes: 120}},
		{"1 .-g 3/2 12 12 8", 70, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 50}},
	} {
		info := parse(t, step.text)
		info.ApproximateSize = step.size
		h.Logf("heartbeat from %s, %d bytes", format(parse(t, step.text)), step.size)
		_, err := h.RegionHeartbeat(info)
		h.Must("the heartbeat", err)
		got := h.Stores()[0].Load
		h.Check(got == step.want, fmt.Sprintf("store 1 has %+v", step.want), "%+v", got)
	}
}
