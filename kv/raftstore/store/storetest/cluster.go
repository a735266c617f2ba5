// Cluster: the stores, the recorded steps, and failure reporting.

package storetest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

const (
	// ClusterID is the cluster id shared by all stores.
	ClusterID = 7
	// TickInterval is the time between ticks.
	TickInterval = 100 * time.Millisecond
	// FirstIndex is the index of the first entry in every log. store.Bootstrap starts each log
	// after the entry with index 5 and term 5.
	FirstIndex = 6
	// FirstTerm is the term of the entry before the first one.
	FirstTerm = 5

	// maxRounds bounds Run, so that the test fails if the stores never become idle.
	maxRounds = 10_000
)

// Options describe a cluster. The zero value is three stores and one region.
type Options struct {
	Stores  int // stores that have a peer of every region: 1 to 5; default 3
	Extra   int // additional stores, which start with empty disks
	Regions int // default 1. Region 2 starts at key "b", region 3 at "c", and so on; region 27 at "z00027"
	// CacheBytes is the size of the raft log cache; default 1 MiB. If it is 1, nearly every read
	// goes to disk.
	CacheBytes uint64
	Config     func(cfg *store.Config) // modifies every store's configuration; may be nil
	Rule       Rule                    // the rule that a graded test checks and its failures cite; may be nil
	Quiet      bool                    // disables step recording, which makes the cluster faster
}

// Rule formats the failures of a graded test, that is, a lab test that checks one rule from a
// handout. In both methods, did is the history of steps, want is the expected result, and got is
// the actual result.
type Rule interface {
	// Failed ends the test because a check of the rule failed.
	Failed(t testing.TB, did, want, got string, notes ...string)
	// Interrupted ends the test because a step that the rule does not cover failed.
	Interrupted(t testing.TB, what, did, want, got string)
}

// Cluster is a set of stores and the network between them.
type Cluster struct {
	T      testing.TB
	Rule   Rule // see Options; a test may change it
	Stores []*Store

	// Network decides what happens to each message; if it is nil, all messages are delivered. It is
	// not consulted for isolated stores.
	Network func(m *replica.Message) Delivery
	Sent    []replica.Message // every message sent by any store, including lost ones
	Held    []replica.Message // messages held back by Network; see DeliverHeld

	// Before and After are called before and after each effect is carried out. Either may crash the
	// store, and either may be nil.
	Before, After func(s *Store, e store.Effect)

	// Diagnose is called when a check fails under a Rule; it may be nil. It may check a more basic
	// rule and end the test if that rule is broken too. This way, all tests cite the same rule for
	// the same mistake.
	Diagnose func()

	ChunkBytes int // the snapshot chunk size; 0 means package snapshot's default

	options  Options
	regions  []region.Region     // as bootstrapped
	steps    []string            // what has happened so far, one line of text per step
	isolated []uint64            // the ids of the isolated stores
	requests map[uint64]*Request // all requests, by id
	files    int                 // counts the files written by ReceiveSnapshot
}

// New starts a cluster. The logs of all regions are bootstrapped on the first Options.Stores
// stores.
func New(t testing.TB, options Options) *Cluster {
	t.Helper()
	options.Stores = cmp.Or(options.Stores, 3)
	options.Regions = cmp.Or(options.Regions, 1)
	options.CacheBytes = cmp.Or(options.CacheBytes, 1<<20)
	c := &Cluster{T: t, Rule: options.Rule, options: options, requests: map[uint64]*Request{}}
	if c.Rule == nil {
		c.printHistory()
	}
	for id := range uint64(options.Regions) {
		c.regions = append(c.regions, c.firstRegion(id+1))
	}
	for id := range uint64(options.Stores + options.Extra) {
		s := newStore(c, id+1)
		c.Stores = append(c.Stores, s)
		s.Start()
	}
	c.steps = []string{fmt.Sprintf("%s with %s start; every log begins after entry %d/%d",
		wording.Plural(len(c.Stores), "store"), wording.Plural(options.Regions, "region"), FirstIndex-1, FirstTerm)}
	return c
}

// newest maps each running test (testing.TB) to the last Cluster it created.
var newest sync.Map

// printHistory arranges for a failed test to print the last steps of the newest cluster it created
// before the failure.
func (c *Cluster) printHistory() {
	if c.T.Failed() {
		return
	}
	if _, again := newest.Swap(c.T, c); again {
		return // an earlier cluster in this test already registered the cleanup
	}
	c.T.Cleanup(func() {
		last, _ := newest.LoadAndDelete(c.T)
		if c.T.Failed() {
			c.T.Logf("the last steps:\n%s", last.(*Cluster).History())
		}
	})
}

// firstRegion returns a region as bootstrapped, with a peer on every store except the extra ones.
func (c *Cluster) firstRegion(id uint64) region.Region {
	r := region.Region{ID: id, Epoch: region.Epoch{ConfVer: 1, Version: 1}}
	if id > 1 {
		r.Range.Start = startKey(id)
	}
	if id < uint64(c.options.Regions) {
		r.Range.End = startKey(id + 1)
	}
	for storeID := range uint64(c.options.Stores) {
		r.Peers = append(r.Peers, Peer(id, storeID+1))
	}
	return r
}

// startKey returns the first key of a bootstrapped region: "b" for region 2, and so on up to "z"
// for region 26, then "z00027", "z00028", and so on.
func startKey(regionID uint64) []byte {
	if regionID > 26 {
		return fmt.Appendf(nil, "z%05d", regionID)
	}
	return []byte{'a' + byte(regionID) - 1}
}

// Peer returns the bootstrapped peer of a region on a store. Region 1 has peers 11, 12 and 13 on
// stores 1, 2 and 3.
func Peer(regionID, storeID uint64) region.Peer {
	return region.Peer{ID: 10*regionID + storeID, StoreID: storeID}
}

// Store returns the store with the given id.
func (c *Cluster) Store(id uint64) *Store { return c.Stores[id-1] }

// Others returns all stores except s.
func (c *Cluster) Others(s *Store) []*Store {
	return slices.DeleteFunc(slices.Clone(c.Stores), func(o *Store) bool { return o == s })
}

// Regions returns all regions in ascending id order, each as seen by the running store that has its
// newest epoch. It omits regions that were merged into another.
func (c *Cluster) Regions() []region.Region {
	// Start with the bootstrapped regions, then add or update regions from the stores' views.
	newest := slices.Clone(c.regions)
	for _, s := range c.Stores {
		for _, v := range s.Views {
			if len(v.Region.Peers) == 0 {
				continue // the peer is waiting for its first snapshot
			}
			i, found := slices.BinarySearchFunc(newest, v.Region.ID, func(r region.Region, id uint64) int {
				return cmp.Compare(r.ID, id)
			})
			switch {
			case !found:
				newest = slices.Insert(newest, i, v.Region)
			case newest[i].Epoch.OlderThan(v.Region.Epoch):
				newest[i] = v.Region
			}
		}
	}

	// Omit regions that were merged into another.
	var merged []uint64
	for _, r := range newest {
		merged = append(merged, r.Merged...)
	}
	return slices.DeleteFunc(newest, func(r region.Region) bool { return slices.Contains(merged, r.ID) })
}

// Region looks up a region in Regions. It ends the test if there is no such region.
func (c *Cluster) Region(id uint64) region.Region {
	c.T.Helper()
	for _, r := range c.Regions() {
		if r.ID == id {
			return r
		}
	}
	c.Fail(fmt.Sprintf("region %d exists", id), "it does not")
	return region.Region{}
}

// RegionOf returns the id of the region that contains key.
func (c *Cluster) RegionOf(key string) uint64 {
	c.T.Helper()
	for _, r := range c.Regions() {
		if r.Range.Contains([]byte(key)) {
			return r.ID
		}
	}
	c.Fail(fmt.Sprintf("some region holds key %q", key), "none does")
	return 0
}

// Logf records a test step.
func (c *Cluster) Logf(format string, args ...any) {
	if !c.options.Quiet {
		c.steps = append(c.steps, fmt.Sprintf(format, args...))
	}
}

// log is like Logf, but for frequent steps, which a quiet cluster doesn't even format.
func (c *Cluster) log(step func() string) {
	if !c.options.Quiet {
		c.steps = append(c.steps, step())
	}
}

// Recorded returns all recorded steps.
func (c *Cluster) Recorded() []string { return slices.Clone(c.steps) }

// Steps returns the number of recorded steps.
func (c *Cluster) Steps() int { return len(c.steps) }

// ForgetSteps removes all but the first n steps, so that the test can replace many small steps with
// a summary.
func (c *Cluster) ForgetSteps(n int) { c.steps = c.steps[:n] }

// Fail ends the test. want describes what was expected, and the formatted text describes what
// happened instead.
func (c *Cluster) Fail(want, format string, args ...any) {
	c.T.Helper()
	got := fmt.Sprintf(format, args...)
	if c.Rule == nil {
		c.T.Fatalf("expected: %s\ngot:      %s", want, got)
	}
	c.diagnose(want, got)
	c.Rule.Failed(c.T, history(c.steps, want+" "+got), want, got)
}

// diagnose calls Diagnose for a failed check.
func (c *Cluster) diagnose(want, got string) {
	c.T.Helper()
	if diagnose := c.Diagnose; diagnose != nil {
		c.Diagnose = nil // a failure inside diagnose must not call it again
		c.Logf("the test fails: expected %s; got %s", want, got)
		diagnose()
		c.ForgetSteps(max(0, c.Steps()-1)) // diagnose didn't end the test, so the last step isn't needed
	}
}

// Cite makes failures cite rule until restore is called. A helper shared by many tests uses it to
// name its own rule:
//
//	defer c.Cite(rule)()
func (c *Cluster) Cite(rule Rule) (restore func()) {
	old := c.Rule
	c.Rule = rule
	return func() { c.Rule = old }
}

// Citing returns a copy of the cluster for one check that is about another rule than its test.
func (c *Cluster) Citing(rule Rule) *Cluster {
	other := *c
	other.Rule = rule
	return &other
}

// Check calls Fail if ok is false.
func (c *Cluster) Check(ok bool, want, format string, args ...any) {
	c.T.Helper()
	if !ok {
		c.Fail(want, format, args...)
	}
}

// Must ends the test if an operation that the test relies on has failed.
func (c *Cluster) Must(what string, err error) {
	c.T.Helper()
	if err != nil {
		c.interrupt("A call fails", what+" succeeds", "error: "+err.Error())
	}
}

// interrupt ends a test that can't continue. The failure doesn't cite the test's rule as broken,
// because the code under test may still obey it.
func (c *Cluster) interrupt(what, want, got string) {
	c.T.Helper()
	if c.Rule == nil {
		c.T.Fatalf("%s\nexpected: %s\ngot:      %s", what, want, got)
	}
	c.Rule.Interrupted(c.T, what, history(c.steps, want+" "+got), want, got)
}

// String describes every store.
func (c *Cluster) String() string {
	var lines []string
	for _, s := range c.Stores {
		lines = append(lines, s.String())
	}
	return strings.Join(lines, "\n")
}
