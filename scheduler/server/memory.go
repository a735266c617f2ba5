// Memory: a standalone scheduler without a disk.

package server

import (
	"context"
	"maps"
	"strings"
	"sync"
)

// Memory is a Member for tests and simulations that is always the leader and keeps its records in
// memory. The records outlive its server, so the next server can resume from them.
type Memory struct {
	info    MemberInfo
	mu      sync.Mutex
	records map[string][]byte
}

// NewMemory returns a member with no records. url is where clients reach its server, as
// http://host:port.
func NewMemory(url string) *Memory {
	return &Memory{info: MemberInfo{ID: 1, Name: "scheduler", ClientURLs: []string{url}}, records: map[string][]byte{}}
}

// Load implements Member.
func (m *Memory) Load(_ context.Context, prefix string) (map[string][]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := maps.Clone(m.records)
	maps.DeleteFunc(found, func(name string, _ []byte) bool { return !strings.HasPrefix(name, prefix) })
	return found, nil
}

// Members implements Member.
func (m *Memory) Members(context.Context) ([]MemberInfo, *MemberInfo, error) {
	return []MemberInfo{m.info}, &m.info, nil
}

// Campaign implements Member. A Memory is elected immediately and is its own Leadership.
func (m *Memory) Campaign(ctx context.Context) (Leadership, error) { return m, ctx.Err() }

// Save implements Leadership.
func (m *Memory) Save(records map[string][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, value := range records {
		if value == nil {
			delete(m.records, name)
		} else {
			m.records[name] = value
		}
	}
	return nil
}

// Valid implements Leadership.
func (m *Memory) Valid() bool { return true }

// Done implements Leadership. The leadership never ends, so the channel is nil.
func (m *Memory) Done() <-chan struct{} { return nil }

// Resign implements Leadership.
func (m *Memory) Resign(context.Context) {}
