// TiDB's own SQL tests, taken from its Go module, run on our stores and on the reference: a TiDB
// that pushes nothing down (see differential_test.go). We compare the two servers with each other.
// We can't use TiDB's recorded results, because they show plans made without our blacklist.

package tidb

import (
	"database/sql"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var sqlFiles = flag.String("sql-files", "",
	"TiDB's test files to run, such as 'select executor/*'; by default those about queries")

const (
	shortSQLFiles = "select collation_agg_func globalindex/aggregate"
	fullSQLFiles  = shortSQLFiles +
		" clustered_index collation_check_use_collation common_collation expression/enum_set " +
		"globalindex/mem_index_reader " +
		"executor/aggregate executor/distsql executor/rowid executor/window session/clustered_index " +
		"types/time util/ranger"
)

// incomparable matches statements whose rows depend on the plan, the server or the time, such as
// "EXPLAIN ...", "SELECT * FROM mysql.user" or "SELECT NOW()". Only their errors are compared.
var incomparable = regexp.MustCompile(
	`(?is)^(explain|desc|show|trace|admin (show|checksum)|split|plan replayer)\b|\b(information_schema|mysql)\.|` +
		`\b(now|rand|uuid|sysdate|curtime|unix_timestamp|utc_time(stamp)?|connection_id|tidb_\w+)\s*\(|` +
		`current_time|tablesample|@@(last_|tidb_(last|current))`)

func TestTiDBsOwnSQLTestsAnswerAsWithoutPushdown(t *testing.T) {
	module, err := exec.Command("go", "list", "-f", "{{.Module.Dir}}",
		"github.com/pingcap/tidb/cmd/tidb-server").Output()
	require.NoError(t, err, "TiDB's module can't be downloaded")
	dir := filepath.Join(strings.TrimSpace(string(module)), "tests", "integrationtest", "t")
	patterns := *sqlFiles
	if patterns == "" {
		patterns = fullSQLFiles
		if testing.Short() {
			patterns = shortSQLFiles
		}
	}
	addrs := startPair(t)
	for _, pattern := range strings.Fields(patterns) {
		files, _ := filepath.Glob(filepath.Join(dir, pattern+".test"))
		require.NotEmpty(t, files, "no file %s.test in %s", pattern, dir)
		for _, file := range files {
			name := strings.TrimSuffix(file[len(dir)+1:], ".test") // such as "executor/window"
			t.Run(name, func(t *testing.T) { runSQLFile(t, addrs, name, file) })
		}
	}
}

// sessionCommand matches a mysqltest line that opens, selects or closes a connection. It captures
// the command and its arguments:
//
//	connect (NAME, HOST, USER, PASSWORD, DATABASE);
//	connection NAME;
//	disconnect NAME;
var sessionCommand = regexp.MustCompile(`^(?:--\s*)?(connect|connection|disconnect)[ (]+([^;)]*)`)

// runSQLFile runs a file in mysqltest format, using the database name that the file expects.
func runSQLFile(t *testing.T, addrs pair[string], name, file string) {
	script, err := os.ReadFile(file)
	require.NoError(t, err)
	database := strings.ReplaceAll(name, "/", "__")
	sessions := map[string]pair[*sql.Conn]{}
	// login opens a session with the given name on both servers.
	login := func(session, user, password, database string) (conns pair[*sql.Conn]) {
		for side, addr := range addrs {
			db, err := sql.Open("mysql", fmt.Sprintf(
				"%s:%s@tcp(%s)/%s?multiStatements=true&tidb_multi_statement_mode=1", user, password, addr, database))
			require.NoError(t, err)
			t.Cleanup(func() { db.Close() })
			db.SetMaxIdleConns(0) // so that closing a connection ends its session
			conns[side] = connect(t, db)
		}
		sessions[session] = conns
		return conns
	}
	// runSessionCommand runs a command captured by sessionCommand. It returns the connections to
	// use for subsequent statements.
	runSessionCommand := func(command, arguments string) pair[*sql.Conn] {
		args := strings.Split(strings.ReplaceAll(arguments, " ", ""), ",")
		args = append(args, "", "", "", "") // a missing argument is empty
		session := args[0]
		switch command {
		case "connect":
			user, password := args[2], args[3]
			sessionDatabase := args[4]
			return login(session, user, password, sessionDatabase)
		case "connection":
			return sessions[session]
		default: // disconnect
			sessions[session][ourSide].Close()
			sessions[session][referenceSide].Close()
			return sessions["default"]
		}
	}

	for _, addr := range addrs {
		execute(t, open(t, addr, ""), "DROP DATABASE IF EXISTS `"+database+"`", "CREATE DATABASE `"+database+"`")
	}
	conns := login("default", "root", "", database)

	var statement string // the statement read so far; ";" terminates it
	var ran, compared, failed int
	for i, line := range strings.Split(string(script), "\n") {
		line = strings.TrimSpace(line)
		if m := sessionCommand.FindStringSubmatch(line); m != nil && statement == "" {
			conns = runSessionCommand(m[1], m[2])
			continue
		}
		isNotSQL := strings.HasPrefix(line, "--") || strings.HasPrefix(line, "#")
		if line == "" || isNotSQL {
			continue
		}
		statement += line + "\n"
		if !strings.HasSuffix(line, ";") {
			continue
		}
		if strings.HasPrefix(strings.ToLower(statement), "load stats") { // it reads a file that only affects plans
			statement = ""
			continue
		}

		// The statement is complete. Run it on both servers and compare the answers.
		answers := askForComparison(t, conns, statement)
		if d := differences(answers); d != "" {
			t.Errorf("line %d: %.500s%s\nreplay: go test -C kv/tests/tidb -run OwnSQLTests -sql-files %s",
				i+1, statement, d, name)
		}
		ran++
		if len(answers[ourSide].Rows) > 0 {
			compared++
		}
		if answers[ourSide].Code != 0 {
			failed++
		}
		statement = ""
	}
	t.Logf("%d statements; %d with rows to compare, %d with errors", ran, compared, failed)
}

// askForComparison runs a statement on both servers. It sorts the rows in each answer and drops
// them if they can't be compared.
func askForComparison(t *testing.T, conns pair[*sql.Conn], statement string) pair[answer] {
	var answers pair[answer]
	comparable := !incomparable.MatchString(statement)
	onBoth(t, func(side int) (err error) {
		answers[side], err = ask(t.Context(), conns[side], statement)
		slices.Sort(answers[side].Rows) // few of these queries fully define the row order
		if !comparable {
			answers[side].Rows = nil
		}
		return err
	})
	return answers
}
