// This test sends random requests, both valid and invalid, while time passes and the storage
// occasionally fails. It checks each response against a model that keeps the pairs in maps.
//
// Most cases are small. In a few large cases, Case.Scale(0, n) returns a number up to n instead
// of 0. These cases use long lists and long values to expose hard-coded limits in the service.

package stage1b_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

func TestGeneratedRequests(t *testing.T) {
	const seeds, requestsPerCase = 40, 70
	explain.Generate(t, "1b", seeds, func(c *explain.Case) {
		g := &generator{
			harness: newHarness(c, roundTrip),
			c:       c,
			model:   map[string]map[string]entry{"": {}, "lock": {}, "write": {}},
		}
		for range c.Steps(requestsPerCase) {
			if c.OneIn(6) {
				second := g.clockOffset.Add(1)
				g.step("second %d", second)
			}
			g.cf = explain.Pick(c, "", "", "", "", "", "", "lock", "write")
			g.invalid = false
			g.injectFault()
			// The more often a kind of request is listed, the more often it is drawn.
			sendRequest := explain.Pick(c,
				g.put, g.get, g.batchPut, g.batchPut, g.batchGet, g.scan, g.scan, g.scan,
				g.swap, g.swap, g.delete, g.ttl)
			sendRequest()
		}

		// At the end, each column family must contain exactly the model's live pairs.
		g.store.heal()
		for _, cf := range slices.Sorted(maps.Keys(g.model)) {
			g.cf = cf
			all := query{cf: g.cf, limit: raw.MaxScanLimit}
			want, _ := g.pairs(all)
			g.rule = roundTrip
			g.requireScan(all, want...)
		}
	})
}

// generator generates random requests. Each of its methods put, get, scan and so on draws the
// arguments for one request, sends it, checks the response, and updates the model.
type generator struct {
	*harness
	c     *explain.Case
	model map[string]map[string]entry // by column family and key; includes expired pairs

	// The current request.
	cf      string
	invalid bool // one of the request's arguments is invalid
}

// entry is the value of a key in the model.
type entry struct {
	value   string
	expires int64 // the value of clockOffset at which the pair expires; 0 means never
}

// live returns the model's entry for a key, unless the key is missing or has expired.
func (g *generator) live(key string) (entry, bool) {
	e, has := g.model[g.cf][key]
	expired := e.expires != 0 && g.clockOffset.Load() >= e.expires
	if !has || expired {
		return entry{}, false
	}
	return e, true
}

// set writes a pair to the model.
func (g *generator) set(key, value string, ttl uint64) {
	e := entry{value: value}
	if ttl != raw.NoTTL {
		e.expires = g.clockOffset.Load() + int64(ttl)
	}
	g.model[g.cf][key] = e
}

var generatedKeys = []string{"a", "b", "a\x00", "ab", "\x00", "\xff", strings.Repeat("k", raw.MaxKeySize)}

// key draws a key. Occasionally it draws an invalid one and sets g.invalid.
func (g *generator) key() string {
	if g.c.OneIn(40) {
		g.invalid = true
		return explain.Pick(g.c, "", strings.Repeat("k", raw.MaxKeySize+1))
	}
	return explain.Pick(g.c, generatedKeys...)
}

// keys draws one to four keys. In a large case, they are preceded by up to 1100 more.
func (g *generator) keys() (keys []string) {
	for i := range g.c.Scale(0, 1100) {
		keys = append(keys, fmt.Sprintf("a-%04d", i))
	}
	for range 1 + g.c.IntN(4) {
		keys = append(keys, g.key())
	}
	return keys
}

// repeatedKeys returns nothing in a small case. In a large case, it repeats the keys of small live
// pairs many times, so that a result can have more pairs than any scan returns.
func (g *generator) repeatedKeys() (keys []string) {
	var small []string
	for _, key := range slices.Sorted(maps.Keys(g.model[g.cf])) {
		if e, has := g.live(key); has && len(key)+len(e.value) < 100 {
			small = append(small, key)
		}
	}
	n := g.c.Scale(0, raw.MaxScanLimit+1)
	for len(small) > 0 && len(keys) < n {
		keys = append(keys, small...)
	}
	return keys
}

// bounds draws a range. Occasionally it draws an inverted one and sets g.invalid.
func (g *generator) bounds() (lower, upper string) {
	lower = g.bound()
	upper = g.bound()
	if upper == "" || lower <= upper {
		return lower, upper
	}
	g.invalid = g.c.OneIn(4)
	if g.invalid {
		return lower, upper
	}
	return upper, lower
}

// bound returns a key, or "" to leave that side unbounded.
func (g *generator) bound() string {
	key := explain.Pick(g.c, generatedKeys...)
	return explain.Pick(g.c, "", key)
}

// value draws one of a few values. The last two look like the suffix that the service appends to a
// stored value: the flags alone, and an expiry time plus the flags.
func (g *generator) value() string {
	return explain.Pick(g.c, "1", "", "12", "\x00", "\x00\x00\x00\x00\x00\x00\x00\x01\x01")
}

// anyValue is like value, but its result may be long in a large case.
func (g *generator) anyValue() string { return strings.Repeat("v", g.c.Scale(0, 70_000)) + g.value() }

// timeToLive draws a TTL. Occasionally it draws one that is too long and sets g.invalid.
func (g *generator) timeToLive() uint64 {
	if g.c.OneIn(40) {
		g.invalid = true
		return raw.MaxTTL + 1
	}
	return explain.Pick[uint64](g.c, raw.NoTTL, raw.NoTTL, 1, 2, raw.MaxTTL)
}

// injectFault clears the previous fault. For one request in eight, it injects a new one.
func (g *generator) injectFault() {
	g.store.heal()
	if !g.c.OneIn(8) {
		return
	}
	switch g.c.IntN(4) {
	case 0:
		g.store.getErr, g.store.itErr = errDisk, errDisk
		g.step("all reads in the next request fail")
	case 1:
		g.store.writeErr = errDisk
		g.step("the next request's write fails")
	default:
		g.store.breakAt = 1 + g.c.IntN(3)
		g.step("move %d of the next request's iterator fails", g.store.breakAt)
	}
}

// succeeded runs the checks common to all requests and reports whether the request succeeded. A
// request must fail if and only if it is invalid or the storage failed. Afterwards, a failure cites
// no rule until the caller sets one.
func (g *generator) succeeded(f failure) bool {
	count, _ := g.store.counted()
	check := func(rule explain.Rule, ok bool, want string, got any) {
		g.rule = rule
		if !ok {
			g.fail(want, fmt.Sprint(got))
		}
	}
	writeFailed := count.writes > 0 && g.store.writeErr != nil
	storageFailed := count.faults > 0 || writeFailed
	if g.invalid {
		refused := f.any() && count.writes == 0
		check(bounded, refused, "an error, and no write", fmt.Sprintf("%v, %d writes", f, count.writes))
	}
	if storageFailed {
		check(reported, f.any(), "an error", f)
	}
	if !g.invalid && !storageFailed {
		check(explain.NoRule, !f.any(), "no error", f)
	}
	check(oneSnapshot, count.snapshots <= 1, "at most 1 snapshot", count.snapshots)
	check(oneBatch, count.writes <= 1, "at most 1 write", count.writes)
	g.requireAllClosed()
	g.rule = explain.NoRule
	return !f.any()
}

func (g *generator) put() {
	key := g.key()
	value := g.anyValue()
	ttl := g.timeToLive()
	g.step("RawPut(%s%s, %s, ttl %d)", inCF(g.cf), q(key), q(value), ttl)
	r, err := g.kv.RawPut(g.ctx(), &kvrpcpb.RawPutRequest{Cf: g.cf, Key: []byte(key), Value: []byte(value), Ttl: ttl})
	if g.succeeded(failureOf(r, err)) {
		g.set(key, value, ttl)
	}
}

func (g *generator) batchPut() {
	request := &kvrpcpb.RawBatchPutRequest{Cf: g.cf}
	for _, key := range g.keys() {
		request.Pairs = append(request.Pairs, &kvrpcpb.KvPair{Key: []byte(key), Value: []byte(g.value())})
	}

	// A valid request has no TTL, one TTL for all pairs, or one per pair. With n pairs, a list of 2
	// or n+1 TTLs is therefore usually invalid.
	n := len(request.Pairs)
	count := explain.Pick(g.c, 0, 0, 1, 1, n, n, n, 2, n+1)
	for i := range count {
		// Only the last five TTLs are drawn at random; otherwise a long list would almost always
		// contain an invalid one. The rest are 1 second for the first half of the pairs and 2
		// seconds for the second half.
		if i < count-5 {
			half := n / 2
			request.Ttls = append(request.Ttls, uint64(1+i/half))
		} else {
			request.Ttls = append(request.Ttls, g.timeToLive())
		}
	}
	if count > 1 && count != n {
		g.invalid = true
	}

	g.step("RawBatchPut(%s%s, ttls %v)", inCF(g.cf), list(plain(request.Pairs)), request.Ttls)
	r, err := g.kv.RawBatchPut(g.ctx(), request)
	if !g.succeeded(failureOf(r, err)) {
		return
	}
	ttls := request.Ttls
	if len(ttls) == 0 {
		ttls = []uint64{raw.NoTTL}
	}
	for i, p := range plain(request.Pairs) {
		g.set(p.k, p.v, ttls[i%len(ttls)]) // a single TTL applies to all pairs
	}
}

func (g *generator) delete() {
	if g.c.OneIn(3) {
		g.deleteRange()
	} else {
		g.batchDelete()
	}
}

func (g *generator) deleteRange() {
	lower, upper := g.bounds()
	f := g.tryDeleteRange(g.cf, lower, upper)
	if g.succeeded(f) {
		maps.DeleteFunc(g.model[g.cf], func(key string, _ entry) bool { return inRange(key, lower, upper) })
	}
}

func (g *generator) batchDelete() {
	keys := g.keys()
	f := g.tryBatchDelete(g.cf, keys...)
	if g.succeeded(f) {
		for _, key := range keys {
			delete(g.model[g.cf], key)
		}
	}
}

// inRange reports whether key is in [lower, upper). An empty upper means no upper bound.
func inRange(key, lower, upper string) bool {
	return key >= lower && (upper == "" || key < upper)
}

func (g *generator) get() {
	key := g.key()
	want, has := g.live(key)
	got, found, f := g.harness.get(g.cf, key)
	if !g.succeeded(f) {
		return
	}
	if got != want.value || found != has {
		g.rule = roundTrip
		g.fail(describe(want.value, has, f), describe(got, found, f))
	}
}

func (g *generator) ttl() {
	key := g.key()
	e, has := g.live(key)
	want := uint64(max(0, e.expires-g.clockOffset.Load())) // 0 if the pair is missing or never expires
	g.step("RawGetKeyTTL(%s%s)", inCF(g.cf), q(key))
	r, err := g.kv.RawGetKeyTTL(g.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Cf: g.cf, Key: []byte(key)})
	if !g.succeeded(failureOf(r, err)) {
		return
	}
	found := !r.GetNotFound()
	if r.GetTtl() != want || found != has {
		g.fail(fmt.Sprintf("ttl %d, not_found %v", want, !has),
			fmt.Sprintf("ttl %d, not_found %v", r.GetTtl(), r.GetNotFound()))
	}
}

func (g *generator) batchGet() {
	keys := append(g.repeatedKeys(), g.keys()...)
	var want []pair
	for _, key := range keys {
		if e, has := g.live(key); has {
			want = append(want, pair{key, e.value})
		}
	}
	got, f := g.harness.batchGet(g.cf, keys...)
	if g.succeeded(f) {
		g.rule = roundTrip
		g.requirePairs(want, got)
	}
}

// pairs returns the result of a scan and the number of stored pairs the scan may visit. A scan
// might not notice that it has reached its limit until the next live pair.
func (g *generator) pairs(s query) (result []pair, visited int) {
	keys := slices.Sorted(maps.Keys(g.model[s.cf]))
	lower := s.start
	upper := s.end
	if s.reverse {
		lower, upper = upper, lower
		slices.Reverse(keys)
	}
	for _, key := range keys {
		if len(result) > int(s.limit) {
			break
		}
		if !inRange(key, lower, upper) {
			continue
		}
		visited++
		e, has := g.live(key)
		if !has {
			continue
		}
		if s.keyOnly {
			e.value = ""
		}
		result = append(result, pair{key, e.value})
	}
	if len(result) > int(s.limit) {
		return result[:s.limit], visited
	}
	return result, visited + 1 // one more move finds the end of the range
}

func (g *generator) scan() {
	s := query{cf: g.cf, keyOnly: g.c.OneIn(4), reverse: g.c.OneIn(2)}
	s.start, s.end = g.bounds()
	if s.reverse {
		s.start, s.end = s.end, s.start
	}
	s.limit = explain.Pick[uint32](g.c, 9, 1, 2, 3, 1, 2, 9, 0, raw.MaxScanLimit, raw.MaxScanLimit+1)
	if s.limit < raw.MaxScanLimit {
		s.limit += uint32(g.c.Scale(0, 1090))
	}
	if s.limit > raw.MaxScanLimit {
		g.invalid = true
	}

	want, visited := g.pairs(s)
	got, f := g.harness.scan(s)
	if !g.succeeded(f) {
		return
	}
	g.rule = exactScan
	g.requirePairs(want, got)
	if count, _ := g.store.counted(); count.moves > visited {
		g.rule = cheap
		g.fail(fmt.Sprintf("at most %d iterator moves", visited), fmt.Sprint(count.moves))
	}
}

func (g *generator) swap() {
	s := swap{key: g.key(), value: g.anyValue(), ttl: g.timeToLive(), absent: g.c.OneIn(3)}
	g.cf = "" // the swap type has no column family field
	e, _ := g.live(s.key)
	s.previous = explain.Pick(g.c, e.value, g.value())
	g.checkSwap(s)

	// For a long value, also try an expected value that differs only in its last byte.
	if e, _ := g.live(s.key); len(e.value) > 100 {
		g.store.heal()
		g.invalid = false
		g.checkSwap(swap{key: s.key, previous: e.value[:len(e.value)-1] + "?"})
	}
}

// checkSwap sends a compare-and-swap, checks the response against the model, and updates the model.
func (g *generator) checkSwap(s swap) {
	e, has := g.live(s.key)
	holds := has && e.value == s.previous // whether the swap's condition is true
	if s.absent {
		holds = !has
	}
	// q truncates long values in the strings below, so the values are also compared in full.
	const text = "succeed %v, previous_not_exist %v, previous_value %s"
	r, f := g.harness.swap(s)
	if !g.succeeded(f) {
		return
	}
	want := fmt.Sprintf(text, holds, !has, q(e.value))
	got := fmt.Sprintf(text, r.GetSucceed(), r.GetPreviousNotExist(), q(string(r.GetPreviousValue())))
	if got != want || string(r.GetPreviousValue()) != e.value {
		g.fail(want, got)
	}
	if holds {
		g.set(s.key, s.value, s.ttl)
	}
}
