// TiDB's bulk data tools on our stores: the Lightning importer, the IMPORT INTO statement, and BR,
// the backup and restore tool.

package tidb

import (
	"bufio"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var importedRows = flag.Int("rows", 1_000_000, "rows that Lightning imports")

// itemsTable has the columns of TPC-H's lineitem that Q1 and Q6 read.
const itemsTable = `CREATE TABLE lineitem (
	l_id BIGINT PRIMARY KEY, l_partkey INT, l_quantity DECIMAL(15,2), l_extendedprice DECIMAL(15,2),
	l_discount DECIMAL(15,2), l_tax DECIMAL(15,2), l_returnflag CHAR(1), l_linestatus CHAR(1),
	l_shipdate DATE, l_comment VARCHAR(44),
	KEY (l_partkey))`

// writeItems writes a CSV file of random rows for itemsTable and returns its path. The ids count up
// from first. The file is named as Lightning expects: DATABASE.TABLE.csv.
func writeItems(t testing.TB, database string, first, rows int) string {
	file, err := os.Create(filepath.Join(t.TempDir(), database+".lineitem.csv"))
	require.NoError(t, err)
	defer file.Close()
	w := bufio.NewWriter(file)
	rng := rand.New(rand.NewPCG(uint64(first), 0))
	for id := first; id < first+rows; id++ {
		// The dates run from January 1992 to December 1998, as in TPC-H.
		shipped := time.Date(1992, 1, 2+rng.IntN(2526), 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
		fmt.Fprintf(w, "%d,%d,%d,%.2f,0.%02d,0.%02d,%c,%c,%s,%x\n",
			id, rng.IntN(200_000), 1+rng.IntN(50), 900+1e5*rng.Float64(),
			rng.IntN(11), rng.IntN(9), "ANR"[rng.IntN(3)], "FO"[rng.IntN(2)], shipped, rng.Uint64())
	}
	require.NoError(t, w.Flush())
	return file.Name()
}

// startTool starts Lightning or BR. The channel receives its error, which includes the end of its
// output.
func startTool(t testing.TB, name string, args ...string) <-chan error {
	path, err := filepath.Abs(program(t, name))
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), path, append(args, "--log-file=-")...)
	cmd.Dir = t.TempDir()
	done := make(chan error, 1)
	go func() {
		output, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w\n%s", name, err, output[max(0, len(output)-6000):])
		}
		done <- err
	}()
	return done
}

// startLightning imports a file in physical mode and compares checksums. It adds settings to the
// [tikv-importer] section of Lightning's configuration.
func (c *cluster) startLightning(t testing.TB, file, settings string) <-chan error {
	host, port, _ := net.SplitHostPort(c.servers[0])
	status := queryOne[int](t, open(t, c.servers[0], "test"),
		"SELECT status_port FROM information_schema.tidb_servers_info WHERE port = ?", port)
	dir := t.TempDir()
	config := filepath.Join(dir, "lightning.toml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
		checkpoint.enable = false
		post-restore = {checksum = "required", analyze = "off"}
		mydumper = {data-source-dir = %q, csv = {header = false}}
		tidb = {host = %q, port = %s, status-port = %d, user = "root", pd-addr = %q}
		[tikv-importer]
		backend = "local"
		sorted-kv-dir = %q
		%s`, filepath.Dir(file), host, port, status, c.scheduler, filepath.Join(dir, "sorted"), settings), 0o600))
	return startTool(t, "tidb-lightning", "--config="+config)
}

// skipTools skips a test that needs Lightning or BR when running in short mode.
func skipTools(t *testing.T) {
	if testing.Short() {
		t.Skip("builds two more of TiDB's programs")
	}
}

// Lightning imports a table. BR backs it up and restores it after it has been dropped. A store is
// killed during the import and again during the restore. The restored rows must match the imported
// ones.
func TestLightningImportsAndBRRestoresThroughACrash(t *testing.T) {
	skipTools(t)
	c := startCluster(t, "-- --region-max-size 24MiB")
	execute(t, open(t, c.servers[0], "test"), "CREATE DATABASE shop", "USE shop", itemsTable)
	db := open(t, c.servers[0], "shop")
	// crashDuring kills a store that leads one of the table's regions as soon as the table has
	// rows. It then restarts the store and waits for the tool's result on done.
	crashDuring := func(name string, done <-chan error) {
		start := time.Now()
		await(t, name+" has written rows", func() bool {
			if len(done) > 0 {
				require.FailNow(t, name+" has ended before the crash", "%v", <-done)
			}
			return db.QueryRow("SELECT l_id FROM lineitem USE INDEX () LIMIT 1").Scan(new(int)) == nil
		})
		store := queryOne[int](t, db,
			`SELECT store_id FROM information_schema.tikv_region_status JOIN information_schema.tikv_region_peers
			USING (region_id) WHERE db_name = 'shop' AND is_leader AND NOT is_index LIMIT 1`)
		c.command(t, "kill %d", store)
		c.command(t, "sleep 3s")
		c.command(t, "restart %d", store)
		require.NoError(t, <-done)
		t.Logf("%s: %d rows in %v, with a crash of store %d",
			name, *importedRows, time.Since(start).Round(time.Second), store)
		assert.Equal(t, *importedRows, queryOne[int](t, db, "SELECT COUNT(*) FROM lineitem"))
	}
	const digest = "SELECT BIT_XOR(CRC32(CONCAT_WS(',', l_id, l_partkey, l_extendedprice, l_shipdate, " +
		"l_comment))) FROM lineitem"

	file := writeItems(t, "shop", 0, *importedRows)
	crashDuring("Lightning", c.startLightning(t, file, ""))
	imported := queryOne[uint64](t, db, digest)

	br := []string{"db", "--db=shop", "--pd=" + c.scheduler, "--storage=local://" + t.TempDir(), "--checksum=true"}
	start := time.Now()
	backup := startTool(t, "br", append([]string{"backup"}, br...)...)
	require.NoError(t, <-backup)
	t.Logf("BR's backup: %v", time.Since(start).Round(time.Second))
	execute(t, db, "DROP TABLE lineitem")
	restore := startTool(t, "br", append([]string{"restore"}, br...)...)
	crashDuring("BR's restore", restore)
	assert.Equal(t, imported, queryOne[uint64](t, db, digest))
	execute(t, db, "ADMIN CHECK TABLE lineitem")
}

// The two imports cover ids 0 to 999 and 999 to 1998. Neither file contains a duplicate on its own,
// so only the stores can detect that row 999 already exists.
func TestLightningFindsARowThatExists(t *testing.T) {
	skipTools(t)
	c := shared(t)
	execute(t, open(t, c.servers[0], "test"), "CREATE DATABASE twice", "USE twice", itemsTable)
	const settings = "parallel-import = true\n[conflict]\nstrategy = \"error\""
	first := writeItems(t, "twice", 0, 1000)
	require.NoError(t, <-c.startLightning(t, first, settings))
	second := writeItems(t, "twice", 999, 1000)
	require.ErrorContains(t, <-c.startLightning(t, second, settings), "primary key is '999'")
}

// The stores reject a backup with --ratelimit. BR must report their error rather than retry
// forever.
func TestBRStopsWhenTheStoresRefuseItsBackup(t *testing.T) {
	skipTools(t)
	c := shared(t)
	execute(t, open(t, c.servers[0], "test"), "CREATE DATABASE refused", "USE refused", "CREATE TABLE t (a INT)",
		"INSERT INTO t VALUES (1)")
	select {
	case err := <-startTool(t, "br", "backup", "db", "--db=refused", "--pd="+c.scheduler,
		"--storage=local://"+t.TempDir(), "--ratelimit=1"):
		require.ErrorContains(t, err, "error happen in store")
	case <-time.After(waitTimeout):
		require.FailNow(t, "BR still repeats the backup")
	}
}

func TestImportIntoLoadsAFile(t *testing.T) {
	db := open(t, shared(t).servers[0], "test")
	execute(t, db, "CREATE DATABASE loaded", "USE loaded",
		itemsTable, fmt.Sprintf("IMPORT INTO lineitem FROM '%s'", writeItems(t, "loaded", 0, 2000)),
		"ADMIN CHECK TABLE lineitem")
	assert.Equal(t, 2000, queryOne[int](t, db, "SELECT COUNT(*) FROM loaded.lineitem"))
}
