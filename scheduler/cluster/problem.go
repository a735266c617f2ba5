// Problems: what is wrong in a cluster. Stores and schedulers find their own problems, and package
// balance finds the others. The list of all problems is called the health report.

package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// Problem is one line of the health report. It concerns a scheduler, a store, some regions, or the
// replicas of some regions on a store.
type Problem struct {
	Kind Kind `json:"kind"`
	// Critical means that a process or a replica doesn't work, or that keys are not served. Other
	// problems are warnings.
	Critical bool `json:"critical"`

	Scheduler string   `json:"scheduler,omitempty"` // its name
	Store     uint64   `json:"store,omitempty"`
	Regions   []uint64 `json:"regions,omitempty"`

	What string `json:"detail"` // what is wrong
	// Remedy is what the scheduler does about the problem, or what a person must do. It must have
	// no figures that change while the problem lasts, because Continues compares it.
	Remedy string `json:"remedy"`
}

// namedRegions is how many regions Problem.Subject names at most.
const namedRegions = 3

// Subject returns what has the problem, such as "store 2" or "regions 4, 7, 9 and 20 more".
func (p Problem) Subject() string {
	var ids []string
	for _, id := range p.Regions[:min(len(p.Regions), namedRegions)] {
		ids = append(ids, fmt.Sprint(id))
	}
	switch n := len(p.Regions); {
	case n > namedRegions:
		return fmt.Sprintf("regions %s and %d more", strings.Join(ids, ", "), n-namedRegions)
	case n > 1:
		return "regions " + strings.Join(ids, ", ")
	case n == 1:
		return "region " + ids[0]
	case p.Store != 0:
		return fmt.Sprint("store ", p.Store)
	case p.Scheduler != "":
		return "scheduler " + p.Scheduler
	}
	return "cluster"
}

// Severity returns "critical" or "warning".
func (p Problem) Severity() string {
	if p.Critical {
		return "critical"
	}
	return "warning"
}

// String returns the problem as one line.
func (p Problem) String() string {
	return fmt.Sprintf("%s: %s: %s; %s", p.Severity(), p.Subject(), p.What, p.Remedy)
}

// Continues reports whether p and an earlier problem are the same, although their figures or
// regions may differ.
func (p Problem) Continues(earlier Problem) bool {
	return p.Kind == earlier.Kind && p.Scheduler == earlier.Scheduler && p.Store == earlier.Store &&
		p.Remedy == earlier.Remedy
}

// FormatDuration returns a duration for the text of a problem, such as "21 seconds" or "30
// minutes". It rounds to the largest unit of which the duration has at least two.
func FormatDuration(d time.Duration) string {
	unit, name := time.Second, "seconds"
	switch {
	case d.Abs() >= 2*time.Hour:
		unit, name = time.Hour, "hours"
	case d.Abs() >= 2*time.Minute:
		unit, name = time.Minute, "minutes"
	}
	return fmt.Sprintf("%d %s", d.Round(unit)/unit, name)
}

// Health is a list of problems. It is empty if all is well.
type Health []Problem

// Critical reports whether any problem is critical.
func (h Health) Critical() bool {
	return slices.ContainsFunc(h, func(p Problem) bool { return p.Critical })
}

// Has reports whether a problem is of this kind.
func (h Health) Has(kind Kind) bool {
	return slices.ContainsFunc(h, func(p Problem) bool { return p.Kind == kind })
}

// Sorted returns a copy with the critical problems first. The order is otherwise the same.
func (h Health) Sorted() Health {
	return slices.SortedStableFunc(slices.Values(h), func(a, b Problem) int {
		return cmp.Compare(a.Severity(), b.Severity()) // "critical" sorts before "warning"
	})
}

// String returns a line for each problem, or "ok".
func (h Health) String() string {
	lines := make([]string, len(h))
	for i, p := range h {
		lines[i] = p.String()
	}
	return cmp.Or(strings.Join(lines, "\n"), "ok")
}

// LogChanges logs the problems that have begun or ended since an earlier view.
func (h Health) LogChanges(log *slog.Logger, earlier Health) {
	for _, p := range earlier {
		if !slices.ContainsFunc(h, p.Continues) {
			log.Info("problem ended", "kind", p.Kind, "subject", p.Subject())
		}
	}
	for _, p := range h {
		if !slices.ContainsFunc(earlier, p.Continues) {
			log.Warn("problem", "kind", p.Kind, "subject", p.Subject(), "detail", p.What, "remedy", p.Remedy)
		}
	}
}

// StoreReport is the part of a store's heartbeat for which PD's protocol has no fields.
type StoreReport struct {
	Problems    Health // the problems that the store finds in itself
	ClockMillis int64  // the store's clock, in milliseconds since 1970; 0: unknown
	// A region with more bytes or keys splits; 0: unknown.
	MaxRegionBytes, MaxRegionKeys uint64

	// Retired has the ids of some of the store's peers that contradicted their leader, and must be
	// replaced.
	Retired []uint64 `json:",omitempty"`
	// HighestID is the highest id of a store, a region or a peer that the store knows.
	HighestID uint64
	// HighestMillis is the physical part of the highest timestamp that the store knows. It is 0,
	// unless the scheduler has asked for it by sending the problem Recovering.
	HighestMillis int64 `json:",omitempty"`
}

// ErrNoScheduler is the start of the error text of a scheduler that runs, but knows no leader.
var ErrNoScheduler = errors.New("no scheduler leads")

// ErrRecovering is why a scheduler that has lost its records grants no timestamp or id yet.
// Clients recognise it by its text, so the text must not change.
var ErrRecovering = errors.New(
	"the scheduler has lost its records, and waits for the reports of the stores: start them")

// MaxAdvance is how far ahead of the clock timestamps may be moved: ten years. A request to move
// them further is taken for a mistake, which could not be undone, because timestamps never go back.
const MaxAdvance = 10 * 365 * 24 * time.Hour

// IsStuck reports whether the disk of the store hangs.
func (r *StoreReport) IsStuck() bool { return r.Problems.Has(StuckDisk) }

// HealthKey is the key of the gRPC metadata that goes with a store's heartbeat. The values are
// JSON. In the header of the request, the value is a StoreReport. In the trailer of the response,
// the value is a Health: the problems of that store, OutOfSpace for each other store that is out of
// space, LowSpace for each other store that is nearly full, and UnknownSpace for each other store
// that has not reported to the scheduler's current leader.
const HealthKey = "tinykv-health-bin"

// HeartbeatAgeKey is the key of the gRPC trailer that goes with the response to GetStore. Its value
// is the age of the store's last heartbeat, as a time.Duration in text. The time of that heartbeat
// doesn't tell its age, because the scheduler's clock stays ahead after a jump.
const HeartbeatAgeKey = "tinykv-heartbeat-age"

// Reserve returns how many bytes a store must keep free, for its raft log and for compactions. That
// is a tenth of the space that the store can use, and at least MinReserve. Other programs' files
// don't count: a large disk that they have nearly filled may still have room for all replicas.
func (s *StoreStats) Reserve() uint64 { return max((s.UsedSize+s.Available)/10, s.MinReserve()) }

// MinReserve returns the lower limit of Reserve, in bytes: 64 MiB, or a tenth of the disk's
// capacity if that is less.
func (s *StoreStats) MinReserve() uint64 { return min(s.Capacity/10, 64<<20) }

// IsNearlyFull reports whether less than 1 GiB is free beside the reserve. Seconds of writes, or
// the log that a lagging replica has missed, could then fill the disk.
func (s *StoreStats) IsNearlyFull() bool { return s.Capacity > 0 && s.Available < s.Reserve()+1<<30 }

// IsLowOnSpace reports whether the store should get no more replicas.
func (s *StoreStats) IsLowOnSpace() bool { return s.Capacity > 0 && s.Available < 2*s.Reserve() }

// IsOutOfSpace reports whether the store refuses puts, and its replicas should leave. Between this
// limit and the limit of IsLowOnSpace, the store neither gets nor loses replicas. So no replica
// moves back and forth.
func (s *StoreStats) IsOutOfSpace() bool { return s.Capacity > 0 && s.Available < s.Reserve() }

// DiskTrouble says how badly a store's disk works. A greater value is worse.
type DiskTrouble int8

// The degrees of trouble.
const (
	DiskWorks    DiskTrouble = iota
	DiskDegraded             // it is slow or full, but all its data can be read
	DiskFails                // it hangs, returns errors, or has a damaged file
)

// DiskTrouble returns the worst trouble that the store reports with its disk.
func (s *StoreStats) DiskTrouble() DiskTrouble {
	switch {
	case s.Problems.Has(StuckDisk), s.Problems.Has(DiskError), s.Problems.Has(DamagedFile):
		return DiskFails
	case s.Problems.Has(SlowDisk), s.IsOutOfSpace():
		return DiskDegraded
	}
	return DiskWorks
}
