// Region heartbeats. A store sends heartbeats for the regions it leads on a single stream and
// receives the scheduler's orders on the same stream.

package client

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"tinykv/kv/region/regionpb"
	"tinykv/proto/eraftpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
)

// Heartbeats is a store's stream of region heartbeats. It is safe for concurrent use.
type Heartbeats struct {
	client  *Client
	log     *slog.Logger
	execute func(Order)

	mu     sync.Mutex // guards the fields below
	stream grpc.BidiStreamingClient[pdpb.RegionHeartbeatRequest, pdpb.RegionHeartbeatResponse]
	header *pdpb.RequestHeader
	cancel context.CancelFunc // closes the stream
	done   chan struct{}      // closed when the stream's receiver exits
}

// Heartbeats returns a stream, which the first Send opens. Errors reported by the scheduler are
// logged to log, which may be nil. execute receives the scheduler's orders and must not block. The
// same order may arrive more than once.
func (c *Client) Heartbeats(log *slog.Logger, execute func(Order)) *Heartbeats {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Heartbeats{client: c, log: log, execute: execute}
}

// Send sends a heartbeat. It doesn't wait for the scheduler to process it. After an error, the next
// Send opens a new stream; no other action is needed, because heartbeats are sent every few
// seconds.
func (h *Heartbeats) Send(ctx context.Context, report RegionInfo) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stream == nil {
		if err := h.client.call(ctx, "open the region heartbeat stream", h.open); err != nil {
			return err
		}
	}
	req := &pdpb.RegionHeartbeatRequest{
		Header:          h.header,
		Region:          regionpb.FromRegion(report.Region),
		Leader:          regionpb.FromPeer(report.Leader),
		Term:            report.Term,
		ApproximateSize: report.ApproximateSize,
		ApproximateKeys: report.ApproximateKeys,
	}
	if f := report.Flow; f.Measured { // send each rate as the total over a one-second interval
		now := uint64(time.Now().Unix())
		req.Interval = &pdpb.TimeInterval{StartTimestamp: now - 1, EndTimestamp: now}
		req.BytesRead = f.Read.Bytes
		req.KeysRead = f.Read.Keys
		req.BytesWritten = f.Written.Bytes
		req.KeysWritten = f.Written.Keys
	}
	for _, p := range req.Region.Peers {
		if slices.Contains(report.Learners, p.Id) {
			p.Role = metapb.PeerRole_Learner
		}
		if slices.Contains(report.Pending, p.Id) {
			req.PendingPeers = append(req.PendingPeers, p)
		}
		if slices.Contains(report.Down, p.Id) {
			req.DownPeers = append(req.DownPeers, &pdpb.PeerStats{Peer: p})
		}
	}
	if err := h.stream.Send(req); err != nil {
		h.drop()
		h.client.forgetLeader()
		return wrap("send a region heartbeat", err)
	}
	return nil
}

// open opens the stream. Client.call runs it as an attempt. The caller must hold mu.
func (h *Heartbeats) open(attempt context.Context, pd pdpb.PDClient, header *pdpb.RequestHeader) error {
	// The stream must outlive the attempt, so it has its own context. Ending the attempt cancels
	// that context only while the stream is being opened.
	ctx, cancel := context.WithCancel(h.client.ctx)
	detach := context.AfterFunc(attempt, cancel)
	defer detach()
	stream, err := pd.RegionHeartbeat(ctx)
	if err != nil {
		cancel()
		return err
	}
	h.stream = stream
	h.header = header
	h.cancel = cancel
	h.done = make(chan struct{})
	go h.receive(stream, h.done)
	return nil
}

// receive forwards orders and logs errors reported by the scheduler until the stream ends.
func (h *Heartbeats) receive(
	stream grpc.BidiStreamingClient[pdpb.RegionHeartbeatRequest, pdpb.RegionHeartbeatResponse], done chan<- struct{},
) {
	defer close(done)
	for {
		res, err := stream.Recv()
		if err != nil {
			return // the next Send will fail too
		}
		if e := res.GetHeader().GetError(); e != nil {
			h.log.Warn("the scheduler refused a region heartbeat", "region", res.GetRegionId(), "err", e.GetMessage())
		} else if order, ok := toOrder(res); ok {
			h.execute(order)
		}
	}
}

// toOrder returns the order in a response. It returns false if there is none, or if this client
// doesn't recognize the order's kind.
func toOrder(res *pdpb.RegionHeartbeatResponse) (Order, bool) {
	order := Order{RegionID: res.GetRegionId(), Epoch: regionpb.ToEpoch(res.GetRegionEpoch())}
	if t := res.GetTransferLeader(); t != nil {
		order.Kind = TransferLeader
		order.Peer = regionpb.ToPeer(t.GetPeer())
		return order, true
	}
	if m := res.GetMerge(); m != nil {
		order.Kind = Merge
		order.Target = m.GetTarget().GetId()
		return order, true
	}

	// The only joint change this client recognizes is one that promotes a learner and demotes a
	// voter.
	if joint := res.GetChangePeerV2().GetChanges(); len(joint) == 2 {
		promotion, demotion := joint[0], joint[1]
		order.Kind = Promote
		order.Peer = regionpb.ToPeer(promotion.GetPeer())
		order.Demote = regionpb.ToPeer(demotion.GetPeer())
		return order, promotion.GetChangeType() == eraftpb.ConfChangeType_AddNode &&
			demotion.GetChangeType() == eraftpb.ConfChangeType_AddLearnerNode
	}

	change := res.GetChangePeer()
	order.Peer = regionpb.ToPeer(change.GetPeer())
	switch change.GetChangeType() {
	case eraftpb.ConfChangeType_AddLearnerNode:
		order.Kind = AddLearner
	case eraftpb.ConfChangeType_AddNode:
		order.Kind = Promote
	case eraftpb.ConfChangeType_RemoveNode:
		order.Kind = Remove
	default:
		return order, false
	}
	return order, change != nil // the getters return zero values if the response has no change
}

// Close closes the stream. In-flight heartbeats may be lost.
func (h *Heartbeats) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drop()
}

// drop closes the stream if it is open and waits for its receiver. The caller must hold mu.
func (h *Heartbeats) drop() {
	if h.stream == nil {
		return
	}
	h.cancel()
	<-h.done
	h.stream = nil
}
