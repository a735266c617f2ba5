//go:build !cgo

// The package without cgo: it builds, and Open returns ErrNoCgo.

package badger

import (
	"fmt"

	"tinykv/kv/engine"
)

// Built reports whether this program has the engine, which needs cgo.
const Built = false

// Engine exists so that callers compile without cgo. Open never returns one.
type Engine struct{ engine.Engine }

// Open returns ErrNoCgo.
func Open(dir string, _ Options) (*Engine, error) {
	return nil, fmt.Errorf("open %s: %w", dir, ErrNoCgo)
}
