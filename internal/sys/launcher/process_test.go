// The server is this test binary. An environment variable controls its behaviour.

//go:build unix

package launcher

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// behaviour is the environment variable that turns this test binary into a server. If it is
// "panic", the server panics. If it is a number, the server runs until SIGTERM and then exits with
// that status. If it is "flood", the server prints a lot and panics when its input is closed.
const behaviour = "LAUNCHER_TEST_BEHAVIOUR"

func TestMain(m *testing.M) {
	switch what := os.Getenv(behaviour); what {
	case "":
		os.Exit(m.Run())
	case "flood":
		fmt.Fprint(os.Stderr, "first", strings.Repeat(".", 1<<20))
		_, _ = io.Copy(io.Discard, os.Stdin)
		openDisk()
	case "panic":
		defer func() { panic(recover()) }() // as the gRPC server does
		openDisk()
	default: // serve until SIGTERM, then exit with this status
		ExitWithParent()
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM)
		fmt.Println("ready 7 has entries\nready addr=here id=7")
		<-stop
		fmt.Fprintln(os.Stderr, "stopping")
		status, _ := strconv.Atoi(what)
		os.Exit(status)
	}
}

func openDisk() { panic("no disk") }

// start starts a server with the behaviour variable set to what.
func start(t *testing.T, what string) *Process {
	t.Helper()
	p, err := Start(Program{Env: []string{behaviour + "=" + what}}, filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// serving returns a server that is ready and will exit with the given status on SIGTERM.
func serving(t *testing.T, status string) *Process {
	t.Helper()
	p := start(t, status)
	fields, err := p.AwaitReady(t.Context())
	require.NoError(t, err)
	require.Subset(t, fields, map[string]string{"addr": "here", "id": "7"})
	return p
}

func TestStopReportsAnExitStatusOtherThanZero(t *testing.T) {
	assert.NoError(t, serving(t, "0").Stop(t.Context()))
	assert.EqualError(t, serving(t, "3").Stop(t.Context()), "exit status 3: stopping")
}

func TestFailedStartNamesThePanicAndItsLine(t *testing.T) {
	_, err := start(t, "panic").AwaitReady(t.Context())
	require.Error(t, err)
	entry := reflect.ValueOf(openDisk).Pointer()
	_, line := runtime.FuncForPC(entry).FileLine(entry)
	assert.Regexp(t, fmt.Sprintf(`^panic: no disk, at \S*process_test.go:%d, called from `, line), err.Error())
}

func TestLogHasTheStandardOutput(t *testing.T) {
	assert.Equal(t, "ready 7 has entries\n", serving(t, "0").Log())
}

func TestServerExitsWhenItsInputEnds(t *testing.T) {
	p := serving(t, "0")
	require.NoError(t, p.input.Close()) // the input would also be closed if the parent exited
	assert.Equal(t, 1, p.State().ExitCode())
}

func TestAddressIsTakenWhileItIsReservedOrInUse(t *testing.T) {
	a, err := Reserve()
	require.NoError(t, err)
	_, err = ReserveAt(a.String())
	assert.ErrorIs(t, err, syscall.EADDRINUSE)

	lis, err := net.Listen("tcp", a.String())
	require.NoError(t, err)
	defer lis.Close()
	a.Release()
	_, err = ReserveAt(a.String())
	assert.ErrorIs(t, err, syscall.EADDRINUSE)
}

func TestLimitedLogKeepsItsBeginningAndItsEnd(t *testing.T) {
	const limit = 64 << 10
	p, err := Start(Program{Env: []string{behaviour + "=flood"}, MaxLogBytes: limit}, filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer p.Kill()
	isCut := func() bool { return len(p.Log()) < limit && strings.HasSuffix(p.Log(), "exceeded 64 KiB)\n") }
	require.Eventually(t, isCut, time.Minute, 10*time.Millisecond)
	require.NoError(t, p.input.Close())
	p.State()
	assert.True(t, strings.HasPrefix(p.Log(), "first"))
	assert.Contains(t, p.LastLine(), "panic: no disk")
}

func TestPauseReturnsWhenAllThreadsHaveStopped(t *testing.T) {
	p := start(t, "0")
	for range 100 {
		require.NoError(t, p.Pause())
		require.False(t, p.hasActiveThread())
		require.NoError(t, p.Resume())
	}
}
