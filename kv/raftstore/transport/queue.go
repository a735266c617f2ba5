// A peer's queue, bounded by message count and bytes.

package transport

import "tinykv/kv/raftstore/replica"

// queue is filled by Send and drained by the peer's goroutine. Messages being sent count against
// its limits. It is guarded by the transport's lock.
type queue struct {
	maxMessages, maxBytes int

	waiting         []replica.Message
	recycled        []replica.Message // spare memory for the waiting slice while a batch is being sent
	messages, bytes int               // totals for messages waiting or being sent
}

// add appends a message and returns true, or returns false if the queue is full. An empty queue
// accepts any message.
func (q *queue) add(m *replica.Message) bool {
	size := sizeOf(m)
	if q.messages > 0 && (q.messages >= q.maxMessages || q.bytes+size > q.maxBytes) {
		return false
	}
	q.messages++
	q.bytes += size
	q.waiting = append(q.waiting, *m)
	return true
}

// take returns all waiting messages in order. They count against the limits until released.
func (q *queue) take() []replica.Message {
	batch := q.waiting
	q.waiting, q.recycled = q.recycled, nil
	return batch
}

// release removes messages from the counts once they have been sent or dropped.
func (q *queue) release(messages []replica.Message) {
	q.messages -= len(messages)
	for i := range messages {
		q.bytes -= sizeOf(&messages[i])
	}
}

// recycle reuses a batch's memory once all its messages have been released.
func (q *queue) recycle(batch []replica.Message) {
	clear(batch) // so the entry data can be garbage collected
	q.recycled = batch[:0]
}

// drop drops all waiting messages and returns how many there were.
func (q *queue) drop() int {
	n := len(q.waiting)
	q.release(q.waiting)
	clear(q.waiting)
	q.waiting = q.waiting[:0]
	return n
}

// frameLength returns how many messages from batch fit in a frame of maxBytes, but at least one.
func frameLength(batch []replica.Message, maxBytes int) int {
	bytes := 0
	for i := range batch {
		bytes += sizeOf(&batch[i])
		if i > 0 && (bytes > maxBytes || i == maxFrameMessages) {
			return i
		}
	}
	return len(batch)
}
