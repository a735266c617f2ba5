// Garbage collection under TiDB, and what an idle TiDB logs. TiDB's collector takes minutes and
// sleeps for most of that time. This file's name sorts first, so its test starts first and the
// other tests run while it waits.

package tidb

import (
	"crypto/rand"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tableBytes returns the total size of the engines' data files (.sst and .blob) on all stores.
func (c *cluster) tableBytes() (bytes int64) {
	_ = filepath.WalkDir(c.dir, func(path string, d fs.DirEntry, err error) error {
		ext := filepath.Ext(path)
		inStore := strings.HasPrefix(path, filepath.Join(c.dir, "store"))
		isDataFile := inStore && (ext == ".sst" || ext == ".blob")
		if err == nil && isDataFile {
			if info, err := d.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil // ignore errors: the engines remove files during the walk
	})
	return bytes
}

// On their own, the stores would collect versions after a minute. With TiDB, they must follow its
// collector instead: an old transaction keeps its snapshot, and a dropped table's space is freed.
// Meanwhile, TiDB must not log any warning repeatedly.
func TestTiDBDecidesWhatIsGarbage(t *testing.T) {
	// TiDB must start within this time. Otherwise the stores advance the safe point first, and TiDB
	// warns for ten minutes that its own safe point is behind.
	const storeLifeTime = time.Minute
	c := startCluster(t, "-- --gc-life-time "+storeLifeTime.String())
	db := open(t, c.servers[0], "test")
	execute(t, db, "CREATE TABLE kept (n INT)", "INSERT INTO kept VALUES (1)",
		"CREATE TABLE dropped (noise MEDIUMBLOB)")
	// This transaction stays open while the other tests run. TiDB would warn about it every ten
	// minutes, which on a slow machine would count as a recurring warning.
	execute(t, db, "SET GLOBAL tidb_expensive_txn_time_threshold = 86400") // seconds
	old, err := db.Begin()
	require.NoError(t, err)
	defer old.Rollback()
	require.Equal(t, 1, queryOne[int](t, old, "SELECT n FROM kept"))
	execute(t, db, "UPDATE kept SET n = 2")
	// The stores try to advance the safe point once per life time, and then need a few more
	// seconds.
	storesWouldHaveCollected := time.Now().Add(2*storeLifeTime + 15*time.Second)

	// At first, rows exist only in the engines' memory and the raft log. Write until they reach the
	// files.
	await(t, "the table is in the engines' files", func() bool {
		noise := make([]byte, 4<<20)
		_, _ = rand.Read(noise)
		for row := range slices.Chunk(noise, 1<<20) {
			_, err := db.Exec("INSERT INTO dropped VALUES (?)", row)
			require.NoError(t, err)
		}
		return c.tableBytes() > 60<<20
	})
	full := c.tableBytes()
	execute(t, db, "DROP TABLE dropped",
		// TiDB keeps a dropped table for at least ten minutes, so pretend that the table was
		// dropped long ago and make the next collection start soon.
		"UPDATE mysql.gc_delete_range SET ts = 1",
		"DELETE FROM mysql.tidb WHERE variable_name = 'tikv_gc_leader_lease'",
		"REPLACE INTO mysql.tidb VALUES ('tikv_gc_run_interval', '10s', '')")
	earlierWarnings := len(c.warnings(t))

	t.Parallel() // the other tests run in the meantime
	await(t, "TiDB has deleted the table", func() bool {
		return queryOne[bool](t, db, "SELECT COUNT(*) = 0 FROM mysql.gc_delete_range")
	})
	await(t, "the stores have freed its space", func() bool { return c.tableBytes() < full/4 })
	t.Logf("the engines' files had %d MiB, and now have %d MiB", full>>20, c.tableBytes()>>20)
	time.Sleep(time.Until(storesWouldHaveCollected)) // TiDB's collector usually takes longer
	assert.Equal(t, 1, queryOne[int](t, old, "SELECT n FROM kept"),
		"a transaction that is older than the stores' life time")

	// Group the new warnings by the TiDB source line that logged them.
	bySource := map[string][]string{}
	for _, line := range c.warnings(t)[earlierWarnings:] {
		source := regexp.MustCompile(`\w+\.go:\d+`).FindString(line)
		bySource[source] = append(bySource[source], line)
	}
	for _, lines := range bySource {
		assert.Less(t, len(lines), 3, "a recurring warning: %s", lines[0])
	}
}
