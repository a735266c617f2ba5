// The tests in this package are scripts. See package scripttest.

package txn_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn/scripttest"
)

// run runs each script on an empty store. Each line of a script has the form "command -> expected
// result".
func run(t *testing.T, scripts map[string]string) {
	for name, text := range scripts {
		t.Run(name, func(t *testing.T) {
			s := scripttest.New(t)
			for _, line := range strings.Split(text, "\n") {
				line = strings.TrimSpace(line)
				if line == "" || strings.HasPrefix(line, "#") {
					continue
				}
				command, want, found := strings.Cut(line, "->")
				require.True(t, found, "no result in %q", line)
				assert.Equal(t, strings.TrimSpace(want), s.Do(command), "%s", line)
			}
		})
	}
}
