// What a Server needs from the group of schedulers that it belongs to: an elected leader, and
// records that only the leader writes.

package server

import (
	"context"
	"errors"
)

// ErrNotLeader: another scheduler leads, or may lead. TiKV's clients recognise the text, and look
// for the leader.
var ErrNotLeader = errors.New("not leader: another scheduler leads, or none does at present")

// The limits of one Save. A larger one would fail, and that ends the leadership.
const (
	// MaxRecords is how many records one Save may write. That many regions fit in MaxSaveBytes,
	// even with the longest keys.
	MaxRecords = 64
	// MaxSaveBytes limits the total size of the values: 64 KiB less than 4 MiB.
	MaxSaveBytes = 4<<20 - 64<<10
)

// Member is one scheduler of a group, which has one leader at a time. Package node implements it on
// etcd; Memory is a group of one.
type Member interface {
	// Load returns the records whose names begin with prefix, as of the last acknowledged Save.
	Load(ctx context.Context, prefix string) (map[string][]byte, error)
	// Members describes all schedulers of the group, and the one that leads. The second result is
	// nil if this member knows no leader.
	Members(ctx context.Context) (all []MemberInfo, leader *MemberInfo, err error)
	// Campaign blocks until this member is elected, and returns its leadership.
	Campaign(ctx context.Context) (Leadership, error)
}

// MemberInfo describes a scheduler.
type MemberInfo struct {
	ID                   uint64
	Name                 string
	ClientURLs, PeerURLs []string // http://host:port
}

// Leadership is the time in which one member leads.
type Leadership interface {
	// Save writes at most MaxRecords records, all or none of them. A nil value deletes a record. It
	// returns ErrNotLeader, and writes nothing, if this leadership has ended. After another error
	// the outcome is unknown until the next leadership begins.
	Save(records map[string][]byte) error
	// Valid reports whether this member leads. While it returns true, no other member is elected.
	Valid() bool
	// Done is closed when the leadership has ended.
	Done() <-chan struct{}
	// Resign ends the leadership, so that another member can be elected at once.
	Resign(ctx context.Context)
}
