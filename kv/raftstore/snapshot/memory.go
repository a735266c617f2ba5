// Memory: the snapshot files of a simulated store. They survive a store crash, and operations can
// be made to fail.

package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
)

// ErrCrashed is returned by writers and readers that were opened before a Crash.
var ErrCrashed = errors.New("snapshot: the simulated storage has crashed")

// Memory is an in-memory Storage.
type Memory struct {
	mu          sync.Mutex // guards the fields below and all writers
	rng         *rand.Rand
	incarnation int                      // incremented on each crash; writers and readers from older incarnations fail
	complete    map[string][]byte        // the committed files, by name
	removed     map[string][]byte        // the files removed since the last Commit; a crash may restore them
	writers     map[string]*memoryWriter // the files being written
	failure     error                    // returned once, by the next write operation
}

// NewMemory returns an empty Memory. It takes ownership of rng, which decides what a crash
// restores.
func NewMemory(rng *rand.Rand) *Memory {
	return &Memory{
		rng:      rng,
		complete: map[string][]byte{},
		removed:  map[string][]byte{},
		writers:  map[string]*memoryWriter{},
	}
}

// Crash simulates a process crash. Uncommitted files are lost. Removed files may reappear because
// Remove isn't durable. Open writers and readers return ErrCrashed.
func (m *Memory) Crash() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.incarnation++
	clear(m.writers)
	for _, name := range slices.Sorted(maps.Keys(m.removed)) {
		if m.rng.IntN(2) == 0 {
			m.complete[name] = m.removed[name]
		}
	}
	clear(m.removed)
}

// Fail makes the next Create, Write or Commit return err.
func (m *Memory) Fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failure = err
}

// Used returns the total size of all files in bytes.
func (m *Memory) Used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used()
}

// Create implements Storage.
func (m *Memory) Create(name string) (Writer, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.fail(); err != nil {
		return nil, err
	}
	if _, complete := m.complete[name]; complete || m.writers[name] != nil {
		return nil, fmt.Errorf("snapshot file %s: %w", name, fs.ErrExist)
	}
	w := &memoryWriter{storage: m, incarnation: m.incarnation, name: name}
	m.writers[name] = w
	return w, nil
}

// Open implements Storage.
func (m *Memory) Open(name string) (io.ReadCloser, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.complete[name]
	if !ok {
		return nil, fmt.Errorf("snapshot file %s: %w", name, fs.ErrNotExist)
	}
	return &memoryReader{storage: m, incarnation: m.incarnation, rest: data}, nil
}

// Remove implements Storage.
func (m *Memory) Remove(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if data, ok := m.complete[name]; ok {
		m.removed[name] = data
		delete(m.complete, name)
	}
	return nil
}

// List implements Storage.
func (m *Memory) List() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.complete)), nil
}

// fail returns and clears the error set by Fail. The caller must hold mu.
func (m *Memory) fail() error {
	err := m.failure
	m.failure = nil
	return err
}

// used returns the total size of all files. The caller must hold mu.
func (m *Memory) used() (n int64) {
	for _, data := range m.complete {
		n += int64(len(data))
	}
	for _, w := range m.writers {
		n += int64(len(w.data))
	}
	return n
}

// memoryWriter implements Writer for Memory.
type memoryWriter struct {
	storage     *Memory
	incarnation int
	name        string
	data        []byte
}

// Write implements Writer.
func (w *memoryWriter) Write(p []byte) (int, error) {
	m := w.storage
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.incarnation != m.incarnation {
		return 0, ErrCrashed
	}
	if err := m.fail(); err != nil {
		return 0, err
	}
	w.data = append(w.data, p...)
	return len(p), nil
}

// Commit implements Writer.
func (w *memoryWriter) Commit() error {
	m := w.storage
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.incarnation != m.incarnation {
		return ErrCrashed
	}
	delete(m.writers, w.name)
	if err := m.fail(); err != nil {
		return err
	}
	m.complete[w.name] = w.data
	clear(m.removed) // on a real disk, Commit syncs the directory, which also makes removals durable
	return nil
}

// Discard implements Writer.
func (w *memoryWriter) Discard() error {
	m := w.storage
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.incarnation != m.incarnation {
		return ErrCrashed
	}
	delete(m.writers, w.name)
	return nil
}

// memoryReader reads a file. It keeps working after the file is removed.
type memoryReader struct {
	storage     *Memory
	incarnation int
	rest        []byte
}

// Read implements io.Reader.
func (r *memoryReader) Read(p []byte) (int, error) {
	r.storage.mu.Lock()
	defer r.storage.mu.Unlock()
	if r.incarnation != r.storage.incarnation {
		return 0, ErrCrashed
	}
	if len(r.rest) == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Close implements io.Closer.
func (r *memoryReader) Close() error { return nil }
