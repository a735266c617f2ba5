// Raw calls and their linearizability check. Each key is checked separately, so a call on several
// keys is recorded as one operation per key.

package workload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sync/errgroup"

	"tinykv/kv/client"
)

// operation is a call on a single key. The value "" means that the key is absent.
type operation struct {
	key           int
	reads, writes bool // a swap does both, unless it failed
	read, written string
	unknown       bool // the client doesn't know the outcome
}

// Call makes a random raw call.
func (c *Client) Call(ctx context.Context) error {
	kv := c.KV.Raw()
	key := c.Random.IntN(Keys)
	var err error
	called := c.next()
	// On average, 20 calls consist of 5 puts, 2 groups of puts, 1 delete, 3 swaps, 2 scans,
	// 3 groups of gets and 4 gets.
	n := c.Random.IntN(20)
	switch {
	case n < 5:
		err = c.put(ctx, key)
	case n < 7:
		err = c.putTogether(ctx, key)
	case n < 8:
		err = kv.Delete(ctx, rawKey(key))
		err = c.record(called, err, operation{key: key, writes: true})
	case n < 11:
		err = c.swap(ctx, c.newPut(key))
	case n < 13:
		length := 1 + c.Random.IntN(Keys-key)
		err = c.scan(ctx, key, key+length)
	case n < 16:
		err = together(key, func(key int) error {
			_, err := c.get(ctx, key)
			return err
		})
	default:
		_, err = c.get(ctx, key)
	}
	return c.count("raw calls", err)
}

// together reads a key three times and its neighbor once, all concurrently. The client then tends
// to send several gets in one frame, so that a store batches them.
func together(key int, read func(key int) error) error {
	var reads errgroup.Group
	for _, key := range []int{key, key, key, (key + 1) % Keys} {
		reads.Go(func() error { return read(key) })
	}
	return reads.Wait()
}

// newPut returns a put of a value that no other put has.
func (c *Client) newPut(key int) operation {
	return operation{key: key, writes: true, written: fmt.Sprint(c.next())}
}

func (c *Client) put(ctx context.Context, key int) error {
	put := c.newPut(key)
	called := c.next()
	return c.record(called, c.KV.Raw().Put(ctx, rawKey(key), []byte(put.written)), put)
}

// putTogether puts a key and the next two concurrently, so that a store may batch them. The keys
// differ, because concurrent writes to one key make a history slow to check.
func (c *Client) putTogether(ctx context.Context, key int) error {
	var puts errgroup.Group
	for i := range 3 {
		puts.Go(func() error { return c.put(ctx, (key+i)%Keys) })
	}
	return puts.Wait()
}

// record adds the operations of a call that has just returned err, and returns err. called is the
// time at which the call began.
//
// A write with an unknown outcome may take effect at any later time, so it is recorded as never
// returning. Other failed operations have no effect and are not recorded.
func (c *Client) record(called int64, err error, ops ...operation) error {
	returned := c.next()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, op := range ops {
		op.unknown = op.writes && errors.Is(err, client.ErrUndetermined)
		if op.unknown {
			returned = math.MaxInt64
		} else if err != nil {
			continue
		}
		c.operations = append(c.operations,
			porcupine.Operation{ClientId: c.ID, Input: op, Call: called, Return: returned})
	}
	return err
}

func (c *Client) get(ctx context.Context, key int) (string, error) {
	called := c.next()
	value, _, err := c.KV.Raw().Get(ctx, rawKey(key))
	return string(value), c.record(called, err, operation{key: key, reads: true, read: string(value)})
}

// swap reads a key and then performs a put if the key still has the same value.
func (c *Client) swap(ctx context.Context, put operation) error {
	expected, err := c.get(ctx, put.key)
	if err != nil {
		return err
	}
	called := c.next()
	got, err := c.KV.Raw().CompareAndSwap(ctx, client.Swap{
		Key: rawKey(put.key), ExpectAbsent: expected == "", Expected: []byte(expected), Value: []byte(put.written),
	})
	put.reads = true
	put.read = expected
	if err == nil && !got.Succeeded { // the swap only read the key
		put = operation{key: put.key, reads: true, read: string(got.Previous)}
	}
	return c.record(called, err, put)
}

// scan reads the keys from first (inclusive) to end (exclusive).
func (c *Client) scan(ctx context.Context, first, end int) error {
	opts := client.ScanOptions{Start: rawKey(first), End: rawKey(end)}
	if c.Random.IntN(2) == 0 {
		opts = client.ScanOptions{Start: opts.End, End: opts.Start, Reverse: true}
	}
	called := c.next()
	pairs, err := c.KV.Raw().Scan(ctx, opts, Keys)
	values := map[string]string{}
	for _, p := range pairs {
		values[string(p.Key)] += string(p.Value) // a key returned twice yields a value that was never written
	}
	var ops []operation
	for key := first; key < end; key++ {
		ops = append(ops, operation{key: key, reads: true, read: values[string(rawKey(key))]})
	}
	return c.record(called, err, ops...)
}

// register is the specification for a key. The state is the key's value.
var register = porcupine.Model{
	Init: func() any { return "" },
	// Step reports whether the operation is legal in this state and returns the next state.
	Step: func(state, input, _ any) (bool, any) {
		switch op := input.(operation); {
		case op.reads && op.read != state:
			// The key's value differs from what op expects. This is legal only for a swap with an
			// unknown outcome, which must then have failed.
			return op.unknown, state
		case op.writes:
			return true, op.written
		}
		return true, state
	},
	DescribeOperation: func(input, _ any) string {
		switch op := input.(operation); {
		case !op.writes:
			return fmt.Sprintf("get %q", op.read)
		case op.reads:
			return fmt.Sprintf("swap %q for %q", op.read, op.written)
		default:
			return fmt.Sprintf("put %q", op.written)
		}
	},
	DescribeState: func(state any) string { return fmt.Sprintf("%q", state) },
}

// checkTimeout limits the time to check one key, which is usually milliseconds.
const checkTimeout = 5 * time.Minute

// checkCalls checks that the raw calls on each key are linearizable. For the first key that fails,
// it renders the calls to dir/history.html.
func (h *History) checkCalls(dir string) error {
	for key := range Keys {
		ops := h.relevant(key)
		switch porcupine.CheckOperationsTimeout(register, ops, checkTimeout) {
		case porcupine.Unknown:
			return fmt.Errorf("porcupine could not check the %d calls on %s within %v",
				len(ops), rawKey(key), checkTimeout)
		case porcupine.Illegal:
			_, info := porcupine.CheckOperationsVerbose(register, ops, checkTimeout)
			page := filepath.Join(dir, "history.html")
			illegal := fmt.Errorf("the calls on %s are not linearizable: see %s", rawKey(key), page)
			dirErr := os.MkdirAll(dir, 0o755)
			drawErr := porcupine.VisualizePath(register, info, page)
			return errors.Join(illegal, dirErr, drawErr)
		}
	}
	return nil
}

// relevant returns the operations on a key. It omits writes with an unknown outcome whose value was
// never read: they can't affect the result, and each one doubles porcupine's work.
func (h *History) relevant(key int) (ops []porcupine.Operation) {
	read := map[string]bool{}
	for _, o := range h.operations {
		if op := o.Input.(operation); op.key == key && op.reads {
			read[op.read] = true
		}
	}
	for _, o := range h.operations {
		op := o.Input.(operation)
		matters := !op.unknown || read[op.written]
		if op.key == key && matters {
			ops = append(ops, o)
		}
	}
	return ops
}
