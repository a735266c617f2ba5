package gate

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
)

func TestShutWaitsForAllInside(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var g Gate
		require.NoError(t, errors.Join(g.Enter(), g.Enter())) // two callers are inside
		shut := false
		go func() {
			assert.NoError(t, g.Shut())
			shut = true
		}()
		synctest.Wait() // wait until the goroutine blocks in Shut
		assert.ErrorIs(t, g.Enter(), engine.ErrClosed)
		assert.ErrorIs(t, g.Shut(), engine.ErrClosed, "second Shut while the first waits")
		g.Leave()
		synctest.Wait()
		assert.False(t, shut, "Shut returned before the last Leave")
		g.Leave()
		synctest.Wait()
		assert.True(t, shut, "Shut must return after the last Leave")
	})
}

func TestShutOfAnEmptyGate(t *testing.T) {
	var g Gate
	require.NoError(t, g.Shut())
	assert.ErrorIs(t, g.Enter(), engine.ErrClosed)
}
