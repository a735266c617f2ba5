// Package open opens an engine by name, for programs that let the user choose one.
//
//	e, err := open.Open("pebble", dir, open.Options{Logger: log})
//
// The simulated disk (kv/engine/mem) has no name, because it has no directory.
package open

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
	"tinykv/kv/engine/pebble"
)

// Default is the engine a server uses unless --engine specifies another. Stores in a cluster always
// use it.
const Default = "pebble"

// DefaultCacheBytes is the block cache size unless Options overrides it.
const DefaultCacheBytes = pebble.DefaultCacheBytes

// Names lists the engines.
var Names = []string{"pebble", "badger"}

// Check returns an error if no engine has this name. It does not access the disk.
func Check(name string) error {
	if !slices.Contains(Names, name) {
		return fmt.Errorf("unknown engine %q: use one of %s", name, strings.Join(Names, ", "))
	}
	return nil
}

// Options configures an engine. Badger uses only Logger, Advice and Fatal.
type Options = pebble.Options

// Open opens the named engine in dir. It creates the directory if it is missing; the parent must
// exist. Errors: errors from Check, engine.ErrInUse, engine.ErrCorrupt, or a file system error.
// Each error message is a single line.
func Open(name, dir string, opts Options) (engine.Engine, error) {
	if err := Check(name); err != nil {
		return nil, err
	}
	if name == "badger" {
		return asEngine(badger.Open(dir, badger.Options{Logger: opts.Logger, Advice: opts.Advice, Fatal: opts.Fatal}))
	}
	return asEngine(pebble.Open(dir, opts))
}

// asEngine converts the results of an engine's Open to the interface type. On error, it returns a
// nil interface. A plain conversion would return an interface holding a nil pointer, which is not
// equal to nil.
func asEngine[E engine.Engine](e E, err error) (engine.Engine, error) {
	if err != nil {
		return nil, err
	}
	return e, nil
}
