// Test helpers. The graded tests for exercise 3ca cover region heartbeats and lookups.

package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

const clusterID = 7

// report parses a region heartbeat from text:
//
//	id  start-end  confVer/version  peers  leader  term
//	2   g-p        1/3              21,22  21      5
//
// "." is an open end of the key space. The last digit of a peer's id is its store. A leader of 0
// means the leader is unknown.
func report(t *testing.T, text string) cluster.RegionInfo {
	t.Helper()
	var bounds, peers string
	var info cluster.RegionInfo
	var leader uint64
	r := &info.Region
	_, err := fmt.Sscanf(strings.ReplaceAll(text, "/", " "), "%d %s %d %d %s %d %d",
		&r.ID, &bounds, &r.Epoch.ConfVer, &r.Epoch.Version, &peers, &leader, &info.Term)
	require.NoError(t, err, "bad report %q", text)
	start, end, _ := strings.Cut(strings.ReplaceAll(bounds, ".", ""), "-")
	r.Range = region.Range{Start: []byte(start), End: []byte(end)}
	for p := range strings.SplitSeq(peers, ",") {
		var id uint64
		fmt.Sscan(p, &id)
		r.Peers = append(r.Peers, region.Peer{ID: id, StoreID: id % 10})
	}
	if leader != 0 {
		info.Leader = region.Peer{ID: leader, StoreID: leader % 10}
	}
	return info
}

// bootstrapped returns a cluster with store 1 and region 1, whose peer is 11.
func bootstrapped(t *testing.T) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cluster.Meta{ClusterID: clusterID}, nil)
	require.NoError(t, err)
	change, err := c.Bootstrap(cluster.Store{ID: 1, Address: "127.0.0.1:20160"}, report(t, "1 .-. 1/1 11 11 5").Region)
	require.NoError(t, err)
	c.Commit(change)
	return c
}

// layout formats the regions in key order: "1:.-g 2:g-.".
func layout(c *cluster.Cluster) string {
	var words []string
	for _, r := range c.Regions() {
		words = append(words, fmt.Sprintf("%d:%s-%s", r.ID, dot(r.Range.Start), dot(r.Range.End)))
	}
	return strings.Join(words, " ")
}

// dot returns the key as text, or "." for an open end of the key space.
func dot(key []byte) string {
	if len(key) == 0 {
		return "."
	}
	return string(key)
}

// errorKind returns the word that the test tables use for err.
func errorKind(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, cluster.ErrStale):
		return "stale"
	case errors.Is(err, cluster.ErrInvalid):
		return "invalid"
	}
	return "undocumented"
}

// threeRegions returns a cluster with regions 1:.-g 2:g-p 4:t-. and a gap from p to t.
func threeRegions(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := bootstrapped(t)
	for _, text := range []string{"1 .-g 1/2 11 11 5", "2 g-p 1/3 21 21 5", "4 t-. 1/4 41 41 5"} {
		_, err := c.RegionHeartbeat(report(t, text))
		require.NoError(t, err)
	}
	return c
}
