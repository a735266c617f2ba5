// The sessions shown in the guide, typed at the "make sql" prompt.

package tidb

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// consoleBlock captures the contents of a Markdown code block tagged "console".
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	// promptText matches "mysql> ", or a numbered prompt such as "mysql 2> ".
	promptText = regexp.MustCompile(`(?m)^mysql( \d)?> `)
	// continuation matches the start of a continuation line in a long statement.
	continuation = regexp.MustCompile(`\n    -> `)
)

// followPage types whatever follows "mysql> " in the console blocks of a guide page and compares
// the output with the page. In the page's output, "..." matches any text. A query with the comment
// "-- wait" is repeated until its output matches.
func followPage(t *testing.T, c *cluster, page string) {
	text, err := os.ReadFile(filepath.Join(root, "doc", "applications", page))
	require.NoError(t, err)
	defer c.enter(t, `\session 1`) // the page may switch to another session
	typed := 0
	for _, block := range consoleBlock.FindAllStringSubmatch(string(text), -1) {
		session := continuation.ReplaceAllString(block[1], " ")
		for _, step := range promptText.Split(session, -1)[1:] {
			input, shown, _ := strings.Cut(step, "\n")
			pattern := strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`, ".*")
			want := regexp.MustCompile("(?s)^" + pattern + "$")
			got := c.enter(t, input)
			if strings.Contains(input, "-- wait") {
				start := time.Now()
				for !want.MatchString(got) && time.Since(start) < waitTimeout/5 {
					time.Sleep(100 * time.Millisecond)
					got = c.enter(t, input)
				}
				// TiDB reports a new schema state just before it finishes loading it, so pause
				// before the next statement, as a person would.
				time.Sleep(2 * time.Second)
			}
			require.True(t, want.MatchString(got), "%s: %s\nthe page shows:\n%sthe prompt shows:\n%s",
				page, input, shown, got)
			typed++
		}
	}
	assert.NotZero(t, typed)
}

func TestGuideRunsSQL(t *testing.T) { followPage(t, shared(t), "sql.md") }

// The prompt prints up to ten of a statement's warnings. It must not send any query of its own that
// would change the result of a later SHOW WARNINGS or ROW_COUNT().
func TestPromptShowsWarningsAndOtherwiseAsksNothing(t *testing.T) {
	c := shared(t)
	c.enter(t, "CREATE TABLE warned (n TINYINT);")
	defer c.enter(t, "DROP TABLE warned;")
	assert.Contains(t, c.enter(t, "SELECT 1 / 0;"), "1 row\nWarning 1365: Division by 0\n")
	assert.Equal(t, 1, strings.Count(c.enter(t, "SHOW WARNINGS;"), "Division by 0"))
	// Each of the 300 rows raises a warning, because the value 300 doesn't fit in a TINYINT.
	many := c.enter(t, "INSERT IGNORE INTO warned VALUES (300)"+strings.Repeat(", (300)", 299)+";")
	assert.Regexp(t, `^OK, 300 rows\n(Warning 1264: .*\n){10}and 290 more`, many)
	assert.Contains(t, c.enter(t, "DELETE FROM warned; SELECT ROW_COUNT();"), "| 300 ")
}

func TestGuideChangesASchemaOnline(t *testing.T) { followPage(t, shared(t), "schema-changes.md") }
