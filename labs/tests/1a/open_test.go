// Opening the engine. The other files use only the contract of kv/engine, and the encoding of keys.

package stage1a_test

import (
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
)

// needEngine skips a test if the engine can't be built. A skipped test earns no points.
func needEngine(t testing.TB) {
	t.Helper()
	if !badger.Built {
		t.Skip("badger needs a C compiler: install one and build with CGO_ENABLED=1")
	}
}

func openEngine(dir string) (engine.Engine, error) {
	return badger.Open(dir, badger.Options{NoCompaction: true})
}
