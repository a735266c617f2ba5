// Every raw client operation and its edge cases, against a single store with each engine and
// against a three-store cluster.

package interop_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc64"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/config"
	"github.com/tikv/client-go/v2/rawkv"
)

// operations run one at a time, each on an empty store.
var operations = []struct {
	name string
	run  func(t *testing.T, c *rawkv.Client)
}{
	{"get_returns_what_was_put", getReturnsWhatWasPut},
	{"missing_key_is_nil_and_empty_value_is_not", missingKeyIsNil},
	{"delete_removes_and_forgives", deleteRemoves},
	{"batches_cross_the_client's_own_limits", batches},
	{"ttl_is_reported_and_kept", ttlIsReportedAndKept},
	{"expired_key_is_gone_from_every_read", expiredKeyIsGone},
	{"delete_range_excludes_its_end", deleteRange},
	{"scan_goes_up_from_start_inclusive_to_end_exclusive", scan},
	{"reverse_scan_goes_down_from_start_exclusive_to_end_inclusive", reverseScan},
	{"column_families_are_separate", columnFamilies},
	{"compare_and_swap", compareAndSwap},
	{"compare_and_swap_by_many_loses_no_increment", compareAndSwapByMany},
	{"checksum_is_the_xor_of_crc64", checksum},
	{"large_values_pass", largeValues},
	{"scan_is_complete_or_an_error", tooLargeAResult},
	{"bad_input_is_an_error_at_once", badInput},
	{"many_goroutines_share_a_client", manyGoroutines},
}

func TestAllOperationsOfRawClient(t *testing.T) {
	for _, engine := range engines {
		t.Run(engine, func(t *testing.T) { runOperations(t, start(t, engine).SchedulerAddr()) })
	}
	t.Run("three_stores", func(t *testing.T) { runOperations(t, startCluster(t).SchedulerAddr()) })
}

// Here the client sends each request as a unary call. By default it sends nearly all of them in
// batches on a stream (BatchCommands).
func TestRawClientWithUnaryCalls(t *testing.T) {
	t.Cleanup(config.UpdateGlobal(func(c *config.Config) { c.TiKVClient.MaxBatchSize = 0 }))
	runOperations(t, startCluster(t).SchedulerAddr())
}

func runOperations(t *testing.T, scheduler string) {
	client := connect(t, scheduler)
	for _, operation := range operations {
		t.Run(operation.name, func(t *testing.T) {
			empty(t, client)
			client.SetAtomicForCAS(false)
			operation.run(t, client)
		})
	}
}

// families lists a store's column families.
var families = []string{"default", "lock", "write"}

// empty removes every key from every column family.
func empty(t *testing.T, c *rawkv.Client) {
	t.Helper()
	for _, family := range families {
		end := bytes.Repeat([]byte{0xff}, 16) // above all keys used in these tests
		err := c.DeleteRange(t.Context(), nil, end, rawkv.SetColumnFamily(family))
		check(t, err)
	}
}

func getReturnsWhatWasPut(t *testing.T, c *rawkv.Client) {
	for _, key := range []string{"a", "\x00", "\x00\x00", "\xff\xfe", "key with spaces", strings.Repeat("k", 1024)} {
		check(t, c.Put(t.Context(), []byte(key), []byte("first")))
		check(t, c.Put(t.Context(), []byte(key), []byte("value of "+key)))
		value, err := c.Get(t.Context(), []byte(key))
		check(t, err)
		assert.Equal(t, "value of "+key, string(value))
	}
}

func missingKeyIsNil(t *testing.T, c *rawkv.Client) {
	value, err := c.Get(t.Context(), []byte("missing"))
	check(t, err)
	assert.Nil(t, value, "get of a missing key")
	check(t, c.Put(t.Context(), []byte("empty"), nil))
	value, err = c.Get(t.Context(), []byte("empty"))
	check(t, err)
	assert.NotNil(t, value)
	assert.Empty(t, value)
}

func deleteRemoves(t *testing.T, c *rawkv.Client) {
	put(t, c, "a", "b", "c", "d")
	check(t, c.Delete(t.Context(), []byte("b")))
	check(t, c.Delete(t.Context(), []byte("b")))
	check(t, c.Delete(t.Context(), []byte("never was")))
	check(t, c.BatchDelete(t.Context(), keysOf("c", "c", "never was")))
	wantKeys(t, c, "a", "d")
}

// batches uses more keys and bytes than fit in one request, so the client must split them up. Its
// limits are 512 keys per read and 16 KiB per write.
func batches(t *testing.T, c *rawkv.Client) {
	const count = 2000
	var keys, values [][]byte
	for i := range count {
		keys = append(keys, fmt.Appendf(nil, "batch-%05d", i))
		values = append(values, bytes.Repeat([]byte{byte(i)}, i%50))
	}
	check(t, c.BatchPut(t.Context(), keys, values))

	// Ask for all the keys, then a missing key, and then one of the keys a second time.
	asked := slices.Clone(keys)
	asked = append(asked, []byte("batch-missing"), keys[7])
	got, err := c.BatchGet(t.Context(), asked)
	check(t, err)
	require.Equal(t, len(asked), len(got))
	for i := range count {
		require.NotNil(t, got[i], "batch get of %q", keys[i])
		require.Equal(t, values[i], got[i], "batch get of %q", keys[i])
	}
	assert.Nil(t, got[count], "batch get of a missing key")
	assert.Equal(t, values[7], got[count+1], "batch get of a key for the second time")

	check(t, c.BatchDelete(t.Context(), keys[:count-1]))
	wantKeys(t, c, string(keys[count-1]))
}

// ttlIsReportedAndKept writes keys with and without a time to live (in seconds; 0 means none). A
// put without a time to live clears the existing one on the key "reborn".
func ttlIsReportedAndKept(t *testing.T, c *rawkv.Client) {
	check(t, c.PutWithTTL(t.Context(), []byte("mortal"), []byte("v"), 1000))
	check(t, c.Put(t.Context(), []byte("immortal"), []byte("v")))
	check(t, c.PutWithTTL(t.Context(), []byte("reborn"), []byte("v"), 1000))
	check(t, c.Put(t.Context(), []byte("reborn"), []byte("v")))
	check(t, c.BatchPutWithTTL(t.Context(), keysOf("b1", "b2", "b3"), keysOf("v", "v", ""), []uint64{2000, 0, 3000}))
	check(t, c.PutWithTTL(t.Context(), []byte("empty"), nil, 1000))

	for key, want := range map[string]uint64{
		"mortal": 1000, "immortal": 0, "reborn": 0, "b1": 2000, "b2": 0, "b3": 3000, "empty": 1000,
	} {
		ttl, err := c.GetKeyTTL(t.Context(), []byte(key))
		check(t, err)
		if !assert.NotNil(t, ttl, "time to live of %q, there is no such key", key) {
			continue
		}
		require.LessOrEqual(t, *ttl, want, "time to live of %q", key)
		const maxElapsed = 30 // seconds since the put
		assert.GreaterOrEqual(t, *ttl+maxElapsed, want, "time to live of %q", key)
		value, err := c.Get(t.Context(), []byte(key))
		check(t, err)
		wantValue := "v"
		if key == "b3" || key == "empty" {
			wantValue = ""
		}
		assert.Equal(t, wantValue, string(value), "value of %q, which has a time to live", key)
	}
	ttl, err := c.GetKeyTTL(t.Context(), []byte("missing"))
	check(t, err)
	assert.Nil(t, ttl, "time to live of a missing key")
}

// expiredKeyIsGone makes keys a and b expire after a second, while c remains.
func expiredKeyIsGone(t *testing.T, c *rawkv.Client) {
	check(t, c.PutWithTTL(t.Context(), []byte("a"), []byte("v"), 1))
	check(t, c.BatchPutWithTTL(t.Context(), keysOf("b", "c"), keysOf("v", "v"), []uint64{1, 1000}))
	eventually(t, 10*time.Second, "keys with a time to live of 1 s are gone", func() bool {
		return len(scanAll(t, c)) == 1
	})
	value, err := c.Get(t.Context(), []byte("a"))
	check(t, err)
	assert.Nil(t, value, "get of an expired key")
	values, err := c.BatchGet(t.Context(), keysOf("a", "b", "c"))
	check(t, err)
	assert.Nil(t, values[0])
	assert.Nil(t, values[1])
	assert.Equal(t, "v", string(values[2]))
	ttl, err := c.GetKeyTTL(t.Context(), []byte("a"))
	check(t, err)
	assert.Nil(t, ttl, "time to live of an expired key")
	c.SetAtomicForCAS(true)
	previous, swapped, err := c.CompareAndSwap(t.Context(), []byte("b"), nil, []byte("new"))
	check(t, err)
	require.True(t, swapped)
	assert.Nil(t, previous)
}

func deleteRange(t *testing.T, c *rawkv.Client) {
	put(t, c, "a", "b", "b0", "c", "d", "e")
	check(t, c.Put(t.Context(), []byte("b"), []byte("v"), rawkv.SetColumnFamily("write")))
	check(t, c.DeleteRange(t.Context(), []byte("b"), []byte("d")))
	wantKeys(t, c, "a", "d", "e")

	check(t, c.DeleteRange(t.Context(), []byte("d"), []byte("d")))
	wantKeys(t, c, "a", "d", "e")

	check(t, c.DeleteRange(t.Context(), nil, []byte("b")))
	wantKeys(t, c, "d", "e")

	value, err := c.Get(t.Context(), []byte("b"), rawkv.SetColumnFamily("write"))
	check(t, err)
	assert.Equal(t, "v", string(value), "delete range of one column family took a key of another")
}

func scan(t *testing.T, c *rawkv.Client) {
	put(t, c, "a", "b", "c", "d", "e")
	for _, test := range []struct {
		start, end string
		limit      int
		want       string // the keys, one letter each
	}{
		{"", "", 100, "abcde"},
		{"", "", 3, "abc"},
		{"b", "", 100, "bcde"},
		{"b", "d", 100, "bc"},
		{"b", "d", 1, "b"},
		{"", "c", 100, "ab"},
		{"a0", "d0", 100, "bcd"},
		{"c", "c", 100, ""},
		{"d", "b", 100, ""},
		{"x", "", 100, ""},
		{"", "", 0, ""},
		{"", "", 10240, "abcde"}, // the client's maximum limit
	} {
		keys, values, err := c.Scan(t.Context(), []byte(test.start), []byte(test.end), test.limit)
		check(t, err)
		assert.Equal(t, test.want, string(bytes.Join(keys, nil)),
			"scan [%q, %q) limit %d", test.start, test.end, test.limit)
		for i, value := range values {
			assert.Equal(t, "value of "+string(keys[i]), string(value), "scan [%q, %q)", test.start, test.end)
		}
		keys, values, err = c.Scan(t.Context(), []byte(test.start), []byte(test.end), test.limit, rawkv.ScanKeyOnly())
		check(t, err)
		assert.Equal(t, test.want, string(bytes.Join(keys, nil)), "scan of keys [%q, %q)", test.start, test.end)
		assert.False(t, slices.ContainsFunc(values, func(value []byte) bool { return len(value) > 0 }),
			"got the values %q", values)
	}
	_, _, err := c.Scan(t.Context(), nil, nil, rawkv.MaxRawKVScanLimit+1)
	assert.Error(t, err, "scan with a limit above the client's: got no error")
}

func reverseScan(t *testing.T, c *rawkv.Client) {
	put(t, c, "a", "b", "c", "d", "e")
	for _, test := range []struct {
		start, end string
		limit      int
		want       string // the keys, one letter each
	}{
		{"z", "", 100, "edcba"},
		{"z", "", 2, "ed"},
		{"e", "", 100, "dcba"},
		{"e", "b", 100, "dcb"},
		{"e", "b", 2, "dc"},
		{"e0", "a0", 100, "edcb"},
		{"c", "c", 100, ""},
		{"b", "d", 100, ""},
		{"a", "", 100, ""},
	} {
		keys, values, err := c.ReverseScan(t.Context(), []byte(test.start), []byte(test.end), test.limit)
		check(t, err)
		assert.Equal(t, test.want, string(bytes.Join(keys, nil)),
			"reverse scan from %q down to %q limit %d", test.start, test.end, test.limit)
		for i, value := range values {
			assert.Equal(t, "value of "+string(keys[i]), string(value), "reverse scan from %q", test.start)
		}
		keys, values, err = c.ReverseScan(t.Context(), []byte(test.start), []byte(test.end), test.limit,
			rawkv.ScanKeyOnly())
		check(t, err)
		assert.Equal(t, test.want, string(bytes.Join(keys, nil)), "reverse scan of keys from %q", test.start)
		assert.False(t, slices.ContainsFunc(values, func(value []byte) bool { return len(value) > 0 }),
			"reverse scan of keys only, got the values %q", values)
	}
}

func columnFamilies(t *testing.T, c *rawkv.Client) {
	for _, family := range families {
		in := rawkv.SetColumnFamily(family)
		check(t, c.Put(t.Context(), []byte("k"), []byte(family), in))
		check(t, c.BatchPut(t.Context(), keysOf("only in "+family), keysOf(family), in))
	}
	for _, family := range families {
		in := rawkv.SetColumnFamily(family)
		value, err := c.Get(t.Context(), []byte("k"), in)
		check(t, err)
		assert.Equal(t, family, string(value))
		keys, _, err := c.Scan(t.Context(), nil, nil, 100, in)
		check(t, err)
		assert.Equal(t, "k,only in "+family, string(bytes.Join(keys, []byte(","))))
	}
	value, err := c.Get(t.Context(), []byte("k"))
	check(t, err)
	assert.Equal(t, "default", string(value), "get without a column family")

	check(t, c.BatchDelete(t.Context(), keysOf("k"), rawkv.SetColumnFamily("lock")))
	c.SetColumnFamily("lock")
	defer c.SetColumnFamily("")
	value, err = c.Get(t.Context(), []byte("k"))
	check(t, err)
	assert.Nil(t, value, "get from lock after a delete there")
	value, err = c.Get(t.Context(), []byte("k"), rawkv.SetColumnFamily("write"))
	check(t, err)
	assert.Equal(t, "write", string(value), "get from write after a delete from lock")
}

// compareAndSwap runs a sequence of swaps on one key. nil stands for a missing key, which is
// different from a key with an empty value.
func compareAndSwap(t *testing.T, c *rawkv.Client) {
	key := []byte("k")
	_, _, err := c.CompareAndSwap(t.Context(), key, nil, []byte("1"))
	assert.Error(t, err, "swap by a client that is not in atomic mode: got no error")
	c.SetAtomicForCAS(true)
	for _, step := range []struct {
		expected, value []byte
		swapped         bool
		previous        []byte
	}{
		{expected: []byte("1"), value: []byte("x"), swapped: false, previous: nil},
		{expected: nil, value: []byte("1"), swapped: true, previous: nil},
		{expected: nil, value: []byte("x"), swapped: false, previous: []byte("1")},
		{expected: []byte("0"), value: []byte("x"), swapped: false, previous: []byte("1")},
		{expected: []byte("1"), value: []byte("2"), swapped: true, previous: []byte("1")},
		{expected: []byte("2"), value: []byte{}, swapped: true, previous: []byte("2")},
		{expected: nil, value: []byte("x"), swapped: false, previous: []byte{}},
		{expected: []byte{}, value: []byte("3"), swapped: true, previous: []byte{}},
	} {
		previous, swapped, err := c.CompareAndSwap(t.Context(), key, step.expected, step.value)
		check(t, err)
		assert.Equal(t, step.swapped, swapped, "swap %#v for %q", step.expected, step.value)
		assert.Equal(t, step.previous, previous, "swap %#v for %q", step.expected, step.value)
		assert.Equal(t, step.previous == nil, previous == nil, "swap %#v for %q", step.expected, step.value)
	}
	value, err := c.Get(t.Context(), key)
	check(t, err)
	assert.Equal(t, "3", string(value))

	// In another column family the key is still missing.
	in := rawkv.SetColumnFamily("write")
	previous, swapped, err := c.CompareAndSwap(t.Context(), key, nil, []byte("1"), in)
	check(t, err)
	require.True(t, swapped)
	assert.Nil(t, previous)
}

// compareAndSwapByMany increments one key from many goroutines. A non-atomic swap would lose an
// increment.
func compareAndSwapByMany(t *testing.T, c *rawkv.Client) {
	const goroutines, increments = 8, 40
	key := []byte("counter")
	c.SetAtomicForCAS(true)
	check(t, c.Put(t.Context(), key, []byte("0")))
	// increment retries until its swap succeeds.
	increment := func() error {
		for {
			old, err := c.Get(t.Context(), key)
			if err != nil {
				return err
			}
			var n int
			if _, err := fmt.Sscan(string(old), &n); err != nil {
				return fmt.Errorf("the counter is %q: %w", old, err)
			}
			_, swapped, err := c.CompareAndSwap(t.Context(), key, old, fmt.Append(nil, n+1))
			if err != nil || swapped {
				return err
			}
		}
	}
	together(t, goroutines, func(int) error {
		for range increments {
			if err := increment(); err != nil {
				return err
			}
		}
		return nil
	})
	value, err := c.Get(t.Context(), key)
	check(t, err)
	assert.Equal(t, fmt.Sprint(goroutines*increments), string(value))
}

func checksum(t *testing.T, c *rawkv.Client) {
	table := crc64.MakeTable(crc64.ECMA)
	expected := func(keys ...string) (sum rawkv.RawChecksum) {
		for _, key := range keys {
			pair := key + "value of " + key
			sum.Crc64Xor ^= crc64.Checksum([]byte(pair), table)
			sum.TotalKvs++
			sum.TotalBytes += uint64(len(pair))
		}
		return sum
	}
	put(t, c, "a", "b", "c", "d")
	for _, test := range []struct {
		start, end string
		want       rawkv.RawChecksum
	}{
		{"", "", expected("a", "b", "c", "d")},
		{"b", "d", expected("b", "c")},
		{"c", "", expected("c", "d")},
		{"x", "", expected()},
		{"c", "c", expected()},
	} {
		got, err := c.Checksum(t.Context(), []byte(test.start), []byte(test.end))
		check(t, err)
		assert.Equal(t, test.want, got, "checksum of [%q, %q)", test.start, test.end)
	}
}

func largeValues(t *testing.T, c *rawkv.Client) {
	for _, size := range []int{64 << 10, 1 << 20, 5 << 20} {
		value := bytes.Repeat([]byte("0123456789abcdef"), size/16)
		check(t, c.Put(t.Context(), []byte("large"), value))
		got, err := c.Get(t.Context(), []byte("large"))
		check(t, err)
		assert.Equal(t, value, got)
	}
}

// tooLargeAResult reads 40 MiB in one request. A store may reject it but must not return a partial
// result, which the client would mistake for a complete one.
func tooLargeAResult(t *testing.T, c *rawkv.Client) {
	const count, size = 10, 4 << 20
	for i := range count {
		check(t, c.Put(t.Context(), fmt.Appendf(nil, "large-%d", i), bytes.Repeat([]byte{byte('0' + i)}, size)))
	}
	begin := time.Now()
	keys, _, err := c.Scan(t.Context(), nil, nil, 100)
	if err == nil {
		assert.Len(t, keys, count)
	}
	assert.LessOrEqual(t, time.Since(begin), 10*time.Second)
	keys, _, err = c.Scan(t.Context(), nil, nil, 100, rawkv.ScanKeyOnly())
	check(t, err)
	assert.Len(t, keys, count, "scan of the keys alone")
}

// badInput checks that invalid requests fail immediately with a one-line error and have no effect.
// If a store made the client retry, the error would take twenty seconds to appear.
func badInput(t *testing.T, c *rawkv.Client) {
	put(t, c, "a")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	nowhere := rawkv.SetColumnFamily("nowhere")
	for name, try := range map[string]func() error{
		"put of an empty key":           func() error { return c.Put(ctx, nil, []byte("v")) },
		"get of an empty key":           func() error { _, err := c.Get(ctx, nil); return err },
		"delete of an empty key":        func() error { return c.Delete(ctx, nil) },
		"put of a key of 1 MiB":         func() error { return c.Put(ctx, make([]byte, 1<<20), nil) },
		"put of a value of 7 MiB":       func() error { return c.Put(ctx, []byte("k"), make([]byte, 7<<20)) },
		"put into no column family":     func() error { return c.Put(ctx, []byte("k"), nil, nowhere) },
		"get from no column family":     func() error { _, err := c.Get(ctx, []byte("k"), nowhere); return err },
		"delete range from end to head": func() error { return c.DeleteRange(ctx, []byte("z"), []byte("a")) },
		"batch get from no column family": func() error {
			_, err := c.BatchGet(ctx, keysOf("a"), nowhere)
			return err
		},
		"scan of no column family": func() error {
			_, _, err := c.Scan(ctx, nil, nil, 10, nowhere)
			return err
		},
		"batch put with one empty key": func() error { return c.BatchPut(ctx, keysOf("b", ""), keysOf("v", "v")) },
	} {
		err := try()
		switch {
		case err == nil:
			t.Errorf("%s: got no error", name)
		case ctx.Err() != nil:
			t.Fatalf("%s: the client was still at it after 10 s: %v", name, err)
		case strings.Contains(err.Error(), "\n"):
			t.Errorf("%s: the error has more than one line: %v", name, err)
		}
	}
	wantKeys(t, c, "a")
}

func manyGoroutines(t *testing.T, c *rawkv.Client) {
	const goroutines, keys = 64, 20
	together(t, goroutines, func(g int) error {
		for i := range keys {
			key := fmt.Appendf(nil, "goroutine-%02d-%02d", g, i)
			if err := c.Put(t.Context(), key, key); err != nil {
				return err
			}
			value, err := c.Get(t.Context(), key)
			if err != nil {
				return err
			}
			if !bytes.Equal(value, key) {
				return fmt.Errorf("get %q right after its put: got %q", key, value)
			}
		}
		return nil
	})
	assert.Len(t, scanAll(t, c), goroutines*keys)
}

// together runs f(0) to f(n-1) concurrently and reports each error.
func together(t *testing.T, n int, f func(i int) error) {
	t.Helper()
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() {
			assert.NoError(t, f(i), "goroutine %d", i)
		})
	}
	group.Wait()
}

// put writes each key with the value "value of KEY".
func put(t *testing.T, c *rawkv.Client, keys ...string) {
	t.Helper()
	for _, key := range keys {
		check(t, c.Put(t.Context(), []byte(key), []byte("value of "+key)))
	}
}

// wantKeys checks which keys the store contains.
func wantKeys(t *testing.T, c *rawkv.Client, want ...string) {
	t.Helper()
	assert.Equal(t, want, scanAll(t, c))
}

// scanAll returns every key in the default column family.
func scanAll(t *testing.T, c *rawkv.Client) []string {
	t.Helper()
	keys, _, err := c.Scan(t.Context(), nil, nil, rawkv.MaxRawKVScanLimit, rawkv.ScanKeyOnly())
	check(t, err)
	var names []string
	for _, key := range keys {
		names = append(names, string(key))
	}
	return names
}

func keysOf(names ...string) [][]byte {
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, []byte(name))
	}
	return keys
}

func check(t *testing.T, err error) {
	t.Helper()
	require.NoError(t, err)
}

// eventually polls done until it returns true, and fails the test on timeout. It is for changes
// that the servers make on their own schedule, since a test can't set their clocks.
func eventually(t *testing.T, timeout time.Duration, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for !done() {
		require.False(t, time.Now().After(deadline), "not within %v, %s", timeout, what)
		time.Sleep(50 * time.Millisecond)
	}
}
