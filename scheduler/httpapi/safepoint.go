// The safe point of garbage collection.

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

func (a *api) safePoint(*http.Request) (any, error) {
	points, err := a.server.SafePoints()
	if err != nil {
		return nil, err
	}
	services := []serviceSafePointJSON{}
	for _, name := range slices.Sorted(maps.Keys(points.Services)) {
		services = append(services, serviceSafePointJSON{name, points.Services[name].Expires, points.Services[name].At})
	}
	return map[string]any{"gc_safe_point": points.Bound, "service_gc_safe_points": services}, nil
}
