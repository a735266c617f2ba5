// The queue of a peer, bounded in messages and bytes.

package transport

import "tinykv/kv/raftstore/replica"

// queue is filled by Send and emptied by the peer's goroutine. Messages that are being sent count
// against its limits. The transport's lock guards it.
type queue struct {
	maxMessages, maxBytes int

	waiting         []replica.Message
	recycled        []replica.Message // spare memory for the waiting slice while a batch is being sent
	messages, bytes int               // count the messages that wait or are being sent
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

// take returns all waiting messages in order. They count against the limits until release.
func (q *queue) take() []replica.Message {
	batch := q.waiting
	q.waiting, q.recycled = q.recycled, nil
	return batch
}

// release removes messages from the count, after they were sent or dropped.
func (q *queue) release(messages []replica.Message) {
	q.messages -= len(messages)
	for i := range messages {
		q.bytes -= sizeOf(&messages[i])
	}
}

// recycle reuses the memory of a batch whose messages were all released.
func (q *queue) recycle(batch []replica.Message) {
	clear(batch) // so that the collector frees the data of the entries
	q.recycled = batch[:0]
}

// drop drops all waiting messages and returns their number.
func (q *queue) drop() int {
	n := len(q.waiting)
	q.release(q.waiting)
	clear(q.waiting)
	q.waiting = q.waiting[:0]
	return n
}

// frameLength returns how many messages of a batch fit into a frame of maxBytes: at least one.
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
