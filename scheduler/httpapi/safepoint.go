// The GC safe point.

package httpapi

import (
	"maps"
	"net/http"
	"slices"
)

type serviceSafePointJSON struct {
	Service   string `json:"service_id"`
	Expires   int64  `json:"expired_at"`
	SafePoint uint64 `json:"safe_point"`
}

// safePoint shows the safe point and the services holding it back.
func (a *api) safePoint(*http.Request) (any, error) {
	points, err := a.server.SafePoints()
	if err != nil {
		return nil, err
	}
	services := []serviceSafePointJSON{}
	for _, name := range slices.Sorted(maps.Keys(points.Services)) {
		service := points.Services[name]
		services = append(services, serviceSafePointJSON{
			Service:   name,
			Expires:   service.Expires,
			SafePoint: service.At,
		})
	}
	return map[string]any{"gc_safe_point": points.Bound, "service_gc_safe_points": services}, nil
}
