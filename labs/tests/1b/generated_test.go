// Generated requests, valid or not, while time passes and the storage fails now and then. They are
// compared with maps.

package stage1b_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/kv/raw"
	"tinykv/labs/tests/explain"
	"tinykv/proto/kvrpcpb"
)

func TestGeneratedRequests(t *testing.T) {
	explain.Generate(t, "1b", 40, func(c *explain.Case) {
		g := &generator{
			harness: newHarness(c, roundTrip),
			c:       c,
			model:   map[string]map[string]entry{"": {}, "lock": {}, "write": {}},
		}
		for range c.Steps(70) {
			if c.OneIn(6) {
				g.step("second %d", g.clockOffset.Add(1))
			}
			g.cf = explain.Pick(c, "", "", "", "", "", "", "lock", "write")
			g.invalid = false
			g.injectFault()
			explain.Pick(c, g.put, g.get, g.batchPut, g.batchPut, g.batchGet, g.scan, g.scan, g.scan, g.swap,
				g.swap, g.delete, g.ttl)()
		}
		g.store.heal()
		for _, g.cf = range slices.Sorted(maps.Keys(g.model)) {
			all := query{cf: g.cf, limit: raw.MaxScanLimit}
			want, _ := g.pairs(all)
			g.rule = roundTrip
			g.requireScan(all, want...)
		}
	})
}

// generator makes requests of any kind.
type generator struct {
	*harness
	c     *explain.Case
	model map[string]map[string]entry // by column family and key, expired pairs included

	// The current request.
	cf      string
	invalid bool // one of its arguments is
}

type entry struct {
	value   string
	expires int64 // 0: never
}

func (g *generator) live(key string) (entry, bool) {
	if e, has := g.model[g.cf][key]; has && (e.expires == 0 || g.clockOffset.Load() < e.expires) {
		return e, true
	}
	return entry{}, false
}

func (g *generator) set(key, value string, ttl uint64) {
	e := entry{value: value}
	if ttl != raw.NoTTL {
		e.expires = g.clockOffset.Load() + int64(ttl)
	}
	g.model[g.cf][key] = e
}

var generatedKeys = []string{"a", "b", "a\x00", "ab", "\x00", "\xff", strings.Repeat("k", raw.MaxKeySize)}

func (g *generator) key() string {
	if g.c.OneIn(40) {
		g.invalid = true
		return explain.Pick(g.c, "", strings.Repeat("k", raw.MaxKeySize+1))
	}
	return explain.Pick(g.c, generatedKeys...)
}

func (g *generator) keys() (keys []string) {
	for i := range g.c.Scale(0, 1100) {
		keys = append(keys, fmt.Sprintf("a-%04d", i))
	}
	for range 1 + g.c.IntN(4) {
		keys = append(keys, g.key())
	}
	return keys
}

// repeatedKeys returns nothing in a small case. In a large case it lists the keys of small live
// pairs again and again, so that a result can have more pairs than any scan.
func (g *generator) repeatedKeys() (keys []string) {
	var small []string
	for _, key := range slices.Sorted(maps.Keys(g.model[g.cf])) {
		if e, has := g.live(key); has && len(key)+len(e.value) < 100 {
			small = append(small, key)
		}
	}
	for n := g.c.Scale(0, raw.MaxScanLimit+1); len(small) > 0 && len(keys) < n; {
		keys = append(keys, small...)
	}
	return keys
}

// bounds returns a range, which is seldom inverted.
func (g *generator) bounds() (lower, upper string) {
	bound := func() string { return explain.Pick(g.c, "", explain.Pick(g.c, generatedKeys...)) }
	if lower, upper = bound(), bound(); upper != "" && lower > upper {
		if g.invalid = g.c.OneIn(4); !g.invalid {
			return upper, lower
		}
	}
	return lower, upper
}

// value returns one of few values. Some look like the end of the stored form.
func (g *generator) value() string {
	return explain.Pick(g.c, "1", "", "12", "\x00", "\x00\x00\x00\x00\x00\x00\x00\x01\x01")
}

// anyValue is like value, but may be long in a large case.
func (g *generator) anyValue() string { return strings.Repeat("v", g.c.Scale(0, 70_000)) + g.value() }

func (g *generator) timeToLive() uint64 {
	if g.c.OneIn(40) {
		g.invalid = true
		return raw.MaxTTL + 1
	}
	return explain.Pick[uint64](g.c, raw.NoTTL, raw.NoTTL, 1, 2, raw.MaxTTL)
}

func (s *spy) heal() {
	s.reset()
	s.snapErr = nil
	s.getErr = nil
	s.itErr = nil
	s.writeErr = nil
	s.breakAt = 0
}

func (g *generator) injectFault() {
	if g.store.heal(); !g.c.OneIn(8) {
		return
	}
	switch what := g.c.IntN(4); what {
	case 0:
		g.store.getErr, g.store.itErr = errDisk, errDisk
		g.step("all reads of the next request fail")
	case 1:
		g.store.writeErr = errDisk
		g.step("the write of the next request fails")
	default:
		g.store.breakAt = 1 + g.c.IntN(3)
		g.step("move %d of the next request's iterator fails", g.store.breakAt)
	}
}

// succeeded checks what all requests have in common, and reports whether this one has a result.
func (g *generator) succeeded(f failure, rule explain.Rule) bool {
	count, _ := g.store.counted()
	check := func(rule explain.Rule, ok bool, want string, got any) {
		if g.rule = rule; !ok {
			g.fail(want, fmt.Sprint(got))
		}
	}
	fault := count.faults > 0 || count.writes > 0 && g.store.writeErr != nil
	check(bounded, !g.invalid || f.any() && count.writes == 0,
		"an error, and no write", fmt.Sprintf("%v, %d writes", f, count.writes))
	check(reported, !fault || f.any(), "an error", f)
	check(rule, g.invalid || fault || !f.any(), "no error", f)
	check(oneSnapshot, count.snapshots <= 1, "at most 1 snapshot", count.snapshots)
	check(oneBatch, count.writes <= 1, "at most 1 write", count.writes)
	g.requireAllClosed()
	g.rule = rule
	return !f.any()
}

func (g *generator) put() {
	key := g.key()
	value := g.anyValue()
	ttl := g.timeToLive()
	g.step("RawPut(%s%s, %s, ttl %d)", inCF(g.cf), q(key), q(value), ttl)
	r, err := g.kv.RawPut(g.ctx(), &kvrpcpb.RawPutRequest{Cf: g.cf, Key: []byte(key), Value: []byte(value), Ttl: ttl})
	if g.succeeded(failureOf(r, err), roundTrip) {
		g.set(key, value, ttl)
	}
}

func (g *generator) batchPut() {
	request := &kvrpcpb.RawBatchPutRequest{Cf: g.cf}
	for _, key := range g.keys() {
		request.Pairs = append(request.Pairs, &kvrpcpb.KvPair{Key: []byte(key), Value: []byte(g.value())})
	}
	n := len(request.Pairs)
	count := explain.Pick(g.c, 0, 0, 1, 1, n, n, n, 2, n+1)
	for i := range count {
		if i < count-5 { // one of so many would be invalid
			request.Ttls = append(request.Ttls, uint64(1+i/(n/2)))
		} else {
			request.Ttls = append(request.Ttls, g.timeToLive())
		}
	}
	g.invalid = g.invalid || len(request.Ttls) > 1 && len(request.Ttls) != n
	g.step("RawBatchPut(%s%s, ttls %v)", inCF(g.cf), list(plain(request.Pairs)), request.Ttls)
	if g.succeeded(failureOf(g.kv.RawBatchPut(g.ctx(), request)), oneBatch) {
		ttls := request.Ttls
		if len(ttls) == 0 {
			ttls = []uint64{raw.NoTTL}
		}
		for i, p := range plain(request.Pairs) {
			g.set(p.k, p.v, ttls[i%len(ttls)])
		}
	}
}

func (g *generator) delete() {
	if g.c.OneIn(3) {
		if lower, upper := g.bounds(); g.succeeded(g.tryDeleteRange(g.cf, lower, upper), roundTrip) {
			maps.DeleteFunc(g.model[g.cf], func(k string, _ entry) bool {
				return k >= lower && (upper == "" || k < upper)
			})
		}
	} else if keys := g.keys(); g.succeeded(g.tryBatchDelete(g.cf, keys...), roundTrip) {
		maps.DeleteFunc(g.model[g.cf], func(k string, _ entry) bool { return slices.Contains(keys, k) })
	}
}

func (g *generator) get() {
	key := g.key()
	want, has := g.live(key)
	if got, found, f := g.harness.get(g.cf, key); g.succeeded(f, roundTrip) && (got != want.value || found != has) {
		g.fail(describe(want.value, has, f), describe(got, found, f))
	}
}

func (g *generator) ttl() {
	key := g.key()
	e, has := g.live(key)
	want := uint64(max(0, e.expires-g.clockOffset.Load()))
	g.step("RawGetKeyTTL(%s%s)", inCF(g.cf), q(key))
	r, err := g.kv.RawGetKeyTTL(g.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Cf: g.cf, Key: []byte(key)})
	if g.succeeded(failureOf(r, err), expires) && (r.GetTtl() != want || r.GetNotFound() == has) {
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
	if got, f := g.harness.batchGet(g.cf, keys...); g.succeeded(f, roundTrip) {
		g.requirePairs(want, got)
	}
}

// pairs returns the result of a scan, and how many stored pairs it may look at: it may check its
// limit at the next live one.
func (g *generator) pairs(s query) (result []pair, visited int) {
	keys := slices.Sorted(maps.Keys(g.model[s.cf]))
	lower := s.start
	upper := s.end
	if s.reverse {
		lower, upper = upper, lower
		slices.Reverse(keys)
	}
	for _, key := range keys {
		if key < lower || upper != "" && key >= upper || len(result) > int(s.limit) {
			continue
		}
		visited++
		if e, has := g.live(key); has && s.keyOnly {
			result = append(result, pair{key, ""})
		} else if has {
			result = append(result, pair{key, e.value})
		}
	}
	if len(result) > int(s.limit) {
		return result[:s.limit], visited
	}
	return result, visited + 1 // the end of the range
}

func (g *generator) scan() {
	s := query{cf: g.cf, keyOnly: g.c.OneIn(4), reverse: g.c.OneIn(2)}
	if s.start, s.end = g.bounds(); s.reverse {
		s.start, s.end = s.end, s.start
	}
	s.limit = explain.Pick[uint32](g.c, 9, 1, 2, 3, 1, 2, 9, 0, raw.MaxScanLimit, raw.MaxScanLimit+1)
	if s.limit < raw.MaxScanLimit {
		s.limit += uint32(g.c.Scale(0, 1090))
	}
	g.invalid = g.invalid || s.limit > raw.MaxScanLimit
	want, visited := g.pairs(s)
	if got, f := g.harness.scan(s); g.succeeded(f, exactScan) {
		g.requirePairs(want, got)
		if count, _ := g.store.counted(); count.moves > visited {
			g.rule = cheap
			g.fail(fmt.Sprintf("at most %d moves of the iterator", visited), fmt.Sprint(count.moves))
		}
	}
}

func (g *generator) swap() {
	s := swap{key: g.key(), value: g.anyValue(), ttl: g.timeToLive(), absent: g.c.OneIn(3)}
	g.cf = ""
	e, _ := g.live(s.key)
	s.previous = explain.Pick(g.c, e.value, g.value())
	g.checkSwap(s)
	if e, _ := g.live(s.key); len(e.value) > 100 { // the expected value differs only at its end
		g.store.heal()
		g.invalid = false
		g.checkSwap(swap{key: s.key, previous: e.value[:len(e.value)-1] + "?"})
	}
}

func (g *generator) checkSwap(s swap) {
	e, has := g.live(s.key)
	holds := s.absent != has && (s.absent || e.value == s.previous)
	const text = "succeed %v, previous_not_exist %v, previous_value %s"
	r, f := g.harness.swap(s)
	if !g.succeeded(f, atomicSwap) {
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
