// Tests of the SQL prompt on a pipe, with a database that only records statements. The tests that
// use TiDB are in kv/tests/tidb.

package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
)

// failingScripts each contain a transaction in which a statement fails.
var failingScripts = []string{
	"BEGIN;\nWRONG;\nCOMMIT;\n",
	"BEGIN; WRONG; COMMIT;\n",
	"BEGIN; WRONG; COMMIT",
	"BEGIN;\n\\start WRONG\nCOMMIT;\n",
	"BEGIN;\n\\start WRONG\nCOMMIT",
}

func TestPipedSQLStopsAtAFailedStatement(t *testing.T) {
	for _, script := range failingScripts {
		executed, err := pipeSQL(t, terminal{stopAtError: true}, script)
		assert.ErrorIs(t, err, errWrongSQL, script)
		assert.Equal(t, []string{"BEGIN", "WRONG"}, executed, script)
	}
}

func TestForcedSQLContinuesAfterAFailedStatement(t *testing.T) {
	for _, script := range failingScripts {
		executed, err := pipeSQL(t, terminal{}, script)
		assert.Error(t, err, script)
		assert.Equal(t, []string{"BEGIN", "WRONG", "COMMIT"}, executed, script)
	}
}

// pipeSQL feeds a script to the prompt and returns the statements that reached the database.
func pipeSQL(t *testing.T, term terminal, script string) (executed []string, err error) {
	file := filepath.Join(t.TempDir(), "script.sql")
	require.NoError(t, os.WriteFile(file, []byte(script), 0o644))
	term.in, err = os.Open(file)
	require.NoError(t, err)
	defer term.in.Close()
	term.out, term.err = io.Discard, io.Discard

	kv, err := client.New(client.Options{Scheduler: []string{"127.0.0.1:1"}}) // no script uses it
	require.NoError(t, err)
	defer kv.Close()
	recorder := &sqlRecorder{}
	db := sql.OpenDB(recorder)
	defer db.Close()
	err = runPrompt(t.Context(), kv, nil /* no processes */, term, []*sql.DB{db})
	return recorder.executed, err
}

var errWrongSQL = errors.New("wrong statement")

// sqlRecorder is both a database and its only connection. The statement WRONG fails.
type sqlRecorder struct {
	driver.Connector
	driver.Conn
	executed []string
}

func (r *sqlRecorder) Connect(context.Context) (driver.Conn, error) { return r, nil }
func (r *sqlRecorder) Close() error                                 { return nil }

func (r *sqlRecorder) QueryContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	text = strings.TrimSpace(text)
	if text != "SELECT CONNECTION_ID()" {
		r.executed = append(r.executed, text)
	}
	if text == "WRONG" {
		return nil, errWrongSQL
	}
	return &oneRow{}, nil
}

// oneRow is a result containing only the number 1.
type oneRow struct{ read bool }

func (*oneRow) Columns() []string { return []string{"n"} }
func (*oneRow) Close() error      { return nil }

func (r *oneRow) Next(row []driver.Value) error {
	if r.read {
		return io.EOF
	}
	r.read = true
	row[0] = int64(1)
	return nil
}
