// The GC safe point calls. Stores may delete a version if no read at or above the safe point needs
// it.

package server

import (
	"context"
	"fmt"
	"math"
	"sync"
	"unicode/utf8"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

// maxServiceIDBytes limits the length of a service id, because all services share one record and a
// record's size is limited.
const maxServiceIDBytes = 256

// safePoints holds the GC safe points. A change is durable before a store or client learns about
// it, because a store can't restore deleted versions.
type safePoints struct {
	records Leadership
	mu      sync.Mutex // also held while writing; calls are rare
	cluster.SafePoints
}

func (p *safePoints) get() cluster.SafePoints {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.SafePoints
}

// update applies a function to the safe points, then saves and returns the result.
func (p *safePoints) update(change func(cluster.SafePoints) cluster.SafePoints) (cluster.SafePoints, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := change(p.SafePoints)
	if err := save(p.records, map[string]any{recordSafePoint: next}); err != nil {
		return cluster.SafePoints{}, err
	}
	p.SafePoints = next
	return next, nil
}

// SafePoints returns the safe point and the services currently holding it back. It may return
// ErrNotLeader.
func (s *Server) SafePoints() (cluster.SafePoints, error) {
	l, err := s.leading()
	if err != nil {
		return cluster.SafePoints{}, err
	}
	return l.safePoints.get().WithoutExpired(l.now().Unix()), nil
}

// GetGCSafePoint returns the safe point, or 0 if there is none.
func (s *Server) GetGCSafePoint(
	_ context.Context, req *pdpb.GetGCSafePointRequest,
) (*pdpb.GetGCSafePointResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	return &pdpb.GetGCSafePointResponse{Header: s.header(), SafePoint: l.safePoints.get().Bound}, nil
}

// UpdateGCSafePoint advances the safe point and returns it. The safe point never moves backwards.
// As in PD, the call ignores the services. The collector must first register as cluster.GCWorker
// (UpdateServiceGCSafePoint) and must not go beyond the MinSafePoint it receives.
func (s *Server) UpdateGCSafePoint(
	_ context.Context, req *pdpb.UpdateGCSafePointRequest,
) (*pdpb.UpdateGCSafePointResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	after, err := l.safePoints.update(func(p cluster.SafePoints) cluster.SafePoints {
		p.Bound = max(p.Bound, req.GetSafePoint())
		return p
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pdpb.UpdateGCSafePointResponse{Header: s.header(), NewSafePoint: after.Bound}, nil
}

// UpdateServiceGCSafePoint holds the safe point back for a service that reads old versions, such as
// a backup. If MinSafePoint in the response is above the requested safe point, the request had no
// effect: those versions may already have been deleted.
func (s *Server) UpdateServiceGCSafePoint(
	_ context.Context, req *pdpb.UpdateServiceGCSafePointRequest,
) (*pdpb.UpdateServiceGCSafePointResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	// The id must be valid UTF-8 because the record is JSON, and encoding it would replace invalid
	// bytes.
	if id := req.GetServiceId(); len(id) > maxServiceIDBytes || !utf8.Valid(id) {
		h, err := s.reply(fmt.Errorf("%w: service id %.40q: use at most %d bytes of UTF-8",
			cluster.ErrInvalid, id, maxServiceIDBytes))
		return &pdpb.UpdateServiceGCSafePointResponse{Header: h}, err
	}
	now := l.now().Unix()
	after, err := l.safePoints.update(func(p cluster.SafePoints) cluster.SafePoints {
		return p.Hold(string(req.GetServiceId()), req.GetSafePoint(), req.GetTTL(), now)
	})
	if err != nil {
		h, err := s.reply(err)
		return &pdpb.UpdateServiceGCSafePointResponse{Header: h}, err
	}

	// The response describes the service that is holding the safe point back the furthest.
	service, least := after.Least(now)
	ttl := least.Expires - now
	if least.Expires == math.MaxInt64 { // it never expires
		ttl = math.MaxInt64
	}
	return &pdpb.UpdateServiceGCSafePointResponse{
		Header: s.header(), ServiceId: []byte(service), TTL: ttl, MinSafePoint: least.At,
	}, nil
}
