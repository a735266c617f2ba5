// Quorum loss on whole nodes: three of five stores fail while regions split, merge and move. The
// recovery is interrupted, and stores lose power during it.
//
//	make stress NAME=recovery RUNS=100

package node

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/node/tuning"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
	"tinykv/scheduler/balance"
	schedulerclient "tinykv/scheduler/client"
	"tinykv/scheduler/httpapi"
)

var lossRegions = flag.Int("regions", 10, "number of regions in TestLossOfAMajority")

// forGood is longer than any run.
const forGood = 24 * time.Hour

// administratorIP is the machine that runs the recovery command.
const administratorIP = "10.0.3.1"

// TestLossOfAMajority calls loss.run once per seed. Given enough runs, it also requires them to
// reach every interesting case.
func TestLossOfAMajority(t *testing.T) {
	// Each case is a string that a run logs when it reaches that case.
	cases := []string{
		"ALL ITS DATA IS LOST",
		"which is behind",
		"a fourth store fails",
		"which was removed from the cluster",
		"saved a write that was only in a log",
		"survivors disagree about a range",
		"a survivor has a split or merge that is not applied",
		"a frozen source survives",
		"a learner survives",
		"the scheduler has lost its data, too",
	}
	happened := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		passed := t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			log := inVirtualTime(t, seed, func(c *virtualCluster) { newLoss(c).run() })
			for _, what := range cases {
				if strings.Contains(log, what) {
					happened[what]++
				}
			}
		})
		if !passed {
			t.Fatalf("seed %d failed. It chooses the faults, but not the order of goroutines, so repeat it:\n"+
				"    go test ./kv/node -run '^TestLossOfAMajority$' -regions %d -seed %[1]d -runs 1 -count "+
				"20 -failfast", seed, *lossRegions)
		}
	}
	t.Logf("of %d runs: %v", *runs, happened)
	if *runs < coverageRuns {
		return
	}
	for _, what := range cases {
		assert.NotZero(t, happened[what], "no run has reached %q", what)
	}
}

// While the recovery is waiting for confirmation, the administrator starts two new stores, and the
// replicas move to them. The final plan must include the new stores. Otherwise it would treat the
// keys as lost and create a second, empty region for them.
func TestRecoveryIncludesStoresThatJoinWhileItAsks(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=recovery")
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.other.takeDown(forGood, (*process).kill)
		kv, network := s.connectAdministrator()
		var out bytes.Buffer
		r := admin.Recovery{Scheduler: kv.Scheduler(), Transport: network, Out: &out}
		r.Confirm = func() error {
			for _, old := range []*machine{s.follower, s.leader} {
				s.awaitStart(s.addStore())
				require.NoError(s.t, s.currentScheduler().DrainStore(old.id()))
			}
			time.Sleep(2 * time.Minute)
			require.Empty(s.t, slices.Concat(s.leader.store().Views(), s.follower.store().Views()))
			return nil
		}
		require.NoError(s.t, r.RemoveFailedStores(s.ctx, []uint64{s.other.id()}))
		_, found, err := kv.Raw().Get(s.ctx, []byte("k"))
		require.NoError(s.t, err)
		assert.True(s.t, found, out.String())
		assert.NotContains(s.t, out.String(), "ALL ITS DATA IS LOST")
	})
}

// A run is suspended before it stops the last store, and a second run completes the recovery. If
// the first one then made a plan from what it remembers, two regions would serve the same keys.
func TestSuspendedRecoveryStartsOverAfterAnother(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		failed := []uint64{s.follower.id(), s.other.id()}
		s.follower.takeDown(forGood, (*process).kill)
		s.other.takeDown(forGood, (*process).kill)
		added := s.awaitStart(s.addStore())
		last := s.awaitStart(s.addStore())
		kv, network := s.connectAdministrator()
		yes := func() error { return nil }
		second := admin.Recovery{Scheduler: kv.Scheduler(), Transport: network, Out: io.Discard, Confirm: yes}

		first := second
		suspended := false
		first.Transport = roundTripper(func(req *http.Request) (*http.Response, error) {
			if !suspended && req.Method == http.MethodPost && req.URL.Host == last.cfg.StatusAddr {
				suspended = true
				require.NoError(s.t, second.RemoveFailedStores(s.ctx, failed))
				s.awaitStores(time.Minute, s.leader, added, last)
			}
			return network.RoundTrip(req)
		})
		require.NoError(s.t, first.RemoveFailedStores(s.ctx, failed))
		s.machines = []*machine{s.leader, added, last}
		s.assertServes("k")
	})
}

// loss is one run of TestLossOfAMajority. Each key has one writer, which puts the values 1, 2, 3
// and so on, so a greater value means a later write.
type loss struct {
	*simulation
	random *rand.Rand
	kv     *client.Client
	keys   []string
	// survived holds each key's value on each survivor. It is nil until the first store is stopped.
	survived map[*machine]map[string]int

	mu    sync.Mutex      // guards the fields below
	sent  map[rawPut]int  // the number of requests sent per put, including retries
	acked map[rawPut]bool // the client saw the put succeed
	last  map[string]int  // the last value sent for each key
}

type rawPut struct {
	key   string
	value int
}

func parsePut(key, value []byte) rawPut {
	n, _ := strconv.Atoi(string(value))
	return rawPut{string(key), n}
}

func newLoss(c *virtualCluster) *loss {
	l := &loss{
		simulation: &simulation{virtualCluster: c},
		random:     c.newRandom(),
		sent:       map[rawPut]int{},
		acked:      map[rawPut]bool{},
		last:       map[string]int{},
	}
	for i := range 2 * *lossRegions { // two keys per region
		l.keys = append(l.keys, fmt.Sprintf("k%03d", i))
	}
	return l
}

// run starts five stores, makes three fail, recovers, and checks the data. Then it checks that new
// stores receive replicas and that the failed stores can't rejoin.
func (l *loss) run() {
	cfg := Config{LogEntries: oneOf[uint64](l.random, 8, 0), With: someOf(l.random, tuning.Extras, 0.3)}
	l.start(5, cfg, balance.Options{})
	l.kv, _ = l.connect("10.0.2.1", client.Options{Interceptor: l.countPuts})
	l.split()
	failed := l.loseThreeStores()

	if l.random.IntN(5) == 0 {
		l.loseSchedulerRecords()
		l.startScheduler()
		l.log.Info("the scheduler has lost its data, too")
	}
	l.recover(failed)
	l.checkData()

	// Add machines until there are three. Numbers 1 to 5 are taken.
	for number := 6; len(l.machines) < 3; number++ {
		l.addMachine(number, cfg)
	}
	l.awaitConvergence()
	for _, m := range failed {
		n, err := startOnce(m)
		require.ErrorIs(l.t, err, schedulerclient.ErrTombstone, "the start of a failed store: %v", n)
	}
}

// startOnce starts a store from a copy of a machine's disk. The store uses the machine's Config but
// sockets on a different IP address, so the machine's network faults don't affect it.
func startOnce(m *machine) (*Node, error) {
	ctx, cancel := context.WithTimeout(m.c.ctx, time.Minute)
	defer cancel()
	cfg := m.cfg
	sockets := m.c.network.newSockets("10.0.1.99")
	defer sockets.closeAll()
	listen := func(network, addr string) (net.Listener, error) {
		return sockets.listen(network, strings.Replace(addr, m.ip, "10.0.1.99", 1))
	}
	cfg.Logger = m.c.log
	cfg.system = system{fs: m.syncedDisk(), listen: listen, dial: sockets.dialOptions(), http: sockets.httpTransport()}
	return Start(ctx, cfg)
}

// syncedDisk returns a copy of the machine's disk with only the synced data.
func (m *machine) syncedDisk() *vfs.MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.CrashClone(vfs.CrashCloneCfg{})
}

// countPuts is an interceptor that counts the requests per put in l.sent.
func (l *loss) countPuts(ctx context.Context, rpc client.RPC) (client.Response, error) {
	res, err := rpc.Send(ctx)
	if r, ok := rpc.Request.(*kvrpcpb.RawPutRequest); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.sent[parsePut(r.GetKey(), r.GetValue())]++
	}
	return res, err
}

// split creates the regions and spreads them across the stores.
func (l *loss) split() {
	var starts [][]byte
	for i := 2; i < len(l.keys); i += 2 {
		starts = append(starts, []byte(l.keys[i]))
	}
	created, _, err := l.kv.Scheduler().SplitRegions(l.ctx, starts)
	require.NoError(l.t, err)
	time.Sleep(time.Second)
	require.NoError(l.t, l.kv.Scheduler().ScatterRegions(l.ctx, created))
	time.Sleep(2 * time.Second)
	require.Len(l.t, l.regions(), *lossRegions)
}

// loseThreeStores writes keys and changes regions until three stores have failed, and returns their
// machines. One of them may just be cut off; it can reach the other stores again after the
// recovery.
func (l *loss) loseThreeStores() []*machine {
	l.network.mu.Lock()
	l.network.maxDelay = oneOf(l.random, time.Millisecond, 10*time.Millisecond, 30*time.Millisecond)
	l.network.mu.Unlock()
	ctx, cancel := context.WithCancel(l.ctx)
	var actors sync.WaitGroup
	for _, key := range l.keys {
		random := l.newRandom()
		actors.Go(func() { l.keepWriting(ctx, key, random) })
	}
	changing := l.startChanges(ctx, &actors)

	// Choose the three machines that will fail.
	machines := slices.Clone(l.machines)
	l.random.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	failing, survivors := machines[:3], machines[3:]
	time.Sleep(time.Second + randomTime(l.random, 2*time.Second))

	// In half of the runs, one survivor first falls behind.
	if lag := oneOf(l.random, 0, 0, time.Second, 4*time.Second); lag > 0 {
		for _, m := range failing {
			l.network.cut(m.ip, survivors[0].ip, forGood)
		}
		time.Sleep(lag)
	}

	// The failures begin a few message delays after many splits and merges start.
	l.changeAllRegions(ctx, &actors)
	maxWait := 5 * l.network.maxDelay
	time.Sleep(time.Duration(l.random.Int64N(int64(maxWait))))
	for i, m := range failing {
		if i == 0 && l.random.IntN(3) == 0 { // this store keeps running but is cut off
			l.network.isolate(m.ip, 45*time.Second)
			l.network.cut(m.ip, schedulerIP, forGood)
			l.network.cut(m.ip, administratorIP, forGood)
		} else {
			m.takeDown(forGood, (*process).losePower)
		}
		time.Sleep(oneOf(l.random, 0, 0, randomTime(l.random, time.Second)))
	}

	time.Sleep(time.Second)
	cancel()
	<-changing
	actors.Wait()
	l.machines = survivors
	return failing
}

// keepWriting writes the values 1, 2, 3 and so on to key until ctx is done.
func (l *loss) keepWriting(ctx context.Context, key string, random *rand.Rand) {
	for value := 1; every(ctx, randomTime(random, 2*time.Second)); value++ {
		err := l.kv.Raw().Put(ctx, []byte(key), fmt.Append(nil, value))
		l.mu.Lock()
		l.last[key] = value
		l.acked[rawPut{key, value}] = err == nil
		l.mu.Unlock()
	}
}

// startChanges splits, merges and moves regions in the background until ctx is done. The returned
// channel is closed once it stops starting changes.
func (l *loss) startChanges(ctx context.Context, actors *sync.WaitGroup) <-chan struct{} {
	// These are the simulation's changes, except that splits use this test's keys.
	actions := maps.Clone(changeKinds)
	actions["split"] = func(n *nemesis, _ *machine, _ time.Duration) {
		key := []byte(oneOf(n.random, l.keys...))
		actors.Go(func() { _, _, _ = l.kv.Scheduler().SplitRegions(ctx, [][]byte{key}) })
	}
	changes := newNemesis(l.simulation, []string{"split", "merge", "merge", "move", "transfer"})
	changes.kv = l.kv
	maxInterval := 4 * time.Second / time.Duration(*lossRegions)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for every(ctx, randomTime(changes.random, maxInterval)) {
			kind := oneOf(changes.random, changes.kinds...)
			m := oneOf(changes.random, l.machines...)
			actions[kind](changes, m, 0) // a change has no duration
		}
	}()
	return done
}

// changeAllRegions concurrently asks every leader to merge its region into the left neighbour or,
// if that fails, to split it. The failures that follow thus interrupt splits and merges at many
// different steps.
func (l *loss) changeAllRegions(ctx context.Context, actors *sync.WaitGroup) {
	for _, m := range l.machines {
		s := m.store()
		views := s.Views()
		for _, v := range views {
			// Find the region's left neighbour on this store and the first key after the region's
			// start.
			left := slices.IndexFunc(views, func(o replica.View) bool {
				return bytes.Equal(o.Region.Range.End, v.Region.Range.Start)
			})
			at := slices.IndexFunc(l.keys, func(key string) bool { return key > string(v.Region.Range.Start) })
			if !v.Leads() || left < 0 || at < 0 {
				continue
			}
			actors.Go(func() {
				err := s.MergeRegion(ctx, v.Region.ID, views[left].Region.ID)
				if err != nil { // it is the first region, or the replicas are on other stores
					_, _ = s.SplitRegion(ctx, s.Context(&v), [][]byte{mvcc.NewKey([]byte(l.keys[at]))})
				}
			})
		}
	}
}

// failFourthStore permanently takes down a random survivor and returns its store id.
func (l *loss) failFourthStore() uint64 {
	l.log.Info("a fourth store fails")
	i := l.random.IntN(len(l.machines))
	fourth := l.machines[i]
	fourth.takeDown(forGood, (*process).losePower)
	l.machines = slices.Delete(l.machines, i, i+1)
	return fourth.id()
}

// recover runs the recovery until it succeeds. It injects faults during the POST requests, which
// stop and resume stores: it interrupts the command, cuts power to the target store, or makes a
// fourth store fail permanently.
func (l *loss) recover(failed []*machine) {
	var ids []uint64
	for _, m := range failed {
		ids = append(ids, m.id())
	}
	kv, network := l.connectAdministrator()
	faults := newNemesis(l.simulation, nil)
	faultsLeft := oneOf(l.random, 0, 2, 4)
	// A fourth store fails on the Nth POST request, unless the run ends first. The fourth request
	// is the worst moment, because only one of the two survivors has executed the plan.
	anyRequest := 1 + l.random.IntN(20)
	untilFourthFails := oneOf(l.random, 4, anyRequest, anyRequest)
	limit, cancel := context.WithTimeout(l.ctx, settleTimeout)
	defer cancel()
	var err error // the result of the latest attempt
	for limit.Err() == nil {
		ctx, interrupt := context.WithCancel(limit)
		var out bytes.Buffer
		r := admin.Recovery{Scheduler: kv.Scheduler(), Out: &out, Confirm: func() error { return nil }}
		r.Transport = roundTripper(func(req *http.Request) (*http.Response, error) {
			if req.URL.Host == schedulerAddr {
				return network.RoundTrip(req)
			}
			isPost := req.Method == http.MethodPost
			if isPost && l.survived == nil { // the first store is about to stop
				l.survived = l.survivingWrites()
			}
			target := slices.IndexFunc(l.machines, func(m *machine) bool { return m.cfg.StatusAddr == req.URL.Host })

			if isPost {
				untilFourthFails--
			}
			if untilFourthFails == 0 {
				untilFourthFails = -1 // this happens only once
				ids = append(ids, l.failFourthStore())
				interrupt()
				return nil, context.Canceled
			}

			mayFault := isPost && faultsLeft > 0
			if mayFault && l.random.IntN(3) == 0 {
				faultsLeft--
				if l.random.IntN(2) == 0 {
					defer interrupt() // after the store receives the request
				} else {
					faults.losePowerDuringIO(l.machines[target], 2*time.Second)
				}
			}
			return network.RoundTrip(req)
		})
		err = r.RemoveFailedStores(ctx, ids)
		interrupt()
		l.log.Info("recovery ended", "err", err, "output", out.String())
		if err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	require.NoError(l.t, err)
}

// connectAdministrator returns a client and a transport for reaching the HTTP servers on the stores
// and the scheduler.
func (c *virtualCluster) connectAdministrator() (*client.Client, http.RoundTripper) {
	kv, sockets := c.connect(administratorIP, client.Options{})
	network := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			return sockets.dial(c.ctx, addr)
		},
	}
	return kv, roundTripper(func(req *http.Request) (*http.Response, error) {
		if req.URL.Host != schedulerAddr {
			return network.RoundTrip(req)
		}
		// The virtual scheduler has no HTTP server, so call its handler directly.
		w := httptest.NewRecorder()
		httpapi.New(c.currentScheduler(), nil).ServeHTTP(w, req)
		return w.Result(), nil
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// survivingWrites returns the greatest value of each key on each survivor. A value counts if it is
// in the survivor's data, or if it is in the survivor's log and was acknowledged. A region that has
// moved off a store doesn't count for that store.
//
// survivingWrites also logs the cases that TestLossOfAMajority counts.
func (l *loss) survivingWrites() map[*machine]map[string]int {
	survived := map[*machine]map[string]int{}
	var regions []region.Region // the region of each replica seen so far
	for _, m := range l.machines {
		greatest := l.valuesInData(m) // values from the log are added below
		inLog := map[string]int{}
		log, err := segment.Open("/data/raft", segment.Options{FS: m.syncedDisk()})
		require.NoError(l.t, err)
		for _, v := range m.store().Views() {
			state, _, _ := log.State(v.Region.ID)
			for i := state.Truncated.Index + 1; i <= state.Last.Index; i++ {
				entries, err := log.Entries(v.Region.ID, i, i+1, math.MaxUint64)
				require.NoError(l.t, err)
				l.noteEntry(&entries[0], v.Applied.Index, inLog)
			}

			// The rest of this loop only logs cases.
			if slices.Contains(v.Learners, v.Peer.ID) {
				l.log.Info("a learner survives")
			}
			if len(v.Region.Peers) == 0 {
				continue // a peer without data has no range
			}
			disagrees := func(r region.Region) bool {
				return r.Range.Overlaps(v.Region.Range) && !r.Range.Equal(v.Region.Range)
			}
			if slices.ContainsFunc(regions, disagrees) {
				l.log.Info("survivors disagree about a range")
			}
			regions = append(regions, v.Region)
		}
		require.NoError(l.t, log.Close())
		for key, value := range inLog {
			if value > greatest[key] {
				greatest[key] = value
				l.log.Info("saved a write that was only in a log", "key", key, "value", value)
			}
		}
		survived[m] = greatest
	}
	return survived
}

// valuesInData returns each key's value in a machine's data, excluding removed peers.
func (l *loss) valuesInData(m *machine) map[string]int {
	data, err := m.store().registration.data.Snapshot()
	require.NoError(l.t, err)
	const now = 0 // no pairs expire in this test
	pairs, err := raw.Scan(data, engine.Raw, raw.ScanOptions{Limit: raw.MaxScanLimit}, now)
	require.NoError(l.t, err)
	removed := l.removedRanges(data)
	require.NoError(l.t, data.Close())

	values := map[string]int{}
	for _, pair := range pairs {
		if !slices.ContainsFunc(removed, func(r region.Range) bool { return r.Contains(pair.Key) }) {
			p := parsePut(pair.Key, pair.Value)
			values[p.key] = max(values[p.key], p.value)
		}
	}
	return values
}

// removedRanges returns the ranges of peers that have applied their own removal. Such a peer keeps
// voting for a few election timeouts and then deletes its data, possibly before the recovery stops
// its store.
func (l *loss) removedRanges(data engine.Snapshot) (ranges []region.Range) {
	ids, err := replica.RecordedRegions(data)
	require.NoError(l.t, err)
	for _, id := range ids {
		r, _, err := replica.ReadRecord(data, id)
		require.NoError(l.t, err)
		if !r.Tombstone && !slices.Contains(r.Region.Peers, r.Peer) {
			ranges = append(ranges, r.Region.Range)
		}
	}
	return ranges
}

// noteEntry adds an entry's acknowledged puts to greatest. It skips the puts in an applied entry,
// because their region may have since left the store. A put that was sent twice doesn't count,
// because this entry may be the request that failed.
func (l *loss) noteEntry(e *raft.Entry, applied uint64, greatest map[string]int) {
	if e.Type != raft.EntryNormal || len(e.Data) == 0 {
		return
	}
	c, err := command.Decode(e.Data)
	require.NoError(l.t, err)
	switch c := c.(type) {
	case command.Write:
		for op := range c.Batch.Ops() {
			// A stored raw value ends with a flags byte, which is zero here.
			p := parsePut(op.Key, bytes.TrimRight(op.Value, "\x00"))
			isAcknowledged := l.acked[p] && l.sent[p] == 1
			if e.Index > applied && isAcknowledged {
				greatest[p.key] = max(greatest[p.key], p.value)
			}
		}
	case command.Split, command.PrepareMerge, command.CommitMerge:
		// TestLossOfAMajority looks for these lines to see which cases its runs reached.
		_, prepares := c.(command.PrepareMerge)
		if prepares && e.Index == applied {
			l.log.Info("a frozen source survives")
		} else if e.Index > applied {
			l.log.Info("a survivor has a split or merge that is not applied")
		}
	}
}

// checkData checks that each key has at least the surviving value and is writable. The client still
// has the old regions cached.
func (l *loss) checkData() {
	ctx, cancel := context.WithTimeout(l.ctx, settleTimeout)
	defer cancel()
	var checks sync.WaitGroup
	for _, key := range l.keys {
		checks.Go(func() {
			value, _, err := l.kv.Raw().Get(ctx, []byte(key))
			assert.NoError(l.t, err)
			got := parsePut(nil, value).value
			for _, m := range l.machines {
				assert.GreaterOrEqual(l.t, got, l.survived[m][key], "key %s has lost a write that a survivor had", key)
			}
			assert.LessOrEqual(l.t, got, l.last[key], "key %s", key)
			assert.NoError(l.t, l.kv.Run(ctx, func(t *client.Txn) error { return t.Set([]byte(key), value) }))
		})
	}
	checks.Wait()
}

// The scheduler's clock jumps ahead an hour. Later, two stores die, but the operator names only
// one.
func TestDeadStoreIsNotCalledAliveAfterAJumpOfTheClock(t *testing.T) {
	for name, jumpsBack := range map[string]bool{"for a moment": true, "for good": false} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
				s.clockError.Store(int64(time.Hour))
				time.Sleep(time.Second)
				if jumpsBack {
					s.clockError.Store(0)
				}
				time.Sleep(2 * heartbeatInterval)
				s.follower.takeDown(forGood, (*process).kill)
				s.other.takeDown(forGood, (*process).kill)
				time.Sleep(45 * time.Second)
				kv, network := s.connectAdministrator()
				r := admin.Recovery{Scheduler: kv.Scheduler(), Transport: network, Out: new(bytes.Buffer)}
				err := r.RemoveFailedStores(s.ctx, []uint64{s.other.id()})
				require.Error(s.t, err)
				assert.Regexp(s.t, `last heartbeat was 1m\d+s ago: start it, or add it to the failed`, err.Error())
			})
		})
	}
}

// The scheduler starts a new cluster at the same address, as a second "make play" does.
func TestClientOfAnEarlierClusterIsToldToRestart(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(1, Config{}, balance.Options{Replicas: 1})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		require.NoError(c.t, setKey(c.ctx, kv, "k"))
		c.machines[0].takeDown(forGood, (*process).kill)
		c.loseSchedulerRecords()
		c.schedulerOptions.Recover = nil
		c.startScheduler()
		c.addMachine(2, Config{})
		time.Sleep(5 * time.Second)
		assert.ErrorContains(c.t, setKey(c.ctx, kv, "k"), "to use the new cluster, restart this program")

		restarted, _ := c.connect("10.0.2.1", client.Options{})
		assert.NoError(c.t, setKey(c.ctx, restarted, "k"))
	})
}
