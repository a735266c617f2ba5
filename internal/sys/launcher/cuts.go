// Network partitions between the stores in a cluster. The stores need the --faults flag.

package launcher

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// Cut cuts the connections between a store and all other stores. Clients and the scheduler can
// still reach it.
func (c *Cluster) Cut(ctx context.Context, id uint64) error { return c.setCut(ctx, id, true) }

// Heal restores a store's connections.
func (c *Cluster) Heal(ctx context.Context, id uint64) error { return c.setCut(ctx, id, false) }

// setCut records whether a store is cut off and notifies all stores.
func (c *Cluster) setCut(ctx context.Context, id uint64, cut bool) error {
	return c.withStore(id, func(s *store) error {
		s.cut = cut
		c.usesCuts = true
		var errs []error
		for _, other := range c.stores {
			errs = append(errs, c.applyCuts(ctx, other))
		}
		return errors.Join(errs...)
	})
}

// applyCuts tells a store which of its connections are cut. It skips a dead or paused store,
// because startStore and Resume call applyCuts again. The caller must hold c.mu.
func (c *Cluster) applyCuts(ctx context.Context, s *store) error {
	if !c.usesCuts {
		return nil // the stores may not have the --faults flag
	}
	if !s.process.Running() || s.paused {
		return nil
	}
	for id, other := range c.stores {
		if other == s {
			continue
		}
		action := "heal"
		if s.cut || other.cut {
			action = "partition"
		}
		path := fmt.Sprintf("/faults/%s?store=%d", action, id)
		if _, err := c.request(ctx, s, http.MethodPost, path); err != nil {
			return fmt.Errorf("store %d: %w", s.id, err)
		}
	}
	return nil
}
