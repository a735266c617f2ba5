// Package gate lets an engine's Close wait for its readers and writers. Each reader and writer
// calls Enter before using the engine and Leave afterwards. Close calls Shut.
package gate

import (
	"sync"

	"tinykv/kv/engine"
)

// Gate counts the readers and writers inside. The zero value is open and empty.
type Gate struct {
	mu     sync.Mutex
	inside int
	empty  chan struct{} // nil while the gate is open; created by Shut, and closed once inside is 0
}

// Enter counts the caller as inside until it calls Leave. After Shut, Enter returns
// engine.ErrClosed, and the caller must not call Leave.
func (g *Gate) Enter() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.empty != nil {
		return engine.ErrClosed
	}
	g.inside++
	return nil
}

// Leave undoes a successful Enter.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if g.inside == 0 && g.empty != nil {
		close(g.empty)
	}
}

// Shut makes Enter fail from now on and waits until all callers have left. A second Shut returns
// engine.ErrClosed immediately.
func (g *Gate) Shut() error {
	g.mu.Lock()
	if g.empty != nil {
		g.mu.Unlock()
		return engine.ErrClosed
	}
	g.empty = make(chan struct{})
	if g.inside == 0 {
		close(g.empty)
	}
	g.mu.Unlock()
	<-g.empty
	return nil
}
