// The integration test's faults and region changes. Each run uses a random subset of them (swarm
// testing: Groce et al., 2012), because one kind of fault often masks another.

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"tinykv/kv/client"
	"tinykv/kv/sim/workload"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	scheduler "tinykv/scheduler/server"
)

// nemesis causes random faults or region changes in a cluster, one after another. The name comes
// from Jepsen. Faults overlap because the nemesis doesn't wait for them to end.
type nemesis struct {
	*simulation
	kinds    []string // the names of the actions it chooses from
	random   *rand.Rand
	favorite *machine       // the target of most faults; nil in half of the runs
	kv       *client.Client // for region changes
	sockets  *sockets       // kv's sockets
	end      time.Time      // when all faults so far will have ended
}

// action is either a fault on a machine, lasting for d, or a change.
type action func(n *nemesis, m *machine, d time.Duration)

// faultKinds lists all faults by name. Some set an action on a fail point. Such an action is not
// the type above but a string of the form [P%][N*]TASK: "50%2*pause" pauses on half of the hits, at
// most twice (see package failpoint).
var faultKinds = map[string]action{
	"kill":    func(_ *nemesis, m *machine, d time.Duration) { m.takeDown(d, (*process).kill) },
	"restart": func(_ *nemesis, m *machine, d time.Duration) { m.takeDown(d, (*process).terminate) },
	"power failure": func(n *nemesis, m *machine, d time.Duration) {
		n.network.isolate(m.ip, d) // its connections aren't reset
		m.takeDown(d, (*process).losePower)
	},
	"power failure everywhere": func(n *nemesis, _ *machine, d time.Duration) {
		for _, m := range n.machines {
			m.takeDown(randomTime(n.random, d/4), (*process).losePower)
		}
	},
	"power failure during I/O": (*nemesis).losePowerDuringIO,
	"disk error":               (*nemesis).failDisk,
	"slow disk":                (*nemesis).slowDisk,
	"fail point crashes":       func(n *nemesis, m *machine, d time.Duration) { n.failPoint(m, d, "crash") },
	"fail point fails":         func(n *nemesis, m *machine, d time.Duration) { n.failPoint(m, d, "30%fail") },
	"fail point pauses":        func(n *nemesis, m *machine, d time.Duration) { n.failPoint(m, d, "50%2*pause") },
	// Sleeping at the fail points widens the windows in which goroutines can overtake each other.
	"slow store": func(n *nemesis, m *machine, d time.Duration) {
		for _, name := range FailPoints {
			percent := oneOf(n.random, 0, 10, 50)
			delay := randomTime(n.random, time.Second)
			n.enable(m, d, name, fmt.Sprintf("%d%%sleep(%d)", percent, delay.Milliseconds()))
		}
	},
	"reads fail": func(n *nemesis, _ *machine, d time.Duration) {
		for _, m := range n.machines {
			n.enable(m, d, beforeRead, "20%fail")
		}
	},

	"isolation":    func(n *nemesis, m *machine, d time.Duration) { n.network.isolate(m.ip, d) },
	"cut outwards": func(n *nemesis, m *machine, d time.Duration) { n.network.cut(m.ip, n.anyIP(), d) },
	"cut inwards":  func(n *nemesis, m *machine, d time.Duration) { n.network.cut(n.anyIP(), m.ip, d) },
	"cut from the scheduler": func(n *nemesis, m *machine, d time.Duration) {
		n.network.cut(schedulerIP, m.ip, d)
	},
	"cut from the stores": func(n *nemesis, m *machine, d time.Duration) { // clients can still reach a deposed leader
		for _, other := range n.machines {
			n.network.cut(m.ip, other.ip, d)
			n.network.cut(other.ip, m.ip, d)
		}
	},
	"reset connections": func(n *nemesis, m *machine, _ time.Duration) {
		m.takeDown(time.Second, func(p *process) { p.sockets.resetAll() })
	},

	"restart of the scheduler": func(n *nemesis, _ *machine, d time.Duration) {
		n.stopScheduler()
		time.Sleep(d / 4)
		n.startScheduler()
	},
	"recovery of the scheduler": func(n *nemesis, _ *machine, _ time.Duration) {
		n.loseSchedulerRecords()
		n.startScheduler()
	},
	"clock of the scheduler jumps": func(n *nemesis, _ *machine, d time.Duration) {
		n.clockError.Store(int64(oneOf(n.random, -time.Hour, 20*time.Second, 3*time.Minute, 48*time.Hour)))
		time.AfterFunc(d, func() { n.clockError.Store(0) })
	},
	"death of a client": func(n *nemesis, _ *machine, _ time.Duration) {
		c := oneOf(n.random, n.clients...)
		sockets := c.sockets.Load()
		kill := c.kill.Load()
		if kill != nil {
			sockets.closeAll()
			(*kill)()
		}
	},
}

// changeKinds lists all region changes, plus garbage collection. Changes ignore the duration.
var changeKinds = map[string]action{
	"split": func(n *nemesis, _ *machine, _ time.Duration) {
		keys := [][]byte{workload.SplitKey(n.random)}
		n.inBackground("regions split", func(ctx context.Context) bool {
			created, _, _ := n.kv.Scheduler().SplitRegions(ctx, keys)
			return len(created) > 0
		})
	},
	"merge": func(n *nemesis, _ *machine, _ time.Duration) {
		n.schedule(func(s scheduler.State, r, next *cluster.RegionInfo) ([]balance.Operator, error) {
			// The merge succeeded if r holds next's keys a second later.
			n.inBackground("regions merged", func(ctx context.Context) bool {
				time.Sleep(time.Second)
				holder, _, _ := n.kv.Scheduler().Region(ctx, next.Region.Range.Start)
				return r != next && holder.Region.ID == r.Region.ID
			})
			return s.Balancer.MergeInto(s.Cluster, next.Region.ID, r.Region.ID, s.Now)
		})
	},
	// Move a replica to the machine if it has none, and off the machine otherwise.
	"move": func(n *nemesis, m *machine, _ time.Duration) {
		victim := m.id()
		other := oneOf(n.random, n.machines...).id()
		n.schedule(func(s scheduler.State, r, _ *cluster.RegionInfo) ([]balance.Operator, error) {
			if _, has := r.Region.PeerOn(victim); !has {
				from := oneOf(n.random, r.Region.Peers...).StoreID
				return s.Balancer.MoveReplica(s.Cluster, r.Region.ID, from, victim, s.Now)
			}
			if _, has := r.Region.PeerOn(other); has {
				other = noStore // remove only; the scheduler adds a replica back, possibly on the same store
			}
			return s.Balancer.MoveReplica(s.Cluster, r.Region.ID, victim, other, s.Now)
		})
	},
	"transfer": func(n *nemesis, m *machine, _ time.Duration) {
		to := m.id()
		n.schedule(func(s scheduler.State, r, _ *cluster.RegionInfo) ([]balance.Operator, error) {
			return s.Balancer.MoveLeader(s.Cluster, r.Region.ID, to, s.Now)
		})
	},
	"collect garbage": func(n *nemesis, _ *machine, _ time.Duration) {
		age := randomTime(n.random, 5*time.Second)
		n.inBackground("safe point advanced", func(ctx context.Context) bool {
			now, err := n.kv.Scheduler().Timestamp(ctx)
			if err == nil {
				upTo := now
				upTo.Physical -= age.Milliseconds()
				err = n.collectGarbage(ctx, upTo.Uint64())
			}
			return err == nil
		})
	},
}

func newNemesis(s *simulation, kinds []string) *nemesis {
	n := &nemesis{simulation: s, kinds: kinds, random: s.newRandom()}
	n.favorite = oneOf(n.random, s.machines[int(s.seed)%len(s.machines)], nil)
	return n
}

// run performs actions until ctx is done.
func (n *nemesis) run(ctx context.Context, actions map[string]action, maxInterval time.Duration) {
	n.log.Info("nemesis", "kinds", n.kinds, "max_pause", maxInterval)
	for len(n.kinds) > 0 && every(ctx, time.Duration(n.random.Int64N(int64(maxInterval)))) {
		if n.random.IntN(2) == 0 {
			// Clients make calls in bursts. Act within the first 20 message delays of the next
			// burst.
			messageDelay := minDelay + n.network.maxDelay
			time.Sleep(untilBurst() + randomTime(n.random, 20*messageDelay))
		}
		kind := oneOf(n.random, n.kinds...)
		m := oneOf(n.random, n.machines...)
		d := randomTime(n.random, n.maxFault)
		if n.favorite != nil && n.random.IntN(4) > 0 {
			m = n.favorite
		}
		n.log.Info("nemesis", "fault", kind, "machine", m.ip, "duration", d)
		n.end = later(n.end, time.Now().Add(d))
		actions[kind](n, m, d)
	}
}

// id returns the id of the machine's store, or 0 if the store has never started.
func (m *machine) id() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.storeID
}

// anyIP returns the address of a random store or client.
func (n *nemesis) anyIP() string {
	return oneOf(n.random, oneOf(n.random, n.machines...).ip, oneOf(n.random, n.clients...).ip)
}

// onNthWrite calls f before the Nth write from now to a machine's disk, for a random N up to 50.
// Only writes selected by counts are counted, and counting stops after d. The write fails if f
// returns an error. Counting continues across restarts, so f may hit a store during startup.
func (n *nemesis) onNthWrite(m *machine, d time.Duration, counts func(errorfs.Op) bool, f func(*process) error) {
	var left atomic.Int64
	left.Store(1 + n.random.Int64N(oneOf[int64](n.random, 5, 50)))
	end := time.Now().Add(d)
	m.setOnDisk(func(p *process, op errorfs.Op) error {
		isWrite := op.Kind.ReadOrWrite() == errorfs.OpIsWrite
		if !isWrite || !counts(op) || !time.Now().Before(end) {
			return nil
		}
		if left.Add(-1) != 0 {
			return nil
		}
		n.log.Info("fault of the disk", "process", m.ip, "operation", op.Kind, "file", op.Path)
		return f(p)
	})
}

// losePowerDuringIO makes the machine lose power on one of its next writes. Half of the time it
// also restarts the store immediately, so that the power failure can hit the startup writes.
func (n *nemesis) losePowerDuringIO(m *machine, d time.Duration) {
	anyWrite := func(errorfs.Op) bool { return true }
	n.onNthWrite(m, d, anyWrite, func(p *process) error {
		p.losePower()
		return nil
	})
	if n.random.IntN(2) == 0 {
		m.takeDown(0, (*process).losePower)
	}
}

// failDisk fails one write to a table, a raft log segment or a snapshot. It leaves pebble's other
// files alone: after an error in one of those, pebble expects the process to exit and would panic
// in the simulation.
func (n *nemesis) failDisk(m *machine, d time.Duration) {
	mayFail := func(op errorfs.Op) bool { return isTableOrSnapshot(op.Path) || filepath.Ext(op.Path) == ".raftlog" }
	n.onNthWrite(m, d, mayFail, func(*process) error { return errDisk })
}

func isTableOrSnapshot(path string) bool {
	return filepath.Ext(path) == ".sst" || strings.Contains(path, "/snapshots/")
}

// slowDisk delays table and snapshot syncs, so that other things happen during a flush. It uses a
// fail point for the raft log, because the log holds a mutex while syncing, and sleeping under a
// contended mutex would stop virtual time.
func (n *nemesis) slowDisk(m *machine, d time.Duration) {
	end := time.Now().Add(d)
	delay := randomTime(n.random, 3*time.Second)
	m.setOnDisk(func(_ *process, op errorfs.Op) error {
		isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
		if isSync && isTableOrSnapshot(op.Path) {
			time.Sleep(min(delay, time.Until(end)))
		}
		return nil
	})
	point := oneOf(n.random, "before-write-log", "before-sync-log")
	n.enable(m, d, point, fmt.Sprintf("sleep(%d)", delay.Milliseconds()/10))
}

// failPoint sets an action on three random fail points for d.
func (n *nemesis) failPoint(m *machine, d time.Duration, action string) {
	for range 3 { // most points are rarely reached
		n.enable(m, d, oneOf(n.random, FailPoints...), action)
	}
}

// enable sets an action on one fail point for d, if the machine's store is running.
func (n *nemesis) enable(m *machine, d time.Duration, name, action string) {
	if s := m.store(); s != nil {
		assert.NoError(n.t, s.failPoints.Enable(name, action))
		time.AfterFunc(d, func() { _ = s.failPoints.Enable(name, "off") })
	}
}

// schedule calls decide to create an operator for a random region r. next is the region after r, or
// the first region if r is the last. Errors are ignored, because the balancer rejects many
// operators as currently unsafe.
func (n *nemesis) schedule(decide func(s scheduler.State, r, next *cluster.RegionInfo) ([]balance.Operator, error)) {
	regions := n.regions()
	if len(regions) == 0 {
		return
	}
	i := n.random.IntN(len(regions))
	_, _ = n.currentScheduler().Schedule(func(s scheduler.State) ([]balance.Operator, error) {
		return decide(s, &regions[i], &regions[(i+1)%len(regions)])
	})
}

// inBackground runs change in a goroutine for at most five seconds. If change returns true,
// inBackground logs the message passed as success. TestWholeNodes counts these log lines.
func (n *nemesis) inBackground(success string, change func(context.Context) bool) {
	n.running.Go(func() {
		ctx, cancel := context.WithTimeout(n.ctx, 5*time.Second)
		defer cancel()
		if change(ctx) {
			n.log.Info(success)
		}
	})
}

// collectGarbage advances the safe point and then asks the leaders to collect immediately, as TiKV
// clients may do. Without such a request, a leader collects only every ten seconds.
func (n *nemesis) collectGarbage(ctx context.Context, upTo uint64) error {
	safePoint, err := n.kv.CollectGarbage(ctx, upTo)
	if err != nil {
		return err
	}
	for _, m := range n.machines {
		s := m.store()
		if s == nil {
			continue
		}
		options := append(n.sockets.dialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		conn, err := grpc.NewClient("passthrough:///"+m.cfg.Addr, options...)
		if err != nil {
			return err
		}
		defer conn.Close()
		for _, rc := range s.Contexts() {
			// An error is fine: the store may no longer lead the region.
			_, _ = tikvpb.NewTikvClient(conn).KvGC(ctx, &kvrpcpb.GCRequest{Context: rc, SafePoint: safePoint})
		}
	}
	return nil
}

// loseCalls returns an interceptor that fails a percentage of requests to stores as if the
// connection had broken. The store still executes the request, either immediately or up to five
// seconds later, long after the client has sent other requests. Real faults often occur together,
// so sometimes that store's next read fails too.
func (s *simulation) loseCalls(percent int) client.Interceptor {
	random := s.newRandom()
	return func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		s.mu.Lock()
		lost := random.IntN(100) < percent
		late := random.IntN(3) == 0
		delay := randomTime(random, 5*time.Second)
		readFails := random.IntN(3) == 0
		s.mu.Unlock()
		if !lost {
			return rpc.Send(ctx)
		}

		// Deliver the request. The client never sees the response.
		if late {
			time.AfterFunc(delay, func() { _, _ = rpc.Send(s.ctx) })
		} else {
			_, _ = rpc.Send(ctx)
		}

		for _, m := range s.machines {
			store := m.store()
			isTarget := store != nil && m.id() == rpc.Request.GetContext().GetPeer().GetStoreId()
			if readFails && isTarget {
				assert.NoError(s.t, store.failPoints.Enable(beforeRead, "1*fail"))
			}
		}
		return nil, status.Error(codes.Unavailable, "the connection broke")
	}
}
