// The checks that go-ycsb itself doesn't perform. In go-ycsb, threads continue after an error,
// reads and updates of a missing row succeed, and scan results are ignored. With these checks,
//
//   - an error in any operation fails the whole run, except for a write conflict, in which case the
//     transaction is counted and retried;
//   - once a row's insert is acknowledged, every read returns all of its fields; go-ycsb compares
//     the values (in its data integrity mode, which exits at the first wrong byte);
//   - a scan starts at the requested row and returns the expected number of rows, in order;
//   - the database receives exactly the requested number of operations;
//   - at the end, the table contains exactly the acknowledged rows, and the checksum of all their
//     fields matches that of the input.

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc64"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pingcap/go-ycsb/pkg/prop"
	"github.com/pingcap/go-ycsb/pkg/ycsb"
	tikverr "github.com/tikv/client-go/v2/error"
)

// maxErrors is the number of errors shown in a report.
const maxErrors = 10

// checkedDB wraps the benchmark's database and checks its results.
type checkedDB struct {
	ycsb.DB
	model         *model
	transactional bool

	reads, updates, inserts, scans, conflicts, failures atomic.Int64

	mu     sync.Mutex
	errors []error // the first few
}

func (c *checkedDB) Read(ctx context.Context, table, key string, fields []string) (map[string][]byte, error) {
	c.reads.Add(1)
	row, err := c.find(ctx, table, key, fields)
	return row, c.record("read", key, err)
}

// find reads a row. If its insert was already acknowledged, all of its fields must be present.
func (c *checkedDB) find(ctx context.Context, table, key string, fields []string) (map[string][]byte, error) {
	known := c.model.has(key)
	row, err := c.DB.Read(ctx, table, key, fields)
	complete := len(row) == int(prop.FieldCountDefault)
	if err == nil && known && !complete {
		err = fmt.Errorf("the row was inserted with %d fields but has %d", prop.FieldCountDefault, len(row))
	}
	return row, err
}

// retryConflicts retries a write until it completes without a write conflict or ctx is done.
func (c *checkedDB) retryConflicts(ctx context.Context, write func() error) error {
	for {
		err := write()
		if !tikverr.IsErrWriteConflict(err) || ctx.Err() != nil {
			return err
		}
		c.conflicts.Add(1)
	}
}

// Update reads and writes the whole row. It avoids the raw database's own Update, which ignores
// read errors.
func (c *checkedDB) Update(ctx context.Context, table, key string, values map[string][]byte) error {
	c.updates.Add(1)
	if c.transactional {
		err := c.retryConflicts(ctx, func() error { return c.DB.Update(ctx, table, key, values) })
		return c.record("update", key, err)
	}
	row, err := c.find(ctx, table, key, nil)
	if err == nil && row == nil {
		err = errors.New("there is no such row")
	}
	if err == nil {
		maps.Copy(row, values)
		err = c.DB.Insert(ctx, table, key, row)
	}
	return c.record("update", key, err)
}

func (c *checkedDB) Insert(ctx context.Context, table, key string, values map[string][]byte) error {
	c.inserts.Add(1)
	err := c.retryConflicts(ctx, func() error { return c.DB.Insert(ctx, table, key, values) })
	if err == nil {
		c.model.add(key, values)
	}
	return c.record("insert", key, err)
}

func (c *checkedDB) Scan(
	ctx context.Context, table, start string, count int, fields []string,
) ([]map[string][]byte, error) {
	c.scans.Add(1)
	rows, err := c.DB.Scan(ctx, table, start, count, fields)
	if err == nil {
		err = c.checkScan(start, count, rows)
	}
	return rows, c.record("scan", start, err)
}

// checkScan checks the keys and the number of rows. A row's values start with its key.
func (c *checkedDB) checkScan(start string, count int, rows []map[string][]byte) error {
	// The initially loaded rows must be present. Rows the workload has inserted since then may be
	// present too.
	atLeast := min(count, c.model.loadedFrom(start))
	if len(rows) < atLeast || len(rows) > count {
		return fmt.Errorf("got %d rows, want %d to %d", len(rows), atLeast, count)
	}
	previous := ""
	for i, row := range rows {
		if len(row) != int(prop.FieldCountDefault) {
			return fmt.Errorf("row %d has %d fields", i, len(row))
		}
		key, _, _ := bytes.Cut(row["field0"], []byte(":"))
		switch {
		case string(key) < start:
			return fmt.Errorf("row %d is %q, before the start", i, key)
		case string(key) <= previous:
			return fmt.Errorf("row %d is %q, not after %q", i, key, previous)
		case i == 0 && string(key) != start && c.model.wasLoaded(start):
			return fmt.Errorf("the first row is %q, but the start key exists", key)
		}
		previous = string(key)
	}
	return nil
}

// record counts an error and keeps the first few.
func (c *checkedDB) record(operation, key string, err error) error {
	if err == nil {
		return nil
	}
	c.failures.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.errors) < maxErrors {
		c.errors = append(c.errors, fmt.Errorf("%s %s: %w", operation, key, err))
	}
	return err
}

// check returns an error unless the given number of operations ran and succeeded.
func (c *checkedDB) check(m mix, operations int) error {
	if n := c.failures.Load(); n > 0 {
		return fmt.Errorf("%d of %d operations failed, including:\n%w", n, operations, errors.Join(c.errors...))
	}
	done := c.reads.Load() + c.inserts.Load() + c.scans.Load()
	// A read-modify-write is one operation, but it reaches the database as a read and an update.
	// The workload that uses it has no other updates, so its updates are not counted.
	if m.modify == 0 {
		done += c.updates.Load()
	}
	if done != int64(operations) {
		return fmt.Errorf("want %d operations, but the database got %d", operations, done)
	}
	return nil
}

// A model holds the rows that must exist.
type model struct {
	mu     sync.RWMutex
	rows   map[string]bool // the keys of all acknowledged inserts
	sum    uint64          // the XOR of their checksums; updates rewrite the same values
	loaded []string        // the sorted keys from the initial load; set once by the sort method
}

func newModel() *model { return &model{rows: map[string]bool{}} }

func (m *model) add(key string, fields map[string][]byte) {
	sum := checksumOf(key, fields)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.rows[key] {
		m.rows[key] = true
		m.sum ^= sum
	}
}

var ecma = crc64.MakeTable(crc64.ECMA)

// checksumOf returns the checksum of a row. It is the XOR of per-field checksums, because the
// client may store the fields in any order.
func checksumOf(key string, fields map[string][]byte) (sum uint64) {
	for name, value := range fields {
		sum ^= crc64.Update(crc64.Checksum([]byte(key+" "+name+" "), ecma), ecma, value)
	}
	return sum
}

func (m *model) has(key string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rows[key]
}

func (m *model) len() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.rows)
}

// sort records the current rows as the initially loaded rows. It must be called once, at the end of
// the load.
func (m *model) sort() {
	m.loaded = slices.Sorted(maps.Keys(m.rows))
}

// loadedFrom returns the number of loaded rows whose key is >= start.
func (m *model) loadedFrom(start string) int {
	i, _ := slices.BinarySearch(m.loaded, start)
	return len(m.loaded) - i
}

func (m *model) wasLoaded(key string) bool {
	_, found := slices.BinarySearch(m.loaded, key)
	return found
}
