// Health: the problems that a store detects in itself. The store's heartbeats carry them to the
// scheduler, which sees the whole cluster and responds with any other problems that affect this
// store. /healthz shows both lists.
//
// A probe does work that may block, such as a disk write, and records the result. A check only
// looks at recorded results and counters, so checks keep running while the disk is hung.

package node

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/server"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

const (
	// checkInterval is the time between rounds of checks.
	checkInterval = time.Second
	// probeInterval is the time between disk probes.
	probeInterval = 5 * time.Second
	// A store counts as stuck if an operation has been running for stuckAfter. A flush on a busy
	// disk takes a few seconds.
	stuckAfter = 10 * time.Second
	// If a hung disk is the cause, a probe has by then been waiting for longer than suspectAfter.
	suspectAfter = (stuckAfter - probeInterval) / 2
	// A sync is slow if it takes at least slowSync. A disk counts as slow once slowProbes
	// consecutive probes have found a slow sync. It counts as fast again after the same number of
	// fast probes. A spinning disk takes about 10 ms.
	slowSync   = 200 * time.Millisecond
	slowProbes = 3
	// eventMemory is how long an event, such as a refused connection, counts as a problem.
	eventMemory = 15 * time.Second
)

// check returns the store's current problem, or nil. It must not block, even on the disk.
type check func() *client.Problem

// selfHealth is what a store knows about its own health.
type selfHealth struct {
	certificate atomic.Pointer[client.Problem] // from the last probe

	mu        sync.Mutex // guards the fields below
	checks    []check
	own       client.Health // from the checks
	scheduler client.Health // from the last heartbeat response
	disk      diskProbe
	measuring time.Time // when the current measureData began; zero if none is running
}

// diskProbe is the result of the last disk probe.
type diskProbe struct {
	begun time.Time // when the current probe began; zero if none is running
	err   error

	slowSync  time.Duration // the duration of the last slow sync; 0 while the disk counts as fast
	disagreed int           // consecutive probes that found a fast disk slow, or a slow disk fast
}

// noteSync records how long a sync took. The disk switches between slow and fast only after
// slowProbes consecutive probes.
func (p *diskProbe) noteSync(took time.Duration) {
	isSlow := took >= slowSync
	wasSlow := p.slowSync > 0
	if isSlow != wasSlow {
		p.disagreed++
		if p.disagreed < slowProbes {
			return
		}
	}
	p.disagreed = 0
	p.slowSync = 0
	if isSlow {
		p.slowSync = took
	}
}

// addCheck adds a check that runs every second. Its problems appear in the health report, the log
// and the metrics.
func (n *Node) addCheck(c check) {
	n.self.update(func(h *selfHealth) { h.checks = append(h.checks, c) })
}

// update calls change while holding h.mu.
func (h *selfHealth) update(change func(h *selfHealth)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(h)
}

// ownProblems returns the problems that the last round of checks found.
func (h *selfHealth) ownProblems() client.Health {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.own
}

// watchHealth starts the probes and the checks.
func (n *Node) watchHealth(s storage, requests *server.Metrics) {
	n.addCheck(func() *client.Problem { return n.checkStorage(s) })
	n.addCheck(n.checkDamage)
	n.addCheck(func() *client.Problem { return checkRetired(s.EachView) })
	n.addCheck(checkWaitingRegions(s))
	n.addCheck(whileCounting(n.limit.Refused, client.Problem{
		Kind:   cluster.TooManyConnections,
		What:   "it is refusing connections to reserve file descriptors for its files",
		Remedy: "close connections, or raise the limit (ulimit -n)",
	}))
	n.addCheck(whileCounting(requests.Overloads, client.Problem{
		Kind:   cluster.Overloaded,
		What:   "it is rejecting requests: too many are in flight, or their responses are too large",
		Remedy: "clients will retry; add stores if this persists",
	}))
	n.addCheck(n.self.certificate.Load)

	// Measure once now, for the first heartbeat. Then start the loops.
	n.measureData()
	n.measureSpace()
	n.keepBallast()
	n.goUntilClosed(func(ctx context.Context) {
		// measureSpace may block on the disk. It has its own loop because checks and heartbeats
		// must continue while the disk is hung.
		for every(ctx, checkInterval) {
			n.measureSpace()
		}
	})
	n.goUntilClosed(func(ctx context.Context) {
		for every(ctx, probeInterval) {
			n.probeDisk(s)
			n.probeCertificate()
		}
	})
	n.goUntilClosed(func(ctx context.Context) {
		for every(ctx, probeInterval) {
			n.measureData() // waits for the engine, so it must not delay the disk probe
		}
	})
	n.goUntilClosed(func(ctx context.Context) {
		for every(ctx, checkInterval) {
			n.runChecks()
		}
	})
}

// runChecks runs all checks once, records the problems, and logs those that have appeared or
// cleared.
func (n *Node) runChecks() {
	var checks []check
	var found, earlier client.Health
	n.self.update(func(h *selfHealth) { checks = h.checks })
	for _, c := range checks {
		if p := c(); p != nil {
			problem := *p
			problem.Store = n.StoreID()
			found = append(found, problem)
		}
	}
	n.self.update(func(h *selfHealth) {
		earlier = h.own
		h.own = found
	})
	found.LogChanges(n.cfg.Logger, earlier) // done last, because the log may be on the hung disk
}

// whileCounting returns a check that reports p for eventMemory after a counter increases.
func whileCounting(count func() uint64, p client.Problem) check {
	var last uint64
	var grown time.Time // when the counter last increased
	return func() *client.Problem {
		if now := count(); now != last {
			last = now
			grown = time.Now()
		}
		if time.Since(grown) >= eventMemory {
			return nil
		}
		return &p
	}
}

// probeDisk writes and syncs a file, because an idle store would not otherwise notice a hung disk.
// TiKV does the same.
func (n *Node) probeDisk(s storage) {
	begun := time.Now()
	n.self.update(func(h *selfHealth) { h.disk.begun = begun })
	err := n.writeProbe()
	took := max(time.Since(begun), s.TakeSyncTime()) // a slow raft log sync also counts
	n.keepBallast()
	n.self.update(func(h *selfHealth) {
		h.disk.begun = time.Time{}
		h.disk.err = err
		h.disk.noteSync(took)
	})
}

func (n *Node) writeProbe() error {
	f, err := n.cfg.system.fs.OpenReadWrite(n.dir.Probe(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, writeErr := f.WriteAt([]byte("The store writes this file to see whether the disk works.\n"), 0)
	syncErr := f.SyncData()
	closeErr := f.Close()
	return cmp.Or(writeErr, syncErr, closeErr)
}

// measureData records how much disk space the data uses.
func (n *Node) measureData() {
	n.self.update(func(h *selfHealth) { h.measuring = time.Now() })
	defer n.self.update(func(h *selfHealth) { h.measuring = time.Time{} })
	used := uint64(0)
	for _, cf := range engine.CFs {
		size, _ := n.registration.data.ApproximateSize(cf, nil, nil) // 0 for corrupt files, which have their own check
		used += size
	}
	n.space.used.Store(used)
}

func (n *Node) probeCertificate() {
	var problem *client.Problem
	if what, remedy, critical := n.cfg.TLS.Check(); what != "" {
		problem = &client.Problem{Kind: cluster.Certificate, Critical: critical, What: what, Remedy: remedy}
	}
	n.self.certificate.Store(problem)
}

// runningFor returns the time since begun, or 0 if begun is zero.
func runningFor(begun time.Time) time.Duration {
	if begun.IsZero() {
		return 0
	}
	return time.Since(begun)
}

// checkStorage returns the storage's worst problem: it is stuck, or the disk returns errors or is
// slow. A stuck store blames its disk only if the probe or the raft log is slow too.
func (n *Node) checkStorage(s storage) *client.Problem {
	var disk diskProbe
	var measuring time.Time
	n.self.update(func(h *selfHealth) { disk, measuring = h.disk, h.measuring })
	logWait, otherWait := s.Waits()
	diskWait := max(logWait, runningFor(disk.begun))
	waited := max(diskWait, otherWait, runningFor(measuring))
	switch {
	case waited >= stuckAfter && (diskWait >= suspectAfter || disk.slowSync > 0):
		return &client.Problem{
			Kind:     cluster.StuckDisk,
			Critical: true,
			What:     fmt.Sprintf("it has been waiting %s for its disk", cluster.FormatDuration(waited)),
			Remedy:   "repair the disk; until then it won't lead any region that another store can lead",
		}
	case waited >= stuckAfter:
		return &client.Problem{
			Kind:     cluster.StuckEngine,
			Critical: true,
			What: fmt.Sprintf("it has been waiting %s for its engine, although its disk responds",
				cluster.FormatDuration(waited)),
			Remedy: "give it more CPU or memory, or reduce its load; " +
				"until then it won't lead any region that another store can lead",
		}
	case disk.err != nil:
		return &client.Problem{
			Kind:     cluster.DiskError,
			Critical: true,
			What:     fmt.Sprint("it can't write a file: ", disk.err),
			Remedy:   "free up disk space, raise the open file limit (ulimit -n), or repair the disk",
		}
	case disk.slowSync > 0:
		return &client.Problem{
			Kind: cluster.SlowDisk,
			What: fmt.Sprintf("its disk takes %v to sync", disk.slowSync.Round(time.Millisecond)),
			Remedy: "repair the disk, or stop other programs that use it; " +
				"until then stores with better disks lead its regions",
		}
	}
	return nil
}

// checkBacklog returns a problem while regions are waiting to wake up. See pace.go in package
// store.
func (s *replicatedStore) checkBacklog() *client.Problem {
	stats := s.Stats()
	if stats.BacklogPeers == 0 {
		return nil
	}
	return &client.Problem{
		Kind: cluster.Overloaded,
		What: fmt.Sprintf("too many regions need work at once: %d are awake and %d are waiting",
			stats.AwakePeers, stats.BacklogPeers),
		Remedy: "wait: regions with requests go first; if this persists with all stores up, add CPUs or stores",
	}
}

// checkDamage returns a problem if a read has found a corrupt engine file.
func (n *Node) checkDamage() *client.Problem {
	e, ok := n.registration.data.(*pebble.Engine)
	if !ok || e.Damage() == nil {
		return nil
	}
	p := &client.Problem{
		Kind:     cluster.DamagedFile,
		Critical: true,
		What:     fmt.Sprintf("a file is corrupt (%.200v)", e.Damage()),
		Remedy:   strings.Replace(ReplaceAdvice, "drain ID", fmt.Sprint("drain ", n.StoreID()), 1),
	}
	if n.cfg.standalone() {
		p.Remedy = "start a store with an empty --data-dir, and load a backup with tinykv restore"
	}
	return p
}

// hasOtherReplicas implements server.Options.HasOtherReplicas. It reports whether the region has
// more than one voter.
func (n *Node) hasOtherReplicas(regionID uint64) bool {
	v := n.storage.View(regionID)
	return v != nil && len(v.Region.Peers)-len(v.Learners) > 1
}

// maxRetiredReported limits the number of retired replicas per heartbeat, to keep heartbeats small.
// A retired replica has stopped working and is waiting for the scheduler to replace it. Later
// heartbeats report the rest, once the scheduler has replaced the first ones.
const maxRetiredReported = 64

// retiredReplicas returns up to maxRetiredReported replicas that have retired because their state
// contradicts their leader. It omits the spare copies of data that are kept when failed stores are
// removed (package recovery): they also count as retired but are not a problem.
func retiredReplicas(views iter.Seq[*replica.View]) (retired []*replica.View) {
	for v := range views {
		why := v.Retired
		contradicts := why != nil && why != replica.ErrSpare
		if contradicts && len(retired) < maxRetiredReported {
			retired = append(retired, v)
		}
	}
	return retired
}

func checkRetired(views iter.Seq[*replica.View]) *client.Problem {
	retired := retiredReplicas(views)
	if len(retired) == 0 {
		return nil
	}
	return &client.Problem{
		Kind:     cluster.RetiredPeer,
		Critical: true,
		What: fmt.Sprintf("its replica of region %d contradicts the leader and has retired: %v",
			retired[0].Region.ID, retired[0].Retired),
		Remedy: "the scheduler replaces such replicas if their region has a majority without them. A disk has lost a " +
			"synced write, or a directory is an old copy: check the region's disks",
	}
}

// healthz responds with this store's problems as text. The status is 503 if any of them is
// critical.
func (n *Node) healthz(w http.ResponseWriter, _ *http.Request) {
	health := n.self.problems()
	if health.Critical() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprintln(w, health)
}

// problems returns the store's own problems plus those reported by the scheduler.
func (h *selfHealth) problems() client.Health {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Concat(h.own, h.scheduler).Sorted()
}
