// TiDB pushes parts of a query down to the stores, which evaluate them. These tests check that TiDB
// on our stores gives the same answers as the reference: a TiDB that pushes nothing down. The
// reference runs on unistore, TiDB's built-in storage, and uses it only for scans.
//
// Our blacklist ("tinykv blacklist") tells TiDB which expressions our stores don't evaluate.
// Another test checks that the blacklist hardly ever changes a query's access paths, that is, which
// tables and indexes the query reads, and how.

package tidb

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

var (
	querySeed   = flag.Uint64("seed", 1, "of the generated tables and queries")
	queryCount  = flag.Int("queries", 0, "how many queries to generate; by default 5,000, or 600 with -short")
	onlyQuery   = flag.Int("query", -1, "run only the generated query with this number")
	runningPair = flag.String("servers", "", "OURS,REFERENCE: compare two running TiDB servers")
)

// A pair holds one value for each side of a comparison: TiDB on our stores, and the reference.
type pair[T any] [2]T

// Indexes into a pair.
const (
	ourSide = iota
	referenceSide
)

// evaluatedInStores lists the functions that our blacklist still allows TiDB to push down. The
// reference blacklists these as well.
var evaluatedInStores = strings.Fields(`lt le gt ge eq ne nulleq in like isnull not istrue isfalse istrue_with_null
	and or xor plus minus mul div intdiv mod unaryminus cast count sum avg min max firstrow bit`)

// startPair returns the addresses of our server and the reference.
func startPair(t testing.TB) (addrs pair[string]) {
	if ours, reference, given := strings.Cut(*runningPair, ","); given {
		addrs = pair[string]{ours, reference}
	} else {
		addrs = pair[string]{shared(t).servers[0], startUnistore(t)}
	}
	for _, addr := range addrs {
		configure(t, addr)
	}

	// Turn off every kind of pushdown in the reference.
	reference := open(t, addrs[referenceSide], "test")
	for _, name := range evaluatedInStores {
		execute(t, reference, "INSERT INTO mysql.expr_pushdown_blacklist VALUES ('"+name+"', 'tikv', 'reference')")
	}
	execute(t, reference, reloadBlacklist, "SET GLOBAL tidb_opt_projection_push_down = OFF",
		"INSERT INTO mysql.opt_rule_blacklist VALUES ('topn_push_down'), ('derive_topn_from_window')",
		"ADMIN RELOAD opt_rule_blacklist")
	return addrs
}

// configure loads our blacklist into a server and disables automatic statistics updates.
func configure(t testing.TB, addr string) {
	db := open(t, addr, "test")
	execute(t, db, "SET GLOBAL tidb_enable_auto_analyze = OFF")
	loadBlacklist(t, db)
}

const reloadBlacklist = "ADMIN RELOAD expr_pushdown_blacklist"

// loadBlacklist runs the statements that "tinykv blacklist" prints. "make sql" has already built
// the binary.
func loadBlacklist(t testing.TB, db connection) {
	statements, err := exec.Command(filepath.Join(root, "bin", "tinykv"), "blacklist").Output()
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(string(statements)), "\n")
	execute(t, db, lines...)
}

// clearBlacklist makes TiDB plan queries as it would for TiKV.
func clearBlacklist(t testing.TB, db connection) {
	execute(t, db, "DELETE FROM mysql.expr_pushdown_blacklist", reloadBlacklist)
}

func connect(t testing.TB, db *sql.DB) *sql.Conn {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// An answer is everything a client learns from a statement.
type answer struct {
	Rows     []string
	Code     uint16   // the error code
	Warnings []string // distinct warning codes; how often each occurs depends on evaluation order
	message  string
}

// ask runs a statement. An error from TiDB becomes part of the answer. Only other errors, such as a
// lost connection, are returned.
func ask(ctx context.Context, conn *sql.Conn, statement string) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	a.Rows, err = rowsOf(ctx, conn, statement)
	var failure *mysql.MySQLError
	if errors.As(err, &failure) {
		return answer{Code: failure.Number, message: failure.Message}, nil
	}
	return a, err
}

// rowsOf returns each row as a line of quoted values, such as `"1" "abc" NULL`. A floating-point
// SUM or AVG is rounded to ten digits, because its last digits depend on the order in which the
// values are added.
func rowsOf(ctx context.Context, conn *sql.Conn, statement string) (lines []string, err error) {
	rows, err := conn.QueryContext(ctx, statement)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	values := make([]sql.NullString, len(types))
	targets := make([]any, len(types))
	for i := range values {
		targets[i] = &values[i]
	}
	for err == nil && rows.Next() {
		err = rows.Scan(targets...)
		fields := make([]string, len(values))
		for i, v := range values {
			fields[i] = valueText(v, types[i])
		}
		lines = append(lines, strings.Join(fields, " "))
	}
	return lines, errors.Join(err, rows.Err())
}

// valueText formats one value from a row as described for rowsOf.
func valueText(v sql.NullString, column *sql.ColumnType) string {
	if !v.Valid {
		return "NULL"
	}
	f, err := strconv.ParseFloat(v.String, 64)
	isFloat := err == nil && column.DatabaseTypeName() == "DOUBLE"
	if isFloat && summed.MatchString(column.Name()) {
		return fmt.Sprintf("%.10g", f)
	}
	return strconv.Quote(v.String)
}

// summed matches the name of a result column such as "SUM(f64)" or "AVG(f32)".
var summed = regexp.MustCompile(`(?i)^(sum|avg)\(`)

// onBoth runs f for both servers concurrently.
func onBoth(t testing.TB, f func(side int) error) {
	var g errgroup.Group
	for side := range 2 {
		g.Go(func() error { return f(side) })
	}
	require.NoError(t, g.Wait())
}

// run runs the query with its settings and returns the answer, including warnings. An UPDATE runs
// in a transaction that is rolled back, and its answer lists the ids of the rows it changed.
func (q query) run(ctx context.Context, conn *sql.Conn) (a answer, err error) {
	if _, err := conn.ExecContext(ctx, q.settings); err != nil {
		return a, err
	}
	if q.writes {
		if _, err := conn.ExecContext(ctx, "BEGIN OPTIMISTIC"); err != nil {
			return a, err
		}
		defer conn.ExecContext(ctx, "ROLLBACK")
	}
	a, err = ask(ctx, conn, q.text)
	if err != nil {
		return a, err
	}
	if a.Code != 0 {
		return a, nil // a TiDB error is the whole answer
	}

	a.Warnings, err = q.warningCodes(ctx, conn)
	if q.writes && err == nil {
		table := strings.Fields(q.text)[1] // the word after UPDATE
		a.Rows, err = rowsOf(ctx, conn, "SELECT id FROM "+table+" WHERE large = 'changed'")
	}
	if !q.ordered {
		slices.Sort(a.Rows)
	}
	return a, err
}

// warningCodes returns the codes of the warnings the query just raised on conn, sorted and
// deduplicated. It omits warnings on which the two servers may differ.
func (q query) warningCodes(ctx context.Context, conn *sql.Conn) (codes []string, err error) {
	warnings, err := rowsOf(ctx, conn, "SHOW WARNINGS")
	ignoresDivisionByZero := q.writes && !strings.Contains(q.settings, "DIVISION_BY_ZERO")
	for _, w := range warnings {
		code := strings.Fields(w)[1] // the columns are level, code and message
		switch {
		case code == `"1105"`, code == `"1815"`:
			// Skip warnings about plans and hints.
		case code == `"1365"` && ignoresDivisionByZero:
			// Skip this division by zero. TiDB itself ignores it, but its protocol can't tell a
			// store to do the same, only to raise a warning.
		default:
			codes = append(codes, code)
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes), err
}

// differences describes in a few lines how two answers differ, or returns "" if they don't.
func differences(answers pair[answer]) string {
	ours, reference := answers[ourSide], answers[referenceSide]
	onlyWarningsDiffer := slices.Equal(ours.Rows, reference.Rows) && !slices.Equal(ours.Warnings, reference.Warnings)
	if ours.Code != reference.Code || onlyWarningsDiffer {
		return fmt.Sprintf("ours: error %d %q, warnings %v\nreference: error %d %q, warnings %v",
			ours.Code, ours.message, ours.Warnings, reference.Code, reference.message, reference.Warnings)
	}
	for i := range max(len(ours.Rows), len(reference.Rows)) {
		if i >= min(len(ours.Rows), len(reference.Rows)) || ours.Rows[i] != reference.Rows[i] {
			ourNext := ours.Rows[i:min(i+2, len(ours.Rows))]
			referenceNext := reference.Rows[i:min(i+2, len(reference.Rows))]
			return fmt.Sprintf("from row %d on:\nours, of %d: %.200s\nreference, of %d: %.200s",
				i+1, len(ours.Rows), ourNext, len(reference.Rows), referenceNext)
		}
	}
	return ""
}

// pushedStep matches an EXPLAIN line in which a store runs an executor other than a scan. The third
// column names the task, and cop[tikv] means a store:
//
//	"└─Selection_6" "10.00" "cop[tikv]" "" "eq(test.t.a, 1)"
var pushedStep = regexp.MustCompile(
	`^"[^"]*?(Selection|Projection|HashAgg|StreamAgg|TopN|Limit)[^"]*" "[^"]*" "cop\[tikv\]"`)

// pushedWork matches an EXPLAIN line showing work that the reference must not push down. TiDB
// pushes down two things regardless of its settings: a plain LIMIT, and a condition that is just a
// column, as in WHERE c. To allow these, the pattern omits Limit and requires a "(" or ":" in the
// fifth field, which holds the executor's expressions.
var pushedWork = regexp.MustCompile(
	`^"[^"]*?(Projection|Agg|TopN|Selection)[^"]*" "[^"]*" "cop\[tikv\]" "[^"]*" "[^"]*[(:]`)

// createTables creates the seed's tables on each server, unless an earlier run already did. It
// returns the database name.
func createTables(t *testing.T, addrs ...string) string {
	database := fmt.Sprint("generated_", *querySeed)
	var conns []*sql.Conn // to the servers without the database
	for _, addr := range addrs {
		conn := connect(t, open(t, addr, ""))
		if _, err := conn.ExecContext(t.Context(), "USE "+database); err != nil {
			conns = append(conns, conn)
		}
	}
	executeOnEach(t, conns, "CREATE DATABASE "+database, "USE "+database)
	random := rand.New(rand.NewPCG(*querySeed, 0))
	for _, table := range tables {
		create, fill := table.setup(random)
		executeOnEach(t, conns, create...)
		for _, conn := range conns {
			awaitEmptyStatistics(t, conn, table.name)
		}
		executeOnEach(t, conns, fill...)
	}
	return database
}

// executeOnEach runs statements, which must succeed, on several connections concurrently.
func executeOnEach(t *testing.T, conns []*sql.Conn, statements ...string) {
	var g errgroup.Group
	for _, conn := range conns {
		g.Go(func() error {
			for _, s := range statements {
				if _, err := conn.ExecContext(t.Context(), s); err != nil {
					return fmt.Errorf("%.200s: %w", s, err)
				}
			}
			return nil
		})
	}
	require.NoError(t, g.Wait())
}

// awaitEmptyStatistics waits until TiDB has created the statistics for a new table in the current
// database. TiDB does this in a background transaction, which can deadlock with ANALYZE and LOCK
// STATS because they lock the same rows in a different order. For a partitioned table, the global
// tidb_partition_prune_mode must be dynamic (the default).
func awaitEmptyStatistics(t *testing.T, conn *sql.Conn, table string) {
	await(t, "TiDB has made the empty statistics of "+table, func() bool {
		return queryOne[bool](t, conn,
			`SELECT COUNT(*) > 0
			FROM mysql.stats_meta JOIN information_schema.tables ON tidb_table_id = table_id
			WHERE table_schema = DATABASE() AND table_name = ?`, table)
	})
}

// tally counts what the queries have exercised.
type tally struct {
	sync.Mutex
	ran, different, withRows, warned, failed, pushed int            // query counts
	steps                                            map[string]int // executors run by a store, by kind
}

// compare runs query n on both servers and counts it.
func (c *tally) compare(t *testing.T, dbs pair[*sql.DB], n int) error {
	q := generate(*querySeed, n)
	// TiDB's workers share one warning list and may unpredictably keep or delete each other's
	// warnings.
	q.settings += ", tidb_executor_concurrency = 1"
	var answers, plans pair[answer]
	for side, variant := range []query{q, q.forReference()} {
		conn, err := dbs[side].Conn(t.Context())
		if err != nil {
			return err
		}
		defer conn.Close()
		answers[side], err = variant.run(t.Context(), conn)
		if err != nil {
			return err
		}
		plans[side], err = ask(t.Context(), conn, "EXPLAIN "+variant.text)
		if err != nil {
			return err
		}
	}
	referencePlan := plans[referenceSide].Rows
	if i := slices.IndexFunc(referencePlan, pushedWork.MatchString); i >= 0 {
		t.Errorf("query %d: the reference pushes work down: %s", n, referencePlan[i])
	}

	d := differences(answers)
	if d != "" {
		t.Errorf("%s;\n%s;\n%s\n%s", q.settings, q.text, d, replayLine(t, n))
	}

	c.Lock()
	defer c.Unlock()
	if d != "" {
		c.different++
	}
	c.count(answers[ourSide], plans[ourSide])
	if c.ran%500 == 0 {
		t.Logf("%d queries so far", c.ran)
	}
	return nil
}

// replayLine returns a line showing how to rerun query n in a test.
func replayLine(t *testing.T, n int) string {
	return fmt.Sprintf("replay: go test -C kv/tests/tidb -v -run %s -seed %d -query %d", t.Name(), *querySeed, n)
}

// count tallies a query based on our server's answer and plan. The caller must hold the lock.
func (c *tally) count(ours, plan answer) {
	c.ran++
	isPushed := false
	for _, line := range plan.Rows {
		if m := pushedStep.FindStringSubmatch(line); m != nil {
			c.steps[m[1]]++
			isPushed = true
		}
	}
	if isPushed {
		c.pushed++
	}
	if len(ours.Rows) > 0 {
		c.withRows++
	}
	if len(ours.Warnings) > 0 {
		c.warned++
	}
	if ours.Code != 0 {
		c.failed++
	}
}

// forEachQuery calls f for each query number selected by the flags, several at a time.
func forEachQuery(t *testing.T, f func(n int) error) {
	var g errgroup.Group
	g.SetLimit(8)
	first, end := 0, cmp.Or(*queryCount, size(600, 5000))
	if *onlyQuery >= 0 {
		first, end = *onlyQuery, *onlyQuery+1
	}
	for n := first; n < end; n++ {
		g.Go(func() error {
			if err := f(n); err != nil {
				return fmt.Errorf("%s;\n%w\n%s", generate(*querySeed, n).text, err, replayLine(t, n))
			}
			return nil
		})
	}
	require.NoError(t, g.Wait())
}

func TestGeneratedQueriesAnswerAsWithoutPushdown(t *testing.T) {
	addrs := startPair(t)
	database := createTables(t, addrs[ourSide], addrs[referenceSide])
	dbs := pair[*sql.DB]{open(t, addrs[ourSide], database), open(t, addrs[referenceSide], database)}
	c := &tally{steps: map[string]int{}}
	forEachQuery(t, func(n int) error { return c.compare(t, dbs, n) })
	t.Logf("%d queries, %d differences; %d with rows, %d with warnings, %d with errors. "+
		"The stores ran more than a scan for %d%%: %v",
		c.ran, c.different, c.withRows, c.warned, c.failed, 100*c.pushed/c.ran, c.steps)

	// Given enough queries, most must return rows and be pushed down, or the test proves little.
	// All six kinds of executor in pushedStep must appear.
	if c.ran >= 500 {
		assert.Greater(t, c.withRows, c.ran/2, "queries with rows")
		assert.Greater(t, c.pushed, c.ran/2, "queries that were pushed down")
		assert.Len(t, c.steps, 6, "kinds of executor")
	}
}

// In a sum over many rows, the warning for one value masks an incorrect warning for another, so
// this test sums each value of each column separately.
func TestSumOfOneValueAnswersAsWithoutPushdown(t *testing.T) {
	var conns pair[*sql.Conn]
	for side, addr := range startPair(t) {
		conns[side] = connect(t, open(t, addr, "test"))
	}
	q := query{settings: "SET sql_mode = ''", text: "SELECT /*+ AGG_TO_COP() */ SUM(v), AVG(v) FROM summed"}
	for _, c := range columns {
		if c.name == "vec" || c.name == "st" {
			continue // a vector is not a number, and TiDB doesn't push down a SET
		}
		executeOnEach(t, conns[:], q.settings, "DROP TABLE IF EXISTS summed", "CREATE TABLE summed (v "+c.sqlType+")")
		plan, err := rowsOf(t.Context(), conns[ourSide], "EXPLAIN "+q.text)
		require.NoError(t, err)
		isPushed := slices.ContainsFunc(plan, pushedStep.MatchString)
		assert.True(t, isPushed, "the stores must compute the sum of %s, but the plan is %q", c.sqlType, plan)

		for _, value := range c.values {
			executeOnEach(t, conns[:], "DELETE FROM summed", "INSERT INTO summed VALUES ("+value+")")
			var answers pair[answer]
			onBoth(t, func(side int) (err error) {
				answers[side], err = q.run(t.Context(), conns[side])
				return err
			})
			assert.Empty(t, differences(answers), "the sum of %s as %s", value, c.sqlType)
		}
	}
	executeOnEach(t, conns[:], "DROP TABLE summed")
}

// accessPath extracts the access method, table and index from an EXPLAIN line. In this example it
// captures IndexRangeScan and the fourth column:
//
//	"└─IndexRangeScan_5" "10.00" "cop[tikv]" "table:t, index:x0(i32, money)" ...
var accessPath = regexp.MustCompile(`^"[^"]*?(\w+(?:Scan|Get))_\d+[^"]*" "[^"]*" "[^"]*" "([^"]*)"`)

// accessPaths returns how a query reads its tables, or the planner's error.
func (q query) accessPaths(ctx context.Context, db *sql.DB) (paths []string, _ error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := conn.ExecContext(ctx, q.settings); err != nil {
		return nil, err
	}
	plan, err := ask(ctx, conn, "EXPLAIN "+q.text)
	if plan.Code != 0 {
		return []string{fmt.Sprint("error ", plan.Code)}, nil
	}
	for _, line := range plan.Rows {
		if m := accessPath.FindStringSubmatch(line); m != nil {
			paths = append(paths, m[1]+" "+m[2])
		}
	}
	slices.Sort(paths)
	return paths, err
}

// oneInThousand returns one thousandth of queries, rounded up.
func oneInThousand(queries int) int { return (queries + 999) / 1000 }

// TiDB plans each query with and without our blacklist. The same server produces both plans, so
// they use the same statistics. A condition that stays in TiDB changes the cost estimates and may
// decide a close choice, so one query in a thousand may get different access paths. If comparisons
// were blacklisted, more than one query in a hundred would lose its index merge.
func TestBlacklistHardlyChangesAccessPaths(t *testing.T) {
	addr, _, given := strings.Cut(*runningPair, ",")
	if !given {
		addr = shared(t).servers[0]
	}
	database := createTables(t, addr)
	db := open(t, addr, database)
	defer loadBlacklist(t, db)

	var without sync.Map // access paths without the blacklist, by query number
	clearBlacklist(t, db)
	forEachQuery(t, func(n int) error {
		paths, err := generate(*querySeed, n).accessPaths(t.Context(), db)
		without.Store(n, paths)
		return err
	})

	loadBlacklist(t, db)
	var ran, changed, ranges, merges atomic.Int64
	forEachQuery(t, func(n int) error {
		q := generate(*querySeed, n)
		got, err := q.accessPaths(t.Context(), db)
		want, _ := without.Load(n)
		if !assert.ObjectsAreEqual(want, got) {
			changed.Add(1)
			t.Logf("%s;\n%s;\nwithout the blacklist: %q\nwith it: %q\n%s",
				q.settings, q.text, want, got, replayLine(t, n))
			assert.NotRegexp(t, `^\[error`, got, "query %d has no plan with the blacklist", n)
		}
		ran.Add(1)
		if text := strings.Join(got, " "); strings.Contains(text, "Range") {
			ranges.Add(1)
			// x0 and x2 are the indexes that begin with i32 and vc: see generator.eitherIndex.
			if strings.Contains(text, "index:x0") && strings.Contains(text, "index:x2") {
				merges.Add(1)
			}
		}
		return err
	})
	t.Logf("%d queries; %d read ranges, and %d of those merge two indexes", ran.Load(), ranges.Load(), merges.Load())
	assert.LessOrEqual(t, int(changed.Load()), oneInThousand(int(ran.Load())), "queries with other access paths")
	if ran.Load() >= 500 {
		assert.Greater(t, merges.Load(), ran.Load()/100, "queries that merge indexes")
	}
}

// The tables are small enough that ANALYZE sees every row, so our stores and unistore must produce
// the same statistics with both tidb_analyze_version 1 and 2.
func TestAnalyzeCountsAsOnUnistore(t *testing.T) {
	var answers pair[[]string]
	for side, addr := range startPair(t) {
		conn := connect(t, open(t, addr, "test"))
		primaryKeys := []string{"id", "id, n"}
		for _, key := range primaryKeys[:size(1, 2)] {
			execute(t, conn, "DROP TABLE IF EXISTS analyzed",
				"CREATE TABLE analyzed (id INT, n INT, d DECIMAL(5,1), s VARBINARY(9), PRIMARY KEY ("+key+
					") CLUSTERED, KEY (s(2), d))",
				"INSERT INTO analyzed VALUES (1, 7, 0.5, 'abc'), (2, 7, NULL, 'abd'), (3, 8, 0.5, 'x'), (4, "+
					"9, NULL, 'x'), (5, 9, 2, NULL)")
			awaitEmptyStatistics(t, conn, "analyzed")
			for i, options := range []string{"", " ALL COLUMNS"} {
				version := i + 1
				execute(t, conn, "DELETE FROM mysql.analyze_jobs",
					fmt.Sprint("SET tidb_analyze_version = ", version), "ANALYZE TABLE analyzed"+options)
				// Take the row count from the jobs, because at some unpredictable point TiDB adds
				// the inserted rows to the count in stats_meta a second time.
				assert.Equal(t, "5", queryOne[string](t, conn,
					`SELECT GROUP_CONCAT(DISTINCT processed_rows)
					FROM mysql.analyze_jobs WHERE table_name = 'analyzed'`),
					"the rows that version %d has counted with the key (%s), on side %d", version, key, side)
				rows, err := rowsOf(t.Context(), conn,
					`SELECT stats_ver, is_index, hist_id, distinct_count, null_count
					FROM mysql.stats_histograms JOIN information_schema.tables ON tidb_table_id = table_id
					WHERE table_schema = 'test' AND table_name = 'analyzed' ORDER BY 2, 3`)
				require.NoError(t, err)
				require.GreaterOrEqual(t, len(rows), 5, "a row for each column and index")
				answers[side] = append(answers[side], rows...)
			}
		}
	}
	assert.Equal(t, answers[referenceSide], answers[ourSide])
}
