package grade

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The lines follow the format in the macOS manual.
func TestPSOfMacOSIsRead(t *testing.T) {
	const table = `    1  13184  12:31.07 Ss
  471   2048   0:00.25 S
  471   1024   1:02.50 R+
 4711    512   0:03.00 S+
   88      0   0:00.00 U
`
	for group, want := range map[int]groupState{
		471:  {memory: 3 << 20, processes: 2, used: 62750 * time.Millisecond},
		4711: {memory: 512 << 10, processes: 1, used: 3 * time.Second, waits: true},
		88:   {processes: 1},
		47:   {waits: true},
	} {
		got, err := parsePS(table, group)
		require.NoError(t, err)
		assert.Equal(t, want, got, "group %d", group)
	}
}

func TestUnknownFormOfPSIsAnError(t *testing.T) {
	for _, line := range []string{"7 1024", "7 1M 0:00.00 R", "7 1024 0:00,25 R"} {
		_, err := parsePS(line, 7)
		assert.ErrorContains(t, err, line)
	}
}
