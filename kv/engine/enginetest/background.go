// Calls that may never return, such as a Close that waits for a snapshot.

package enginetest

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"
)

// deadlockInterval is how often await looks for a deadlock.
const deadlockInterval = 200 * time.Millisecond

var errBlocked = errors.New("it is still blocked")

// inBackground calls f in a new goroutine. The channel receives the result.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

// await returns the result of a call that closes something, or errBlocked. A forgotten Leave blocks
// the Close at the end of nearly every test, so await doesn't wait for its timeout in that case.
func (h *Harness) await(result <-chan error) error {
	timeout := time.After(h.suite.waitTimeout())
	for {
		select {
		case err := <-result:
			return err
		case <-timeout:
			return fmt.Errorf("%w after %v", errBlocked, h.suite.waitTimeout())
		case <-time.After(deadlockInterval):
			if isStuckAtGate() && len(result) == 0 {
				return fmt.Errorf("%w in Gate.Shut: a call has entered the gate and hasn't left it", errBlocked)
			}
		}
	}
}

// isStuckAtGate reports whether every other goroutine that runs an engine's code, or the suite's,
// waits in Gate.Shut. Then none is left that could leave the gate.
func isStuckAtGate() bool {
	const allGoroutines = true
	stacks := make([]byte, 1<<20)
	length := runtime.Stack(stacks, allGoroutines)
	_, others, _ := strings.Cut(string(stacks[:length]), "\n\n") // the caller's stack comes first
	for stack := range strings.SplitSeq(others, "\n\n") {
		waits := strings.Contains(stack, " [chan receive") && strings.Contains(stack, "gate.(*Gate).Shut")
		if strings.Contains(stack, "/kv/engine/") && !waits {
			return false
		}
	}
	return length < len(stacks)
}
