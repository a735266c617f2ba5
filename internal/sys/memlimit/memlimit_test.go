package memlimit

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var kept [][]byte

// programs run in child processes, each with a limit of 64 MiB.
var programs = map[string]func(){
	"loop": func() {
		for range 512 { // bounded, in case the limit doesn't work
			kept = append(kept, make([]byte, 1<<20))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Minute)
	},
	"recursion": func() { descend(100_000) },
	"garbage": func() {
		for range 512 {
			kept = [][]byte{make([]byte, 1<<20)}
			time.Sleep(time.Millisecond)
		}
	},
}

// descend uses 1 KiB of stack per call.
func descend(depth int) byte {
	var frame [1024]byte
	if depth > 0 {
		frame[depth%len(frame)] = descend(depth - 1)
	}
	return frame[depth/2%len(frame)]
}

func TestMain(m *testing.M) {
	if program := programs[os.Getenv("MEMLIMIT_TEST_PROGRAM")]; program != nil {
		Enforce(64, func() { fmt.Println("cleaned up") })
		program()
		return
	}
	m.Run()
}

func run(t *testing.T, program, limit string) (string, error) {
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), "MEMLIMIT_TEST_PROGRAM="+program, Variable+"="+limit)
	output, err := child.CombinedOutput()
	return string(output), err
}

func TestGrowingHeapEndsTheProcessAndNamesItsOrigin(t *testing.T) {
	output, err := run(t, "loop", "")
	require.Error(t, err)
	const want = `^out of memory: more than 64 MiB, most of it from \S*memlimit_test.go:20,.*\ncleaned up\n$`
	assert.Regexp(t, want, output)
}

func TestGarbageDoesNotCount(t *testing.T) {
	output, err := run(t, "garbage", "")
	assert.NoError(t, err, output)
}

func TestVariableSetsTheLimit(t *testing.T) {
	output, _ := run(t, "loop", "100")
	assert.Contains(t, output, "more than 100 MiB")
	output, _ = run(t, "garbage", "1G")
	assert.Contains(t, output, "TINYKV_MAX_MIB=1G: use a number of MiB")
}

func TestGrowingStackEndsTheProcess(t *testing.T) {
	output, err := run(t, "recursion", "")
	require.Error(t, err)
	assert.Contains(t, output, "stack overflow")
}
