// Detector: the server that collects waits from all stores.

package deadlock

import (
	"errors"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/txn/lockwait"
	"tinykv/proto/storepb"
)

// errInactive makes a store look for the detector again.
var errInactive = status.Error(codes.FailedPrecondition, "this store doesn't lead the first region")

// Detector tracks the waits that stores report and finds cycles among them. Every store has a
// detector, but only the one on the store that leads the first region is active.
type Detector struct {
	storepb.UnimplementedDeadlockServer

	mu      sync.Mutex        // guards the fields below
	retired chan struct{}     // closed when the detector stops being active; nil while it is inactive
	waits   *lockwait.Queue   // used only to find cycles
	reports map[uint64]report // keyed by wait ID
	lastID  uint64
}

// report is an open call to Detect.
type report struct {
	wait    lockwait.Wait
	refused chan []lockwait.Wait // receives the cycle, which ends with this wait
}

// NewDetector returns an inactive detector with no waits.
func NewDetector() *Detector {
	return &Detector{waits: lockwait.New(), reports: map[uint64]report{}}
}

// Register adds the detector to its store's server.
func (d *Detector) Register(g grpc.ServiceRegistrar) { storepb.RegisterDeadlockServer(g, d) }

// SetActive tells the detector whether its store leads the first region. An inactive detector ends
// all reports so that the stores resend them to its successor.
func (d *Detector) SetActive(active bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case active && d.retired == nil:
		d.retired = make(chan struct{})
	case !active && d.retired != nil:
		close(d.retired)
		d.retired = nil
	}
}

// Detect implements storepb.DeadlockServer. The call stays open as long as the request is waiting.
// Detect sends a response only if it refuses the wait.
func (d *Detector) Detect(req *storepb.LockWait, stream grpc.ServerStreamingServer[storepb.DetectResponse]) error {
	d.mu.Lock()
	retired := d.retired
	d.mu.Unlock()
	if retired == nil {
		return errInactive
	}
	r := d.add(toWait(req))
	defer d.remove(r.wait.ID)
	select {
	case cycle := <-r.refused:
		resp := &storepb.DetectResponse{}
		for _, w := range cycle {
			resp.Cycle = append(resp.Cycle, fromWait(w))
		}
		return stream.Send(resp)
	case <-stream.Context().Done():
		return nil
	case <-retired:
		return errInactive
	}
}

// add adds a wait and refuses the victim of each cycle that the wait closes.
func (d *Detector) add(wait lockwait.Wait) report {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastID++
	wait.ID = d.lastID
	added := report{wait: wait, refused: make(chan []lockwait.Wait, 1)}
	d.reports[wait.ID] = added

	// In a Queue, all requests for a key wait for the holder named in the most recent Add. But
	// reports can arrive out of order, so a late report could replace the current holder with an
	// earlier one. To prevent that, each wait gets its own key: its ID.
	wait.Key = strconv.AppendUint(nil, wait.ID, 10)
	for {
		err := d.waits.Add(wait)
		deadlock, found := errors.AsType[*lockwait.DeadlockError](err)
		if !found {
			return added
		}
		// The queue didn't accept the new wait. If the victim is a different wait, try again.
		victim := d.breakCycle(deadlock.Cycle)
		if victim == wait.ID {
			return added
		}
	}
}

// breakCycle refuses the victim of a cycle and returns its wait ID.
func (d *Detector) breakCycle(cycle []lockwait.Wait) uint64 {
	for i, w := range cycle {
		cycle[i] = d.reports[w.ID].wait // with its real key
	}
	at := lockwait.Victim(cycle)
	id := cycle[at].ID
	d.waits.Remove(id)
	victimLast := slices.Concat(cycle[at+1:], cycle[:at+1]) // the same cycle, rotated
	d.reports[id].refused <- victimLast
	return id
}

func (d *Detector) remove(id uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waits.Remove(id)
	delete(d.reports, id)
}
