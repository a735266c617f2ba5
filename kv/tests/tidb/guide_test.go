// The sessions that the guide shows, typed at the prompt of "make sql".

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
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	promptText   = regexp.MustCompile(`(?m)^mysql( \d)?> `)
	continuation = regexp.MustCompile(`\n    -> `)
)

// followPage types what the console blocks of a page show after "mysql> ", and compares the output.
// There, "..." stands for any text. A query with the comment "-- wait" is repeated until it shows
// that output.
func followPage(t *testing.T, c *cluster, page string) {
	text, err := os.ReadFile(filepath.Join(root, "doc", page))
	require.NoError(t, err)
	defer c.enter(t, `\session 1`)
	typed := 0
	for _, block := range consoleBlock.FindAllStringSubmatch(string(text), -1) {
		session := continuation.ReplaceAllString(block[1], " ")
		for _, step := range promptText.Split(session, -1)[1:] {
			input, shown, _ := strings.Cut(step, "\n")
			want := regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`, ".*") + "$")
			got := c.enter(t, input)
			if strings.Contains(input, "-- wait") {
				start := time.Now()
				for !want.MatchString(got) && time.Since(start) < waitLimit/5 {
					time.Sleep(100 * time.Millisecond)
					got = c.enter(t, input)
				}
				// As a person would: TiDB shows a new state of the schema just before it has loaded
				// it.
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

func TestPromptShowsWarningsAndOtherwiseAsksNothing(t *testing.T) {
	c := shared(t)
	c.enter(t, "CREATE TABLE warned (n TINYINT);")
	defer c.enter(t, "DROP TABLE warned;")
	assert.Contains(t, c.enter(t, "SELECT 1 / 0;"), "1 row\nWarning 1365: Division by 0\n")
	assert.Equal(t, 1, strings.Count(c.enter(t, "SHOW WARNINGS;"), "Division by 0"))
	many := c.enter(t, "INSERT IGNORE INTO warned VALUES (300)"+strings.Repeat(", (300)", 299)+";")
	assert.Regexp(t, `^OK, 300 rows\n(Warning 1264: .*\n){10}and 290 more`, many)
	assert.Contains(t, c.enter(t, "DELETE FROM warned; SELECT ROW_COUNT();"), "| 300 ")
}

func TestGuideChangesASchemaOnline(t *testing.T) { followPage(t, shared(t), "schema-changes.md") }
