// Cases about batches: order, atomicity, reuse, limits, concurrent writers.

package enginetest

import (
	"fmt"
	"strconv"
	"sync"

	"tinykv/kv/engine"
)

var batchCases = []Case{
	{"batch_order", "Write applies all operations in their order", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("a", "2"))
		h.wantGet(engine.Default, "a", "2")
		h.write(engine.Buffered, put("a", "3"), del("a"))
		h.wantMissing(engine.Default, "a")
		h.write(engine.Buffered, del("a"), put("a", "4"))
		h.wantGet(engine.Default, "a", "4")
		h.write(engine.Buffered, del("a"), put("a", "5"), del("a"), put("a", "6"))
		h.wantPairs(engine.Default, "a=6")
	}},
	{
		"batch_order_with_ranges",
		"a range delete in a batch removes what the batch put before it and not what it puts after it",
		func(h *harness) {
			h.write(engine.Buffered, put("a", "1"), put("c", "1"), put("e", "1"))
			h.write(engine.Buffered, put("b", "2"), put("c", "2"), delRange("a", "d"), put("c", "3"))
			h.wantPairs(engine.Default, "c=3", "e=1")
			h.write(engine.Buffered, delRange("", ""), put("z", "9"), delRange("x", "y"))
			h.wantPairs(engine.Default, "z=9")
		},
	},
	{"batch_across_families", "a batch over several column families is atomic", func(h *harness) {
		h.write(engine.Synced, putIn(engine.Lock, "k", "l"), putIn(engine.Default, "k", "d"))
		h.write(engine.Synced, engine.Op{Kind: engine.OpDelete, CF: engine.Lock, Key: []byte("k")},
			putIn(engine.Write, "k", "w"))
		h.wantPairs(engine.Default, "k=d")
		h.wantPairs(engine.Lock)
		h.wantPairs(engine.Write, "k=w")
	}},
	{"batch_refused_whole", "a rejected batch changes nothing", func(h *harness) {
		h.put("a", "1")
		h.wantErr(h.tryWrite(engine.Synced, put("a", "2"), put("b", "2"), del("c"), put("", "x")), engine.ErrEmptyKey)
		h.wantPairs(engine.Default, "a=1")
		h.wantErr(h.tryWrite(engine.Synced, put("a", "2"), put("b", "2"), del(fill(engine.MaxKeySize+1, 'k'))),
			engine.ErrTooLarge)
		h.wantPairs(engine.Default, "a=1")
		h.put("b", "3") // the engine accepts valid batches afterwards
		h.wantPairs(engine.Default, "a=1", "b=3")
	}},
	{"batch_reused", "b may be changed, reset and written again as soon as Write returns", func(h *harness) {
		var b engine.Batch
		b.Put(engine.Default, []byte("a"), []byte("first"))
		h.step("Write({Put \"a\" = \"first\"})")
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
		before := h.snapshot()
		b.Reset()
		b.Put(engine.Default, []byte("b"), []byte("again"))
		h.step("the same batch: Reset(), Put \"b\" = \"again\", Write")
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
		h.wantPairs(engine.Default, "a=first", "b=again")
		h.put("b", "between")
		h.step("the same batch, unchanged: Write")
		h.wantErr(h.e.Write(&b, engine.Synced), nil)
		b.Put(engine.Default, []byte("c"), []byte("more"))
		h.step("the same batch: Put \"c\" = \"more\", Write")
		h.wantErr(h.e.Write(&b, engine.Synced), nil)
		h.wantPairs(engine.Default, "a=first", "b=again", "c=more")
		before.wantPairs(engine.Default, engine.IterOptions{}, "a=first")
	}},
	{"slices_reused", "the caller may change the slices it gave to a batch", func(h *harness) {
		key, value := []byte("key"), []byte("value")
		var b engine.Batch
		b.Put(engine.Default, key, value)
		copy(key, "xxx")
		h.step("Put(key, value), then overwrite key, then Write, then overwrite value")
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
		copy(value, "xxxxx")
		h.wantPairs(engine.Default, "key=value")
	}},
	{"empty_batch", "an empty batch with Synced makes earlier writes durable", func(h *harness) {
		h.write(engine.Buffered)
		h.put("a", "1")
		h.write(engine.Synced)
		h.wantPairs(engine.Default, "a=1")
	}},
	{"key_limit", "a key of MaxKeySize is stored, a longer one is ErrTooLarge", func(h *harness) {
		longest := fill(engine.MaxKeySize, 'k')
		h.put(longest, "v")
		h.wantGet(engine.Default, longest, "v")
		h.wantErr(h.tryWrite(engine.Buffered, put(longest+"k", "v")), engine.ErrTooLarge)
		h.wantErr(h.tryWrite(engine.Buffered, del(longest+"k")), engine.ErrTooLarge)
		h.wantErr(h.tryWrite(engine.Buffered, delRange(longest+"k", "")), engine.ErrTooLarge)
		h.wantErr(h.tryWrite(engine.Buffered, put("", "v")), engine.ErrEmptyKey)
		h.wantErr(h.tryWrite(engine.Buffered, del("")), engine.ErrEmptyKey)
		h.wantPairs(engine.Default, longest+"=v")
	}},
	{"batch_limit",
		"a batch of MaxBatchSize is written, a larger one or a value above MaxValueSize is ErrTooLarge",
		func(h *harness) {
			b := batchOf(put("a", fill(engine.MaxValueSize, 'a')), put("b", fill(engine.MaxValueSize, 'b')))
			rest := engine.MaxBatchSize - b.Size() - engine.OpOverhead - 1
			b.Put(engine.Default, []byte("c"), []byte(fill(rest, 'c')))
			h.step("Write a batch of %d bytes (MaxBatchSize)", b.Size())
			h.wantErr(h.e.Write(b, engine.Synced), nil)
			h.wantGet(engine.Default, "a", fill(engine.MaxValueSize, 'a'))
			h.wantGet(engine.Default, "c", fill(rest, 'c'))
			b.Delete(engine.Default, []byte("a"))
			h.step("add Delete \"a\" and Write the batch of %d bytes, more than MaxBatchSize", b.Size())
			h.wantErr(h.e.Write(b, engine.Synced), engine.ErrTooLarge)
			h.wantErr(h.tryWrite(engine.Synced, put("d", fill(engine.MaxValueSize+1, 'd'))), engine.ErrTooLarge)
			h.wantMissing(engine.Default, "d")
			h.wantGet(engine.Default, "a", fill(engine.MaxValueSize, 'a'))
		}},
	{"batch_of_many", "MaxBatchSize bounds the number of operations, too", func(h *harness) {
		var b engine.Batch
		n := 0
		for ; b.Size()+engine.OpOverhead+8 <= engine.MaxBatchSize/8; n++ {
			b.Put(engine.Default, fmt.Appendf(nil, "%08d", n), nil)
		}
		h.step("Write a batch of %d empty values, %d bytes", n, b.Size())
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
		for _, i := range []int{0, 1, n / 2, n - 1} {
			h.wantGet(engine.Default, fmt.Sprintf("%08d", i), "")
		}
	}},
	{"batch_is_atomic_to_readers", "no snapshot shows a part of a batch", atomicToReaders},
	{"many_writers", "all methods may be called from any goroutine, and no write is lost", manyWriters},
}

// atomicToReaders writes batches that give all keys the same value, and checks that no snapshot
// shows two values.
func atomicToReaders(h *harness) {
	const keys, rounds, readers = 40, 60, 3
	key := func(i int) []byte { return []byte("k" + strconv.Itoa(i)) }
	write := func(round int) error {
		var b engine.Batch
		for i := range keys {
			b.Put(engine.CFs[i%len(engine.CFs)], key(i), []byte(strconv.Itoa(round)))
		}
		return h.e.Write(&b, engine.Buffered)
	}
	h.wantErr(write(0), nil)
	h.step("one goroutine writes batches that give %d keys of three column families one value; "+
		"%d others read all of them in a snapshot", keys, readers)

	stop := make(chan struct{})
	failures := make(chan error, readers)
	var reading sync.WaitGroup
	for range readers {
		reading.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if err := sameValue(h.e, keys, key); err != nil {
					failures <- err
					return
				}
			}
		})
	}
	var err error
	for round := 1; round <= rounds && err == nil; round++ {
		err = write(round)
	}
	close(stop)
	reading.Wait()
	h.wantErr(err, nil)
	select {
	case err := <-failures:
		h.fail("one value in each snapshot", err)
	default:
	}
}

func sameValue(e engine.Engine, keys int, key func(int) []byte) error {
	s, err := e.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	first, err := s.Get(engine.CFs[0], key(0))
	if err != nil {
		return fmt.Errorf("get of %q: %w", key(0), err)
	}
	for i := keys - 1; i > 0; i-- {
		got, err := s.Get(engine.CFs[i%len(engine.CFs)], key(i))
		if err != nil {
			return fmt.Errorf("get of %q: %w", key(i), err)
		}
		if string(got) != string(first) {
			return fmt.Errorf("key %q has the value of batch %s and key %q that of batch %s", key(0), first,
				key(i), got)
		}
	}
	return nil
}

// manyWriters checks that each goroutine reads its own writes, and at the end all writes.
func manyWriters(h *harness) {
	const writers, rounds = 16, 12
	h.step("%d goroutines write %d batches each, every third Synced, and read back what they wrote", writers, rounds)
	failures := make(chan error, writers)
	var writing sync.WaitGroup
	for id := range writers {
		writing.Go(func() {
			for round := range rounds {
				if err := writeAndReadBack(h.e, id, round); err != nil {
					failures <- fmt.Errorf("writer %d, round %d: %w", id, round, err)
					return
				}
			}
		})
	}
	writing.Wait()
	select {
	case err := <-failures:
		h.fail("each writer's own value", err)
	default:
	}
	s := h.snapshot()
	for id := range writers {
		for round := range rounds {
			s.wantGet(engine.Write, fmt.Sprintf("w%02d-%02d", id, round), strconv.Itoa(round))
		}
		s.wantGet(engine.Lock, fmt.Sprintf("w%02d", id), strconv.Itoa(rounds-1))
	}
}

func writeAndReadBack(e engine.Engine, id, round int) error {
	value := []byte(strconv.Itoa(round))
	var b engine.Batch
	b.Put(engine.Write, fmt.Appendf(nil, "w%02d-%02d", id, round), value)
	b.Put(engine.Lock, fmt.Appendf(nil, "w%02d", id), value)
	d := engine.Buffered
	if round%3 == 0 {
		d = engine.Synced
	}
	if err := e.Write(&b, d); err != nil {
		return err
	}
	s, err := e.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	got, err := s.Get(engine.Lock, fmt.Appendf(nil, "w%02d", id))
	if err != nil {
		return err
	}
	if string(got) != string(value) {
		return fmt.Errorf("wrote %q and read %q in a snapshot taken afterwards", value, got)
	}
	return nil
}
