// Commands that control store processes, with fake processes.

package shell

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/virtualtime"
)

// fakeProcesses fakes three stores and records their commands.
type fakeProcesses struct {
	commands []string
	cut      map[uint64]bool
	failed   error // the result of each recorded command
}

func (n *fakeProcesses) record(what string, store uint64) error {
	n.commands = append(n.commands, fmt.Sprint(what, " ", store))
	return n.failed
}

func (n *fakeProcesses) AddStore(context.Context) (uint64, error) {
	return 4, n.record("add", 4)
}
func (n *fakeProcesses) Stores() []uint64          { return []uint64{1, 2, 3} }
func (n *fakeProcesses) Kill(store uint64) error   { return n.record("kill", store) }
func (n *fakeProcesses) Pause(store uint64) error  { return n.record("pause", store) }
func (n *fakeProcesses) Resume(store uint64) error { return n.record("resume", store) }
func (n *fakeProcesses) Restart(_ context.Context, store uint64) error {
	return n.record("restart", store)
}
func (n *fakeProcesses) TransferLeader(_ context.Context, store uint64) error {
	return n.record("lead", store)
}
func (n *fakeProcesses) Cut(_ context.Context, store uint64) error {
	n.cut[store] = true
	return n.record("cut", store)
}
func (n *fakeProcesses) Heal(_ context.Context, store uint64) (err error) {
	return n.record("heal", store)
}

// List shows region 4 after a leader change: store 1 still claims to be leader in term 6, store 2
// is the leader in term 7, and store 3 is dead.
func (n *fakeProcesses) List(context.Context) []Process {
	return []Process{
		{
			Store:   1,
			Address: "a:1",
			PID:     11,
			State:   "alive",
			Cut:     n.cut[1],
			Regions: []ProcessRegion{{ID: 4, Leader: 1, Term: 6, Applied: 20, LogEntries: 12}},
		},
		{
			Store:   2,
			Address: "a:2",
			PID:     12,
			State:   "alive",
			Cut:     n.cut[2],
			Regions: []ProcessRegion{{ID: 4, Leader: 2, Term: 7, Applied: 30}},
		},
		{Store: 3, Address: "a:3", State: "killed"},
	}
}

// runProcessCommands runs lines in a shell with processes and returns the output.
func runProcessCommands(t *testing.T, n *fakeProcesses, lines ...string) string {
	t.Helper()
	var out bytes.Buffer
	s := New(Options{Out: &out, Processes: n, Regions: newMemoryCluster()})
	for _, line := range lines {
		if err := s.RunLine(t.Context(), line); err != nil {
			fmt.Fprintln(&out, "error:", err)
		}
	}
	return out.String()
}

func TestProcessCommandsReachTheirStore(t *testing.T) {
	n := &fakeProcesses{cut: map[uint64]bool{}}
	said := runProcessCommands(t, n, "kill 1", "restart 1", "pause 2", "resume 2", "partition 3",
		"partition 2", "heal 3", "leader 2")
	want := []string{"kill 1", "restart 1", "pause 2", "resume 2", "cut 3", "cut 2", "heal 3", "lead 2"}
	assert.Equal(t, want, n.commands)
	assert.Equal(t, strings.Repeat("OK\n", 8), said)
}

func TestAddedStoreIsNamed(t *testing.T) {
	assert.Equal(t, "store 4\n", runProcessCommands(t, &fakeProcesses{}, "add-store"))
}

func TestHealWithoutStoreHealsEveryCutStore(t *testing.T) {
	n := &fakeProcesses{cut: map[uint64]bool{1: true, 2: true}}
	assert.Equal(t, "OK\n", runProcessCommands(t, n, "heal"))
	assert.Equal(t, []string{"heal 1", "heal 2"}, n.commands)
}

func TestProcessCommandErrorsAreOneLine(t *testing.T) {
	n := &fakeProcesses{cut: map[uint64]bool{}}
	for _, line := range []string{"kill 9", "kill x", "heal 0", `kill ""`} {
		assert.Contains(t, runProcessCommands(t, n, line), "the stores are 1 2 3", line)
		assert.Empty(t, n.commands, line)
	}
	n.failed = errors.New("store 1 is not running")
	assert.Equal(t, "error: store 1 is not running\n", runProcessCommands(t, n, "kill 1"))
}

func TestStatusShowsTheLeaderOfTheHighestTerm(t *testing.T) {
	said := runProcessCommands(t, &fakeProcesses{cut: map[uint64]bool{1: true}}, "status")
	for _, want := range []string{"alive, cut off", "killed", "(region 4: leader is store 2 in term 7)"} {
		assert.Contains(t, said, want)
	}
}

func TestStatusShowsTheLengthOfTheLog(t *testing.T) {
	said := runProcessCommands(t, &fakeProcesses{}, "status")
	assert.Regexp(t, `TERM +APPLIED +LOG`, said)
	assert.Regexp(t, `6 +20 +12`, said) // store 1 in fakeProcesses.List
}

func TestFillWritesOneKeyManyTimes(t *testing.T) {
	m := newMemoryCluster()
	var out bytes.Buffer
	s := New(Options{KV: func(string) KV { return m }, Out: &out, Processes: &fakeProcesses{}})
	assert.NoError(t, s.RunLine(t.Context(), "fill 20"))
	assert.Equal(t, map[string]string{"fill": "20"}, m.pairs)
	assert.ErrorContains(t, s.RunLine(t.Context(), "fill up"), "use a number")
	m.failed = errors.New("no leader")
	assert.ErrorContains(t, s.RunLine(t.Context(), "fill 20"), "after 0 writes: no leader")
}

func TestProcessCommandsNeedProcesses(t *testing.T) {
	_, err := newTable(nil).find("kill")
	assert.Error(t, err, "a shell without processes must not have kill")
	withProcesses := newTable(&fakeProcesses{})
	for _, c := range withProcesses {
		got := runProcessCommands(t, &fakeProcesses{}, "help "+c.name)
		assert.True(t, strings.HasPrefix(got, c.usage()+"\n"), "help %s", c.name)
	}
	candidates, _ := withProcesses.complete("pause ")
	assert.Equal(t, []string{"1", "2", "3"}, candidates)
}

func TestSleepWaits(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		assert.Contains(t, runProcessCommands(t, &fakeProcesses{}, "sleep 3s", "sleep long"), "use a duration")
		assert.Equal(t, 3*time.Second, time.Since(began))
	})
}
