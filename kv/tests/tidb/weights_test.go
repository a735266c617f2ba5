// A collation orders text by the weights of its characters. The stores read these weights from the
// files in kv/coprocessor/table/weights. This test asks TiDB for the weight of every character and
// compares the results with the files. With -update, it rewrites the files.

package tidb

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var updateWeights = flag.Bool("update", false, "write the files of weights instead of checking them")

// unweighable is the first character past the end of TiDB's Unicode 9.0 table. TiDB fails on it.
const unweighable = 0x2cea1

// weigh returns a collation's weights, indexed by code point. The weight is nil for a code point
// that is not a character. db must have a "numbers" table with rows 0 to 1023.
func weigh(t *testing.T, db *sql.DB, collation string) [][]byte {
	charset, _, _ := strings.Cut(collation, "_")
	weightOf := func(text string) string {
		return fmt.Sprintf("WEIGHT_STRING(CONVERT(%s USING %s) COLLATE %s)", text, charset, collation)
	}
	// A trailing space would be trimmed and have no weight, so we append an "a" to each character
	// and then strip the weight of the "a".
	end := queryOne[[]byte](t, db, "SELECT "+weightOf("'a'"))
	weights := make([][]byte, unicode.MaxRune+1)
	const batch = 1 << 10
	for first := rune(0); first <= unicode.MaxRune; first += batch {
		var text []rune
		for r := first; r < first+batch; r++ {
			if utf8.ValidRune(r) && r != unweighable {
				text = append(text, r)
			}
		}
		// One query weighs the whole batch: row n of the "numbers" table picks the n-th character.
		// Slicing by byte is faster than slicing by character, so each character is padded with "a"
		// to 5 bytes: 4 for the longest character, plus at least one "a".
		var padded []byte
		for _, r := range text {
			padded = append(padded, (string(r) + "aaaa")[:5]...)
		}
		character := weightOf(fmt.Sprintf("LEFT(CONVERT(SUBSTR(x'%x', 5 * n + 1, 5) USING utf8mb4), 2)", padded))
		rows, err := db.Query(fmt.Sprintf("SELECT n, %s AS weight FROM numbers WHERE n < %d", character, len(text)))
		require.NoError(t, err)
		for rows.Next() {
			var n int
			var weight []byte
			require.NoError(t, rows.Scan(&n, &weight))
			require.True(t, bytes.HasSuffix(weight, end), "%U has the weight %x", text[n], weight)
			weights[text[n]] = weight[:len(weight)-len(end)]
		}
		require.NoError(t, rows.Err())
	}
	return weights
}

// runsOf returns weights in the format used by kv/coprocessor/table/collation.go. Each line is a
// run of consecutive characters: the first code point, a step, and the first character's weight.
// With step 0, every character in the run has that weight. With step 1, each subsequent character
// adds 1 to the weight's last byte.
func runsOf(weights [][]byte) []byte {
	var text []byte
	for first := 0; first < len(weights); {
		weight := weights[first]
		if weight == nil {
			first++
			continue
		}
		rest := weights[first:]
		step := 0
		if runLength(rest, 1) > runLength(rest, 0) {
			step = 1
		}
		text = fmt.Appendf(text, "%x %d %x\n", first, step, weight)
		first += runLength(rest, step)
	}
	return text
}

// runLength returns the length of the run that starts at weights[0] and has the given step.
func runLength(weights [][]byte, step int) int {
	want := bytes.Clone(weights[0])
	for n := 1; n < len(weights); n++ {
		if step > 0 {
			if len(want) == 0 || want[len(want)-1] == 0xff { // the last byte can't be incremented
				return n
			}
			want[len(want)-1]++
		}
		if weights[n] == nil || !bytes.Equal(weights[n], want) {
			return n
		}
	}
	return len(weights)
}

func TestWeightsOfCollationsAreTiDBs(t *testing.T) {
	if testing.Short() {
		t.Skip("it asks for five million weights")
	}
	db := open(t, startUnistore(t), "test")
	execute(t, db, "CREATE TABLE numbers (n INT PRIMARY KEY)", "INSERT INTO numbers VALUES (0)")
	// Double the table ten times to get the numbers 0 to 1023.
	for bit := range 10 {
		execute(t, db, fmt.Sprintf("INSERT INTO numbers SELECT n + %d FROM numbers", 1<<bit))
	}
	collations, err := rowsOf(t.Context(), connect(t, db), `SELECT collation_name FROM information_schema.collations
		WHERE character_set_name = 'gbk' OR collation_name LIKE '%\_ci' AND character_set_name <> 'utf8'`)
	require.NoError(t, err)
	require.NotEmpty(t, collations)
	for _, quoted := range collations {
		collation := strings.Trim(quoted, `"`)
		path := filepath.Join(root, "kv", "coprocessor", "table", "weights", collation+".txt.gz")
		want := runsOf(weigh(t, db, collation))
		if *updateWeights {
			var file bytes.Buffer
			w, _ := gzip.NewWriterLevel(&file, gzip.BestCompression)
			_, _ = w.Write(want) // writing to a buffer can't fail
			require.NoError(t, w.Close())
			require.NoError(t, os.WriteFile(path, file.Bytes(), 0o644))
		}
		file, err := os.ReadFile(path)
		require.NoError(t, err)
		r, err := gzip.NewReader(bytes.NewReader(file))
		require.NoError(t, err)
		got, err := io.ReadAll(r)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(want, got), "%s differs: go test -C kv/tests/tidb -run Weights -update", path)
	}
}
