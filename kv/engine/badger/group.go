// Group commit: batches that arrive during a commit share the next commit and its sync.
//
//	writer 1   ── commit [1] ──────────┐
//	writer 2      │ waits              └─ commit [2 3 4] ── answers 2, 3, 4
//	writer 3      │ waits                  (by writer 2)
//	writer 4      │ waits
//
// At most one transaction is in flight, as commit.go requires. One writer commits for the others,
// so there is no background goroutine.

package badger

import (
	"slices"
	"sync"

	"tinykv/kv/engine"
)

// groupBytes limits the total size of the batches in one commit. It is large enough for one sync to
// serve hundreds of writers and small enough that no writer waits long for the others.
const groupBytes = 2 << 20

// group queues batches. The zero value is ready to use.
type group struct {
	mu      sync.Mutex
	waiting []*waiter
	leading bool // a writer is committing or about to
}

// waiter represents one call to do.
type waiter struct {
	batch  *engine.Batch
	lead   chan struct{} // signalled when this writer must commit the next group
	answer chan error    // receives the result of the commit that included batch
}

// do commits b, alone or with other batches, and returns that commit's error.
func (g *group) do(b *engine.Batch, commit func([]*engine.Batch) error) error {
	me := &waiter{batch: b, lead: make(chan struct{}, 1), answer: make(chan error, 1)}
	g.mu.Lock()
	g.waiting = append(g.waiting, me)
	if !g.leading {
		g.leading = true
		me.lead <- struct{}{}
	}
	g.mu.Unlock()

	select {
	case err := <-me.answer:
		return err
	case <-me.lead:
	}

	// This writer leads. It is first in the queue, so the next group includes its own batch.
	members, batches := g.take()
	err := commit(batches)
	for _, w := range members {
		w.answer <- err
	}
	g.passOn()
	return err
}

// take removes the next group from the queue. A batch with a range delete forms its own group,
// because the range may turn out to have too many keys, and that error must not fail other writers.
func (g *group) take() (members []*waiter, batches []*engine.Batch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	size := 0
	for _, w := range g.waiting {
		alone := hasRangeDelete(w.batch)
		canJoin := !alone && size+w.batch.Size() <= groupBytes
		if len(members) > 0 && !canJoin {
			break
		}
		members = append(members, w)
		batches = append(batches, w.batch)
		size += w.batch.Size()
		if alone {
			break
		}
	}
	g.waiting = slices.Clone(g.waiting[len(members):])
	return members, batches
}

// passOn tells the first waiting writer to commit the next group.
func (g *group) passOn() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leading = len(g.waiting) > 0
	if g.leading {
		g.waiting[0].lead <- struct{}{}
	}
}

func hasRangeDelete(b *engine.Batch) bool {
	for op := range b.Ops() {
		if op.Kind == engine.OpDeleteRange {
			return true
		}
	}
	return false
}
