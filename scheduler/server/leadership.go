// What a Server needs from its scheduler group: an elected leader, and records that only the leader
// writes.

package server

import (
	"context"
	"errors"
)

// ErrNotLeader means that another scheduler is, or may be, the leader. TiKV clients recognize the
// message and look for the leader.
var ErrNotLeader = errors.New("not leader: another scheduler leads, or none does at present")

// Limits on a single Save. A larger one would fail, which ends the leadership.
const (
	// MaxRecords is how many records one Save may write. That many regions fit in MaxSaveBytes,
	// even with the longest keys.
	MaxRecords = 64
	// MaxSaveBytes limits the total size of the values: 64 KiB less than 4 MiB.
	MaxSaveBytes = 4<<20 - 64<<10
)

// Member is one scheduler in a group, which has one leader at a time. Package node implements it on
// top of etcd; Memory is a group of one.
type Member interface {
	// Load returns the records whose names begin with prefix, as of the last acknowledged Save.
	Load(ctx context.Context, prefix string) (map[string][]byte, error)
	// Members describes all schedulers in the group, and the leader. The second result is nil if
	// this member doesn't know of a leader.
	Members(ctx context.Context) (all []MemberInfo, leader *MemberInfo, err error)
	// Campaign blocks until this member is elected and returns its leadership.
	Campaign(ctx context.Context) (Leadership, error)
}

// MemberInfo describes a scheduler.
type MemberInfo struct {
	ID                   uint64
	Name                 string
	ClientURLs, PeerURLs []string // http://host:port
}

// Leadership is the period during which one member is the leader.
type Leadership interface {
	// Save atomically writes at most MaxRecords records. A nil value deletes a record. If this
	// leadership has ended, Save writes nothing and returns ErrNotLeader. After any other error,
	// the outcome is unknown until the next leadership begins.
	Save(records map[string][]byte) error
	// Valid reports whether this member is the leader. While it returns true, no other member is
	// elected.
	Valid() bool
	// Done is closed when the leadership ends.
	Done() <-chan struct{}
	// Resign ends the leadership so that another member can be elected immediately.
	Resign(ctx context.Context)
}
