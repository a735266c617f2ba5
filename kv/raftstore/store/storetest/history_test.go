// Tests of how steps are selected for a failed test's history.

package storetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The check is about region 2 on store 2. The history must show the first two steps (a cause and a
// change to that region), even though 300 irrelevant steps follow them.
func TestHistoryShowsWhatChangedTheCheckedStore(t *testing.T) {
	steps := []string{"store 1 receives a split", "store 2 writes its log, synced: region 2: empty"}
	for i := range 100 {
		steps = append(steps, "store 1 -> 2: Heartbeat t6", fmt.Sprint("store 3 publishes region 2: term ", i),
			fmt.Sprint("store 2 publishes region 1: term ", i))
	}
	got := history(steps, "store 2 still has the log of region 2")
	assert.Contains(t, got, steps[0]+"\n"+steps[1]+"\n… ")
	assert.NotContains(t, got, "Heartbeat")
	assert.Len(t, strings.Split(got, "\n"), historySteps)
}

func TestHistoryShowsHeartbeatsToACheckAboutThem(t *testing.T) {
	steps := []string{"1 tick", "store 1 -> 2: Heartbeat t6", "1 tick"}
	assert.Equal(t, "1 tick  (2 times)", history(steps, "a leader"))
	assert.Equal(t, strings.Join(steps, "\n"), history(steps, "no heartbeats"))
}
