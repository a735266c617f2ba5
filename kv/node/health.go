// Health: the problems that a store finds in itself. Its heartbeats carry them to the scheduler, which has the view of the whole
// cluster, and responds with the problems of this store. /healthz shows both.

package node

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/server"
	"tinykv/scheduler/client"
)

const (
	// checkInterval is the time between two rounds of checks.
	checkInterval = time.Second
	// probeInterval is the time between two probes of the disk.
	probeInterval = 5 * time.Second
	// stuckAfter is how long an operation of the disk may take. A flush on a busy disk takes a few seconds.
	stuckAfter = 10 * time.Second
	// eventMemory is how long an event, such as a refused connection, counts as a problem.
	eventMemory = 15 * time.Second
)

// check returns the problem that the store has at present, or nil. It must not wait, not even for the disk.
type check func() *client.Problem

// selfHealth is what a store knows of its own health.
type selfHealth struct {
	certificate atomic.Pointer[client.Problem] // from the last probe

	mu        sync.Mutex // guards all below
	checks    []check
	own       client.Health // from the checks
	scheduler client.Health // from the response to the last heartbeat
	disk      diskProbe
}

// diskProbe is the result of the last probe of the disk.
type diskProbe struct {
	begun                     time.Time // when the running probe began; zero if none runs
	err                       error
	capacity, available, used uint64 // bytes
}

// addCheck adds a check that runs every second. Its problems appear in the view of health, the log and the metrics.
func (n *Node) addCheck(c check) {
	n.self.update(func(h *selfHealth) { h.checks = append(h.checks, c) })
}

func (h *selfHealth) update(change func(h *selfHealth)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(h)
}

func (h *selfHealth) read() (own client.Health, disk diskProbe) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.own, h.disk
}

// watchHealth starts the probes and the checks.
func (n *Node) watchHealth(s storage, requests *server.Metrics) {
	n.addCheck(func() *client.Problem { return n.checkDisk(s) })
	n.addCheck(n.checkDamage)
	n.addCheck(func() *client.Problem { return checkRetired(s.Views()) })
	n.addCheck(whileCounting(n.limit.Refused, client.Problem{Kind: "too-many-connections",
		What: "it refuses connections, to keep file descriptors for its files", Remedy: "close connections, or raise the limit (ulimit -n)"}))
	n.addCheck(whileCounting(requests.Overloads, client.Problem{Kind: "overloaded",
		What: "it refuses requests: too many are in progress, or their responses are too large", Remedy: "clients retry; add stores if it lasts"}))
	n.addCheck(n.self.certificate.Load)
	n.measureDisk() // for the first heartbeat
	n.goUntilClosed(func(ctx context.Context) {
		for every(ctx, probeInterval) {
			n.probeDisk()
			n.probeCertificate()
		}
	})
	n.goUntilClosed(func(ctx context.Context) {
		for every(ctx, checkInterval) {
			n.runChecks()
		}
	})
}

func (n *Node) runChecks() {
	var checks []check
	var found, earlier client.Health
	n.self.update(func(h *selfHealth) { checks = h.checks })
	for _, c := range checks {
		if p := c(); p != nil {
			found = append(found, *p)
			found[len(found)-1].Store = n.StoreID()
		}
	}
	n.self.update(func(h *selfHealth) { earlier, h.own = h.own, found })
	found.LogChanges(n.cfg.Logger, earlier) // last, because the log may be on the disk that hangs
}

// whileCounting returns a check that finds p for eventMemory after a counter has grown.
func whileCounting(count func() uint64, p client.Problem) check {
	var last uint64
	var grown time.Time
	return func() *client.Problem {
		if now := count(); now != last {
			last, grown = now, time.Now()
		}
		if time.Since(grown) >= eventMemory {
			return nil
		}
		return &p
	}
}

// probeDisk writes and syncs a file, because an idle store would not notice that its disk hangs. TiKV does the same.
func (n *Node) probeDisk() {
	n.self.update(func(h *selfHealth) { h.disk.begun = time.Now() })
	f, err := n.cfg.system.fs.OpenReadWrite(n.dir.Probe(), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.WriteAt([]byte("The store writes this file to see whether the disk works.\n"), 0)
		err = cmp.Or(err, f.SyncData(), f.Close())
	}
	n.measureDisk()
	n.self.update(func(h *selfHealth) { h.disk.begun, h.disk.err = time.Time{}, err })
}

// measureDisk records the space of the disk. Heartbeats don't ask the engine for it: they must go on while the disk hangs.
func (n *Node) measureDisk() {
	capacity, available := n.cfg.system.diskSpace(n.dir.Engine())
	used := uint64(0)
	for _, cf := range engine.CFs {
		size, _ := n.registration.data.ApproximateSize(cf, nil, nil) // 0 for damaged files, which have their own check
		used += size
	}
	n.self.update(func(h *selfHealth) { h.disk.capacity, h.disk.available, h.disk.used = capacity, available, used })
}

func (n *Node) probeCertificate() {
	var problem *client.Problem
	if what, remedy, critical := n.cfg.TLS.Check(); what != "" {
		problem = &client.Problem{Kind: "certificate", Critical: critical, What: what, Remedy: remedy}
	}
	n.self.certificate.Store(problem)
}

func (n *Node) checkDisk(s storage) *client.Problem {
	_, disk := n.self.read()
	waited := s.DiskWait()
	if !disk.begun.IsZero() {
		waited = max(waited, time.Since(disk.begun))
	}
	switch {
	case waited >= stuckAfter:
		return &client.Problem{Kind: client.StuckDisk, Critical: true, What: fmt.Sprintf("it has waited %v for its disk", waited.Round(time.Second)),
			Remedy: "repair the disk; until then other stores lead its regions"}
	case disk.err != nil:
		return &client.Problem{Kind: "disk-error", Critical: true, What: fmt.Sprint("it can't write a file: ", disk.err),
			Remedy: "make room on the disk, raise the limit of open files (ulimit -n), or repair the disk"}
	}
	return nil
}

func (n *Node) checkDamage() *client.Problem {
	e, ok := n.registration.data.(*pebble.Engine)
	if !ok || e.Damage() == nil {
		return nil
	}
	p := &client.Problem{Kind: "damaged-file", Critical: true, What: fmt.Sprintf("a file is damaged (%.200v)", e.Damage()), Remedy: ReplaceAdvice}
	if n.cfg.standalone() {
		p.Remedy = "restore a backup"
	}
	return p
}

// maxRetiredReported keeps a heartbeat small. Other retired replicas follow when these are replaced.
const maxRetiredReported = 64

// retiredReplicas returns the first replicas that have contradicted their leader.
func retiredReplicas(views []replica.View) (retired []*replica.View) {
	for i := range views {
		if why := views[i].Retired; why != nil && why != replica.ErrSpare && len(retired) < maxRetiredReported {
			retired = append(retired, &views[i])
		}
	}
	return retired
}

func checkRetired(views []replica.View) *client.Problem {
	retired := retiredReplicas(views)
	if len(retired) == 0 {
		return nil
	}
	return &client.Problem{
		Kind: "retired-peer", Critical: true,
		What: fmt.Sprintf("its replica of region %d contradicts the leader, and has retired: %v",
			retired[0].Region.ID, retired[0].Retired),
		Remedy: "the scheduler replaces such replicas. A disk has lost a synced write, or a directory is an old copy: " +
			"check the disks of the region",
	}
}

// healthz responds with the problems of this store as text. The status is 503 if one is critical.
func (n *Node) healthz(w http.ResponseWriter, _ *http.Request) {
	health := n.self.problems()
	if health.Critical() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprintln(w, health)
}

// problems returns the store's own problems, and the others that the scheduler has named.
func (h *selfHealth) problems() client.Health {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Concat(h.own, h.scheduler).Sorted()
}
