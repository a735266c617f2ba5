// Problems: what is wrong in a cluster. Stores and schedulers detect their own problems, and
// package balance detects the rest. The list of all problems is called the health report.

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
	// Critical means that a process or replica isn't working, or that keys are not being served.
	// Other problems are warnings.
	Critical bool `json:"critical"`

	Scheduler string   `json:"scheduler,omitempty"` // its name
	Store     uint64   `json:"store,omitempty"`
	Regions   []uint64 `json:"regions,omitempty"`

	What string `json:"detail"` // what is wrong
	// Remedy is what the scheduler is doing about the problem, or what a person must do. It must
	// not contain numbers that change while the problem lasts, because Continues compares it.
	Remedy string `json:"remedy"`
}

// namedRegions is the maximum number of regions that Problem.Subject lists.
const namedRegions = 3

// Subject returns what the problem affects, such as "store 2" or "regions 4, 7, 9 and 20 more".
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

// String formats the problem as a single line.
func (p Problem) String() string {
	return fmt.Sprintf("%s: %s: %s; %s", p.Severity(), p.Subject(), p.What, p.Remedy)
}

// Continues reports whether p is the same problem as an earlier one, even if their numbers or
// regions differ.
func (p Problem) Continues(earlier Problem) bool {
	return p.Kind == earlier.Kind && p.Scheduler == earlier.Scheduler && p.Store == earlier.Store &&
		p.Remedy == earlier.Remedy
}

// FormatDuration formats a duration for a problem's text, such as "21 seconds" or "30 minutes". It
// rounds to the largest unit that fits into the duration at least twice.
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

// Has reports whether any problem is of the given kind.
func (h Health) Has(kind Kind) bool {
	return slices.ContainsFunc(h, func(p Problem) bool { return p.Kind == kind })
}

// Sorted returns a copy with the critical problems first. The order is otherwise unchanged.
func (h Health) Sorted() Health {
	return slices.SortedStableFunc(slices.Values(h), func(a, b Problem) int {
		return cmp.Compare(a.Severity(), b.Severity()) // "critical" sorts before "warning"
	})
}

// String returns one line per problem, or "ok".
func (h Health) String() string {
	lines := make([]string, len(h))
	for i, p := range h {
		lines[i] = p.String()
	}
	return cmp.Or(strings.Join(lines, "\n"), "ok")
}

// LogChanges logs the problems that have started or ended since an earlier view.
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
	Problems    Health // the problems the store detects in itself
	ClockMillis int64  // the store's clock, in milliseconds since 1970; 0 means unknown
	// A region with more bytes or keys than this splits; 0 means unknown.
	MaxRegionBytes, MaxRegionKeys uint64

	// Retired lists the ids of some of the store's peers that contradicted their leader and must be
	// replaced.
	Retired []uint64 `json:",omitempty"`
	// HighestID is the highest store, region or peer id known to the store.
	HighestID uint64
	// HighestMillis is the physical part of the highest timestamp known to the store. It is 0
	// unless the scheduler has requested it by sending the Recovering problem.
	HighestMillis int64 `json:",omitempty"`
}

// ErrNoScheduler is the prefix of the error message from a scheduler that is running but knows of
// no leader.
var ErrNoScheduler = errors.New("no scheduler leads")

// ErrRecovering explains why a scheduler that has lost its records isn't issuing timestamps or ids
// yet. Clients recognise it by its text, so the text must not change.
var ErrRecovering = errors.New(
	"the scheduler has lost its records, and waits for the reports of the stores: start them")

// MaxAdvance is how far ahead of the clock timestamps may be moved: ten years. A request to move
// them further is treated as a mistake, one that could not be undone because timestamps never go
// backwards.
const MaxAdvance = 10 * 365 * 24 * time.Hour

// IsStuck reports whether the store's disk or engine is hung.
func (r *StoreReport) IsStuck() bool { return r.Problems.Has(StuckDisk) || r.Problems.Has(StuckEngine) }

// HealthKey is the key for the gRPC metadata sent with a store's heartbeat. The values are JSON. In
// the request header, the value is a StoreReport. In the response trailer, it is a Health
// containing that store's problems, OutOfSpace for every other store that is out of space, LowSpace
// for every other store that is nearly full, and UnknownSpace for every other store that has not
// reported to the current scheduler leader.
const HealthKey = "tinykv-health-bin"

// HeartbeatAgeKey is the key for the gRPC trailer sent with the GetStore response. Its value is the
// age of the store's last heartbeat, as a time.Duration in text form. The age can't be derived from
// the time of the heartbeat, because the scheduler's clock stays ahead after a jump.
const HeartbeatAgeKey = "tinykv-heartbeat-age"

// Reserve returns how many bytes a store must keep free for its raft log and for compactions. This
// is a tenth of the space the store can use, but at least MinReserve. Other programs' files don't
// count: a large disk that they have nearly filled may still have room for all replicas.
func (s *StoreStats) Reserve() uint64 { return max((s.UsedSize+s.Available)/10, s.MinReserve()) }

// MinReserve returns the lower bound on Reserve, in bytes: 64 MiB or a tenth of the disk's
// capacity, whichever is less.
func (s *StoreStats) MinReserve() uint64 { return min(s.Capacity/10, 64<<20) }

// IsNearlyFull reports whether less than 1 GiB is free beyond the reserve. Seconds' worth of
// writes, or the log that a lagging replica has missed, could then fill the disk.
func (s *StoreStats) IsNearlyFull() bool { return s.Capacity > 0 && s.Available < s.Reserve()+1<<30 }

// IsLowOnSpace reports whether the store should not receive any more replicas.
func (s *StoreStats) IsLowOnSpace() bool { return s.Capacity > 0 && s.Available < 2*s.Reserve() }

// IsOutOfSpace reports whether the store rejects puts and its replicas should be moved off. Between
// this threshold and the one for IsLowOnSpace, the store neither gains nor loses replicas, so
// replicas don't move back and forth.
func (s *StoreStats) IsOutOfSpace() bool { return s.Capacity > 0 && s.Available < s.Reserve() }

// DiskTrouble says how unhealthy a store's disk is. Higher values are worse.
type DiskTrouble int8

// The levels of trouble.
const (
	DiskWorks    DiskTrouble = iota
	DiskDegraded             // it is slow or full, but all its data is readable
	DiskFails                // it or the engine hangs, it returns errors, or it has a corrupt file
)

// DiskTrouble returns the worst disk trouble that the store reports.
func (s *StoreStats) DiskTrouble() DiskTrouble {
	switch {
	case s.IsStuck(), s.Problems.Has(DiskError), s.Problems.Has(DamagedFile):
		return DiskFails
	case s.Problems.Has(SlowDisk), s.IsOutOfSpace():
		return DiskDegraded
	}
	return DiskWorks
}
