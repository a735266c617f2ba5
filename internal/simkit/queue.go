// Virtual time: a queue of events ordered by time. Events with the same time stay in the order they
// were queued.

package simkit

// Queue is a binary heap of events of type E. The zero value is an empty queue.
type Queue[E any] struct {
	heap []queued[E] // the children of heap[i] are heap[2*i+1] and heap[2*i+2]
	seq  uint64      // counts calls to Push
}

type queued[E any] struct {
	at  int64
	seq uint64 // orders events with the same time
	e   E
}

// Len returns the number of events.
func (q *Queue[E]) Len() int { return len(q.heap) }

func (q *Queue[E]) less(i, j int) bool {
	a, b := &q.heap[i], &q.heap[j]
	if a.at != b.at {
		return a.at < b.at
	}
	return a.seq < b.seq
}

// Push queues an event.
func (q *Queue[E]) Push(at int64, e E) {
	q.seq++
	q.heap = append(q.heap, queued[E]{at: at, seq: q.seq, e: e})

	// Move the new event up until its parent is earlier.
	for i := len(q.heap) - 1; i > 0; {
		parent := (i - 1) / 2
		if !q.less(i, parent) {
			return
		}
		q.heap[i], q.heap[parent] = q.heap[parent], q.heap[i]
		i = parent
	}
}

// Pop removes and returns the next event. The queue must not be empty.
func (q *Queue[E]) Pop() (at int64, e E) {
	top := q.heap[0]
	last := len(q.heap) - 1
	q.heap[0] = q.heap[last]
	q.heap[last] = queued[E]{}
	q.heap = q.heap[:last]

	// The last event has replaced the root. Move it down until no child is earlier.
	for i := 0; ; {
		child := 2*i + 1
		if child >= last {
			return top.at, top.e
		}
		if child+1 < last && q.less(child+1, child) {
			child++
		}
		if !q.less(child, i) {
			return top.at, top.e
		}
		q.heap[i], q.heap[child] = q.heap[child], q.heap[i]
		i = child
	}
}
