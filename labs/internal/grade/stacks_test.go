package grade

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/internal/sandbox"
)

// Goroutines from a stopped process.
const (
	idleGoroutine = `goroutine 2 gp=0x20 m=nil [force gc (idle)]:
runtime.gopark(0x0?, 0x0?)
	runtime/proc.go:462 +0xce fp=0x20 sp=0x20 pc=0x48`
	waitingTest = `goroutine 7 gp=0x20 m=nil [chan receive]:
tinykv/internal/explain.(*Case).run(0x20, 0x99)
	tinykv/internal/explain/generate.go:248 +0x93
tinykv/labs/tests/1a_test.TestX(0xc0)
	tinykv/labs/tests/1a/x_test.go:20 +0x30`
	blockedGoroutine = `goroutine 8 gp=0x20 m=nil [select]:
tinykv/kv/engine/badger.watch()
	tinykv/kv/engine/badger/open.go:90 +0x3e`
	loopingGoroutine = `goroutine 9 gp=0x20 m=nil [runnable]:
slices.Sort[...]({0x20, 0x3, 0x4})
	slices/sort.go:18 +0x3e
tinykv/kv/engine/badger.(*cursor).next(0x20, {{0x96, 0xd}, ...})
	tinykv/kv/engine/badger/mine.go:12 +0x3e fp=0x20 sp=0x20 pc=0x5a
tinykv/kv/engine/badger.Open(...)
	tinykv/kv/engine/badger/open.go:30`
)

// stopped returns the execution of a test that timed out with the given goroutines.
func stopped(goroutines ...string) execution {
	return execution{
		transcript: transcript{test: "TestX", began: true}, limit: time.Second,
		Result: sandbox.Result{TimedOut: true, Used: time.Second},
		output: "printed\n" + quitHeader + "\nPC=0x48 m=0\n\n" + strings.Join(goroutines, "\n\n"),
	}
}

func TestTimeoutNamesTheStudentsFramesInAnyGoroutine(t *testing.T) {
	p := testPlace
	p.dirs = map[string]bool{"kv/engine/badger": true}
	assert.Equal(t, "still running after 1s, so it was stopped\n"+
		"it was in badger.(*cursor).next at kv/engine/badger/mine.go:12\n"+
		"called from badger.Open at kv/engine/badger/open.go:30",
		evaluate(stopped(idleGoroutine, waitingTest, blockedGoroutine, loopingGoroutine), p).message)
}

func TestTimeoutOutsideTheStudentsCodeSaysSo(t *testing.T) {
	assert.Contains(t, evaluate(stopped(idleGoroutine, waitingTest), testPlace).message, "your code was not running")
}

func TestOutputOfATimeoutHasNoIdleGoroutines(t *testing.T) {
	assert.Equal(t, "printed\n"+quitHeader+"\n\n"+loopingGoroutine,
		testPlace.withoutIdleGoroutines(stopped(idleGoroutine, loopingGoroutine).output))
}
