// Timestamp as a pair and as an integer.

package tso

import "fmt"

// LogicalBits is the number of bits in the logical part.
const LogicalBits = 18

const (
	// MaxLogical is the largest logical part.
	MaxLogical = 1<<LogicalBits - 1
	// MaxPhysical is the largest physical part, in milliseconds since 1970. It falls in the
	// year 3084. Timestamps up to it are positive as signed 64-bit integers.
	MaxPhysical = 1<<45 - 1
)

// Timestamp is a position in the order of all transactions.
type Timestamp struct {
	Physical int64 // milliseconds since 1970, 0 to MaxPhysical
	Logical  int64 // 0 to MaxLogical
}

// Uint64 returns the timestamp as a single integer. Later timestamps yield larger integers.
func (t Timestamp) Uint64() uint64 { return uint64(t.Physical)<<LogicalBits | uint64(t.Logical) }

// FromUint64 is the inverse of Uint64.
func FromUint64(ts uint64) Timestamp {
	return Timestamp{Physical: int64(ts >> LogicalBits), Logical: int64(ts & MaxLogical)}
}

// String returns the timestamp in human-readable form: "1700000000000.17".
func (t Timestamp) String() string { return fmt.Sprintf("%d.%d", t.Physical, t.Logical) }
