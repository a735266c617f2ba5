// The kinds of problems. See Problem and Health in problem.go.

package cluster

import "slices"

// Kind is a kind of Problem. Every kind in the health report is created by newKind in this file, so
// Kinds lists them all. Each needs a row in doc/operations/troubleshooting.md and a test that
// follows its remedy (kv/node/remedies_test.go). Stores send the names in their heartbeats, so a
// name must not change within 1.x.
type Kind struct{ name string }

// Problems that a store detects in itself.
var (
	StuckDisk          = newKind("stuck-disk")
	StuckEngine        = newKind("stuck-engine")
	SlowDisk           = newKind("slow-disk")
	DiskError          = newKind("disk-error")
	DamagedFile        = newKind("corrupt-file")
	RetiredPeer        = newKind("retired-peer")
	WaitingRegion      = newKind("waiting-region")
	Overloaded         = newKind("overloaded")
	TooManyConnections = newKind("too-many-connections")
	Certificate        = newKind("certificate")
)

// Store problems that the scheduler detects.
var (
	Disconnected = newKind("disconnected")
	Down         = newKind("down")
	LowSpace     = newKind("low-space")
	OutOfSpace   = newKind("out-of-space")
	ClockOffset  = newKind("clock-offset")
)

// Region problems.
var (
	NoMajority   = newKind("no-majority")
	NoLeader     = newKind("no-leader")
	NoRegion     = newKind("no-region")
	Unreported   = newKind("unreported")
	DownPeer     = newKind("down-peer")
	PendingPeer  = newKind("pending-peer")
	OfflinePeer  = newKind("offline-peer")
	MissPeer     = newKind("miss-peer")
	ExtraPeer    = newKind("extra-peer")
	SlowOperator = newKind("slow-operator")
)

// Problems with the schedulers or the whole cluster.
var (
	NoScheduler       = newKind("no-scheduler")
	SchedulerDown     = newKind("scheduler-down")
	TimestampsAhead   = newKind("timestamps-ahead")
	UnfinishedRestore = newKind("unfinished-restore")
	// Recovering means that the scheduler has lost its records. In the response to a store's
	// heartbeat, it asks for StoreReport.HighestMillis.
	Recovering = newKind("recovering")
)

// UnknownSpace is not a problem and never appears in a health report. It occurs only in the
// response to a store's heartbeat: see HealthKey.
var UnknownSpace = Kind{"unknown-space"}

var kinds []Kind

func newKind(name string) Kind {
	kinds = append(kinds, Kind{name})
	return Kind{name}
}

// Kinds returns all kinds of problems.
func Kinds() []Kind { return slices.Clone(kinds) }

// String returns the name of the kind, such as "low-space".
func (k Kind) String() string { return k.name }

// MarshalText implements encoding.TextMarshaler.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.name), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It accepts any name, because a newer process
// may know about more kinds.
func (k *Kind) UnmarshalText(name []byte) error {
	k.name = string(name)
	return nil
}
