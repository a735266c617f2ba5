// The checks accept a correct database and reject each kind of faulty one.

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/pingcap/go-ycsb/pkg/ycsb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// memory is a database that is correct except for one fault chosen by the test.
type memory struct {
	ycsb.DB // nil, since no other method is called
	rows    map[string]map[string][]byte

	loseRows, loseField, failReads, failWrites, shortScans, unsortedScans, lateScans bool
}

var errBroken = errors.New("broken on purpose")

func (m *memory) Read(_ context.Context, _, key string, _ []string) (map[string][]byte, error) {
	if m.failReads {
		return nil, errBroken
	}
	if m.loseRows {
		return nil, nil
	}
	row := maps.Clone(m.rows[key])
	if m.loseField {
		delete(row, "field3")
	}
	return row, nil
}

func (m *memory) Insert(_ context.Context, _, key string, values map[string][]byte) error {
	if m.failWrites {
		return errBroken
	}
	m.rows[key] = maps.Clone(values)
	return nil
}

func (m *memory) Scan(_ context.Context, _, start string, count int, _ []string) ([]map[string][]byte, error) {
	var rows []map[string][]byte
	for _, key := range slices.Sorted(maps.Keys(m.rows)) {
		if key >= start && len(rows) < count {
			rows = append(rows, m.rows[key])
		}
	}
	if m.lateScans { // skip the first row, but keep the number of rows
		rows = append(rows[1:], rows[len(rows)-1])
	}
	if m.shortScans {
		rows = rows[1:]
	}
	if m.unsortedScans {
		rows[1], rows[2] = rows[2], rows[1]
	}
	return rows, nil
}

// row returns what the benchmark inserts: ten fields whose values start with the key.
func row(key string) map[string][]byte {
	values := map[string][]byte{}
	for i := range 10 {
		values[fmt.Sprintf("field%d", i)] = fmt.Appendf(nil, "%s:field%d", key, i)
	}
	return values
}

// loaded returns a checked database with rows user10 to user29.
func loaded(t *testing.T) (*checkedDB, *memory) {
	t.Helper()
	inner := &memory{rows: map[string]map[string][]byte{}}
	c := &checkedDB{DB: inner, model: newModel()}
	for i := 10; i < 30; i++ {
		key := fmt.Sprintf("user%d", i)
		require.NoError(t, c.Insert(t.Context(), "t", key, row(key)))
	}
	c.model.sort()
	return c, inner
}

// oneOfEach does a read, an update and two scans. It ignores their errors because c records them.
func oneOfEach(t *testing.T, c *checkedDB) {
	t.Helper()
	c.Read(t.Context(), "t", "user15", nil)
	c.Update(t.Context(), "t", "user15", map[string][]byte{"field2": []byte("user15:new")})
	c.Scan(t.Context(), "t", "user15", 5, nil)
	c.Scan(t.Context(), "t", "user27", 5, nil) // only three rows remain from this key onward
}

// operationsDone counts the 20 inserts in loaded and the 4 operations in oneOfEach.
const operationsDone = 24

func TestCorrectDatabasePasses(t *testing.T) {
	c, inner := loaded(t)
	oneOfEach(t, c)
	assert.NoError(t, c.check(mix{}, operationsDone))
	assert.Equal(t, "user15:new", string(inner.rows["user15"]["field2"]))
	assert.Len(t, inner.rows["user15"], 10)
}

func TestWrongDatabaseIsReported(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(*memory)
		want  string
	}{
		"rows_are_lost":          {func(m *memory) { m.loseRows = true }, "inserted with 10 fields but has 0"},
		"a_field_is_lost":        {func(m *memory) { m.loseField = true }, "inserted with 10 fields but has 9"},
		"reads_fail":             {func(m *memory) { m.failReads = true }, "update user15: broken"},
		"writes_fail":            {func(m *memory) { m.failWrites = true }, "update user15: broken"},
		"scans_are_short":        {func(m *memory) { m.shortScans = true }, "got 4 rows, want 5 to 5"},
		"scans_are_not_in_order": {func(m *memory) { m.unsortedScans = true }, `not after "user17"`},
		"scans_begin_too_late":   {func(m *memory) { m.lateScans = true }, "but the start key exists"},
	} {
		t.Run(name, func(t *testing.T) {
			c, inner := loaded(t)
			test.fault(inner)
			oneOfEach(t, c)
			err := c.check(mix{}, operationsDone)
			assert.ErrorContains(t, err, test.want)
		})
	}
}

func TestMissingOperationIsReported(t *testing.T) {
	c, _ := loaded(t)
	oneOfEach(t, c)
	assert.Error(t, c.check(mix{}, operationsDone+1), "one operation is missing")
}
