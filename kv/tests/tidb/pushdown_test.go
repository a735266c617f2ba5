// What pushdown saves on TPC-H queries Q1 and Q6.

package tidb

import (
	"database/sql"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// itemQueries are queries on the lineitem table (see itemsTable). groups is the number of rows in a
// query's result. If the stores compute the aggregates, each region returns at most that many rows.
var itemQueries = []struct {
	name, text string
	groups     int
}{
	{"COUNT(*)", "SELECT COUNT(*) FROM lineitem USE INDEX ()", 1},
	{"Q6", `SELECT SUM(l_extendedprice * l_discount) FROM lineitem WHERE l_shipdate >= '1994-01-01'
		AND l_shipdate < DATE '1994-01-01' + INTERVAL 1 YEAR AND l_discount BETWEEN 0.06 - 0.01 AND 0.06 + 0.01 AND l_quantity < 24`, 1},
	{
		"Q1",
		`SELECT l_returnflag, l_linestatus, SUM(l_quantity), SUM(l_extendedprice),
			SUM(l_extendedprice * (1 - l_discount)),
		SUM(l_extendedprice * (1 - l_discount) * (1 + l_tax)), AVG(l_quantity), AVG(l_extendedprice), AVG(l_discount), COUNT(*)
		FROM lineitem WHERE l_shipdate <= DATE '1998-12-01' - INTERVAL 90 DAY GROUP BY 1, 2 ORDER BY 1, 2`,
		6,
	},
}

// loadItems imports the table into several regions and returns its database.
func loadItems(t testing.TB, addr string, rows int) *sql.DB {
	conn := connect(t, open(t, addr, ""))
	// Reads by an automatic ANALYZE would be measured along with the queries.
	execute(t, conn, "SET GLOBAL tidb_enable_auto_analyze = OFF")
	execute(t, conn, "DROP DATABASE IF EXISTS tpch", "CREATE DATABASE tpch", "USE tpch", itemsTable,
		"ALTER TABLE lineitem DROP INDEX l_partkey",
		fmt.Sprintf("SPLIT TABLE lineitem BETWEEN (0) AND (%d) REGIONS 4", rows))
	db := open(t, addr, "tpch")
	for first := 0; first < rows; first += 20_000 {
		file := writeItems(t, "tpch", first, min(20_000, rows-first))
		mysql.RegisterLocalFile(file)
		execute(t, db, fmt.Sprintf("LOAD DATA LOCAL INFILE '%s' INTO TABLE lineitem FIELDS TERMINATED BY ','", file))
	}
	return db
}

// withoutPushdown calls f with TiDB set to evaluate all of itemQueries itself.
func withoutPushdown(t testing.TB, db *sql.DB, f func()) {
	execute(t, db, `INSERT INTO mysql.expr_pushdown_blacklist VALUES
		('lt', 'tikv', ''), ('le', 'tikv', ''), ('ge', 'tikv', ''), ('sum', 'tikv', ''), ('count', 'tikv', '')`, reloadBlacklist)
	defer execute(t, db, "DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = ''", reloadBlacklist)
	f()
}

// metric returns the sum of an unlabelled metric across all stores.
func (c *cluster) metric(t testing.TB, name string) (sum float64) {
	var answer struct {
		Stores []struct {
			Store struct {
				Status string `json:"status_address"`
			}
		}
	}
	c.ask(t, "/stores", &answer)
	for _, s := range answer.Stores {
		res, err := httpClient.Get("http://" + s.Store.Status + "/metrics")
		require.NoError(t, err)
		page, err := io.ReadAll(res.Body)
		res.Body.Close()
		require.NoError(t, err)
		line := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(page)
		require.NotNil(t, line, "no metric %s", name)
		value, err := strconv.ParseFloat(string(line[1]), 64)
		require.NoError(t, err)
		sum += value
	}
	return sum
}

// firstInStore finds the first EXPLAIN ANALYZE line whose executor runs in the stores. That
// executor's rows are sent to TiDB. In this example it captures HashAgg and the row count, 24:
//
//	"└─HashAgg_6" "1.00" "24" "cop[tikv]" ...
var firstInStore = regexp.MustCompile(`(?m)^"[^"]*?([A-Za-z]+)_\d+" "[^"]*" "(\d+)" "cop\[tikv\]"`)

// For each query, the stores must compute the aggregates and return only a few rows, and the result
// must be the same as without pushdown. The test then checks that Q1 uses little memory in the
// stores.
func TestAggregatesReturnAFewRowsForEachRegion(t *testing.T) {
	c := shared(t)
	rows := size(10_000, *importedRows)
	db := loadItems(t, c.servers[0], rows)
	defer execute(t, db, "DROP DATABASE tpch")
	conn := connect(t, db)
	// measure returns a query's result and the number of bytes the stores sent while it ran. The
	// count includes TiDB's background queries, which can add megabytes after schema changes by
	// other tests.
	measure := func(query string) (result []string, bytes float64) {
		before := c.metric(t, "tikv_coprocessor_response_bytes")
		result, err := rowsOf(t.Context(), conn, query)
		require.NoError(t, err)
		return result, c.metric(t, "tikv_coprocessor_response_bytes") - before
	}
	for _, q := range itemQueries {
		plan, err := rowsOf(t.Context(), conn, "EXPLAIN ANALYZE "+q.text)
		require.NoError(t, err)
		regions, err := rowsOf(t.Context(), conn, "SHOW TABLE lineitem REGIONS")
		require.NoError(t, err)
		top := firstInStore.FindStringSubmatch(strings.Join(plan, "\n"))
		require.NotNil(t, top, plan)
		executor := top[1]
		returned, _ := strconv.Atoi(top[2])
		assert.Contains(t, executor, "Agg", "the last executor of %s in the stores", q.name)
		assert.LessOrEqual(t, returned, q.groups*len(regions), "the rows that %d regions return for %s",
			len(regions), q.name)

		got, with := measure(q.text)
		withoutPushdown(t, db, func() {
			want, without := measure(q.text)
			assert.Equal(t, want, got, q.name)
			assert.Greater(t, without, float64(rows), "the bytes of %s without pushdown", q.name)
			t.Logf("%s of %d rows in %d regions: the stores return %d rows in %.0f bytes; without pushdown %.0f bytes",
				q.name, rows, len(regions), returned, with, without)
		})
	}

	// Watch the stores' memory while Q1 runs. The metric is the Go garbage collector's heap goal,
	// which is twice the memory in use at the last collection.
	const goal = "go_memstats_next_gc_bytes"
	const allowed = 3 * 2 * 8 << 20 // 8 MiB of live memory on each of three stores
	before := c.metric(t, goal)
	most := 0.0
	done := make(chan error, 1)
	go func() {
		_, err := rowsOf(t.Context(), conn, itemQueries[2].text) // Q1
		done <- err
	}()
	for len(done) == 0 {
		most = max(most, c.metric(t, goal))
		time.Sleep(100 * time.Millisecond)
	}
	require.NoError(t, <-done)
	t.Logf("during Q1 the live memory of all stores grew by at most %.1f MiB", max(0, most-before)/2/(1<<20))
	assert.Less(t, most, before+allowed)
}

// An IN condition with 10,000 values must work, and a 70 MiB result must not split the table's
// region. Such queries used to take minutes or change the cluster.
func TestLongListsAndLargeResults(t *testing.T) {
	conn := connect(t, open(t, shared(t).servers[0], "test"))
	const rows = 70
	execute(t, conn,
		"CREATE TABLE wide (id INT PRIMARY KEY, a INT, s VARCHAR(9) COLLATE utf8mb4_general_ci, b LONGBLOB)")
	defer execute(t, conn, "DROP TABLE wide")
	var numbers, texts []string
	for i := range 10_000 {
		numbers = append(numbers, fmt.Sprint(2*i))
		texts = append(texts, fmt.Sprintf("'K%d'", 2*i))
		if i < rows {
			execute(t, conn, fmt.Sprintf("INSERT INTO wide VALUES (%d, %[1]d, 'k%[1]d', 'x')", i))
		}
	}
	// The lists contain the even numbers, so they match every other row.
	for column, list := range map[string][]string{"a": numbers, "s": texts} {
		query := fmt.Sprintf("SELECT COUNT(*) FROM wide WHERE %s IN (%s)", column, strings.Join(list, ", "))
		assert.Equal(t, rows/2, queryOne[int](t, conn, query), column)
	}

	for i := range rows {
		execute(t, conn, fmt.Sprint("UPDATE wide SET b = REPEAT('x', 1 << 20) WHERE id = ", i))
	}
	execute(t, conn, "SET tidb_enable_paging = OFF")
	before, err := rowsOf(t.Context(), conn, "SHOW TABLE wide REGIONS")
	require.NoError(t, err)
	assert.Equal(t, rows<<20, queryOne[int](t, conn, "SELECT SUM(LENGTH(b)) FROM wide"))
	after, err := rowsOf(t.Context(), conn, "SHOW TABLE wide REGIONS")
	require.NoError(t, err)
	assert.Len(t, after, len(before), "the regions of the table")
}

// COUNT(DISTINCT id, a) must skip the row where a is NULL, as MySQL does. Without pushdown, TiDB
// counts that row. The generated queries are compared against such a TiDB, so they avoid this case.
func TestCountOfAKeyAndAColumnLeavesOutNull(t *testing.T) {
	db := open(t, shared(t).servers[0], "test")
	execute(t, db, "CREATE TABLE counted (id INT PRIMARY KEY, a INT)",
		"INSERT INTO counted VALUES (1, 5), (2, 5), (3, NULL)")
	defer execute(t, db, "DROP TABLE counted")
	assert.Equal(t, 2, queryOne[int](t, db, "SELECT COUNT(DISTINCT id, a) FROM counted"))
	// A hexadecimal literal is summed as a number, once for each of the three rows.
	assert.Equal(t, 3*0x41, queryOne[int](t, db, "SELECT SUM(0x41) FROM counted"))
}

func TestVersionNamesTheRelease(t *testing.T) {
	assert.Regexp(t, `-TiDB-v\d+\.\d+\.\d+$`,
		queryOne[string](t, open(t, shared(t).servers[0], ""), "SELECT VERSION()"))
}

// BenchmarkPushdown measures Q6 and Q1 with and without pushdown, on our stores and on unistore.
func BenchmarkPushdown(b *testing.B) {
	addrs := pair[string]{shared(b).servers[0], startUnistore(b)}
	for side, store := range []string{"tinykv", "unistore"} {
		db := loadItems(b, addrs[side], *importedRows)
		loadBlacklist(b, db)
		run := func(variant string) {
			for _, q := range itemQueries[1:] {
				b.Run(q.name+"/"+store+"/"+variant, func(b *testing.B) {
					for b.Loop() {
						execute(b, db, q.text)
					}
				})
			}
		}
		execute(b, db, itemQueries[0].text) // warms the caches
		run("pushdown")
		withoutPushdown(b, db, func() { run("without") })
		execute(b, db, "DROP DATABASE tpch")
	}
}

func TestGuideFollowsAQuery(t *testing.T) { followPage(t, shared(t), "life-of-a-query.md") }
