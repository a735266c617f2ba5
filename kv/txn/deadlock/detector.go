package deadlock

import (
	"errors"
	"sync"

	"google.golang.org/grpc"

	"tinykv/kv/txn/lockwait"
	"tinykv/proto/storepb"
)

// Detector knows the waits that stores report, and finds cycles among them. Every store has a detector, but reports go only to
// the store that leads the first region.
type Detector struct {
	storepb.UnimplementedDeadlockServer

	mu     sync.Mutex // guards all below
	waits  *lockwait.Queue
	lastID uint64
}

// NewDetector returns a detector that knows no waits.
func NewDetector() *Detector { return &Detector{waits: lockwait.New()} }

// Register adds the detector to the server of its store.
func (d *Detector) Register(g grpc.ServiceRegistrar) { storepb.RegisterDeadlockServer(g, d) }

// Detect implements storepb.DeadlockServer.
func (d *Detector) Detect(req *storepb.LockWait, stream grpc.ServerStreamingServer[storepb.DetectResponse]) error {
	id, err := d.add(req)
	var deadlock *lockwait.DeadlockError
	if errors.As(err, &deadlock) {
		resp := &storepb.DetectResponse{}
		for _, w := range deadlock.Cycle {
			resp.Cycle = append(resp.Cycle, fromWait(w))
		}
		return stream.Send(resp)
	}
	<-stream.Context().Done()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waits.Remove(id)
	return nil
}

func (d *Detector) add(req *storepb.LockWait) (id uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastID++
	w := toWait(req)
	w.ID = d.lastID
	return w.ID, d.waits.Add(w)
}
