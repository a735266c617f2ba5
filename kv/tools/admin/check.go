// The consistency check, which compares the checksums of a region's replicas at the same log index.

package admin

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"tinykv/kv/node/statusapi"
)

// ErrInconsistent means that the replicas of a region have different data.
var ErrInconsistent = errors.New("the replicas differ")

// Check makes all replicas of a region compute a checksum and returns it if they agree. If they
// differ, the error is ErrInconsistent and lists each store's checksum. Check also fails if a
// replica still has no result when ctx is done.
func (r Regions) Check(ctx context.Context, regionID uint64) (agreed statusapi.Checksum, err error) {
	_, before, err := r.replicas(ctx, regionID)
	if err != nil {
		return agreed, err
	}
	var applied uint64 // checksums up to this index belong to earlier checks
	for _, replica := range before {
		applied = max(applied, replica.Applied)
	}

	if err := retry(ctx, func() error { return r.startCheck(ctx, regionID) }); err != nil {
		return agreed, err
	}

	// Poll the replicas until they all have the new checksum.
	err = retry(ctx, func() error {
		stores, replicas, err := r.replicas(ctx, regionID)
		if err != nil {
			return err
		}
		agreed, err = compare(stores, replicas, applied)
		return err
	})
	return agreed, err
}

// startCheck asks the leader of a region to propose a check.
func (r Regions) startCheck(ctx context.Context, regionID uint64) error {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	if info.Leader.StoreID == 0 {
		return fmt.Errorf("%w: region %d has no leader", ErrRetry, regionID)
	}
	leader, err := r.Scheduler.Store(ctx, info.Leader.StoreID)
	if err != nil {
		return err
	}
	args := url.Values{"region": {fmt.Sprint(regionID)}}
	err = Command(ctx, r.TLS, leader.Store.StatusAddress, "/check", args)
	if errors.Is(err, errNotFound) { // the store doesn't serve this path
		return errors.New("a standalone store has no replicas to compare")
	}
	return err
}

// compare returns the checksum if all replicas have the same one at the same index, and that index
// is greater than "after". replicas[i] is the replica on stores[i]. The error is ErrRetry if a
// replica doesn't have a checksum at such an index yet.
func compare(stores []uint64, replicas []statusapi.RegionStatus, after uint64) (statusapi.Checksum, error) {
	first := replicas[0].Checksum
	equal := true
	var sums []string
	for i, replica := range replicas {
		c := replica.Checksum
		if c.Index <= after || c.Index != first.Index {
			return statusapi.Checksum{}, fmt.Errorf("%w: store %d has no checksum yet", ErrRetry, stores[i])
		}
		if c.Error != "" {
			return statusapi.Checksum{}, fmt.Errorf("store %d can't read its replica: %s", stores[i], c.Error)
		}
		sums = append(sums, fmt.Sprintf("store %d has %s", stores[i], c.Sum))
		if c != first {
			equal = false
		}
	}
	if !equal {
		return statusapi.Checksum{}, fmt.Errorf(
			"%w at index %d: %s; remove the replica that differs from the majority (remove-peer)",
			ErrInconsistent, first.Index, strings.Join(sums, ", "))
	}
	return first, nil
}

// replicas returns a region's stores in ascending order, and the status of the replica on each. The
// status is zero if the store has no replica yet.
func (r Regions) replicas(
	ctx context.Context, regionID uint64,
) (stores []uint64, replicas []statusapi.RegionStatus, err error) {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return nil, nil, err
	}
	for _, p := range info.Region.Peers {
		stores = append(stores, p.StoreID)
	}
	slices.Sort(stores)
	replicas = make([]statusapi.RegionStatus, len(stores))
	for i, id := range stores {
		store, err := r.Scheduler.Store(ctx, id)
		if err != nil {
			return nil, nil, err
		}
		status, err := statusapi.Get(ctx, r.TLS, store.Store.StatusAddress)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: the check needs all replicas, but store %d isn't responding: %w",
				ErrRetry, id, err)
		}
		at := slices.IndexFunc(status.Regions, func(r statusapi.RegionStatus) bool { return r.ID == regionID })
		if at >= 0 {
			replicas[i] = status.Regions[at]
		}
	}
	return stores, replicas, nil
}
