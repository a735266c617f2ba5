// Package stage1b_test grades exercise 1b: the raw service, called over gRPC and backed by a
// storage that records its calls.
//
// The harness calls the service and records each call. A failure cites the rule from the handout
// and shows the most recent calls.
package stage1b_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// The rules from handout 1b.
var (
	oneSnapshot = explain.Rule{ID: "INV-1b.1",
		Says: "a request reads everything from one snapshot"}
	oneBatch = explain.Rule{ID: "INV-1b.2",
		Says: "a request writes everything in one batch: all or nothing"}
	notEmpty = explain.Rule{ID: "INV-1b.3",
		Says: "an empty value is a value. A missing key yields not_found, which is a result, not an error"}
	exactScan = explain.Rule{ID: "INV-1b.4",
		Says: "a scan returns the pairs in its range, in the requested direction, up to a maximum of limit pairs"}
	copies = explain.Rule{ID: "INV-1b.5",
		Says: "results are copies, because an iterator reuses its memory"}
	bounded = explain.Rule{ID: "INV-1b.6",
		Says: "invalid input returns an error and changes nothing"}
	reported = explain.Rule{ID: "INV-1b.7",
		Says: "storage errors are reported. A server never replaces them with an acknowledgement, not_found or a " +
			"truncated result"}
	atomicSwap = explain.Rule{ID: "INV-1b.8",
		Says: "compare-and-swap is atomic: no other write to its key happens between the read and the write"}
	closes = explain.Rule{ID: "INV-1b.9",
		Says: "a request closes everything it opened, on every path"}
	expires = explain.Rule{ID: "INV-1b.10",
		Says: "a pair counts as missing as soon as the clock reaches its expiry time"}
	answered = explain.Rule{ID: "INV-1b.11",
		Says: "each request in a BatchCommands frame gets one response, with the request's id and the matching type"}
	cheap = explain.Rule{ID: "INV-1b.12",
		Says: "a request reads no more than its response requires"}
	durable = explain.Rule{ID: "INV-1b.13",
		Says: "acknowledged writes survive a crash"}
	roundTrip = explain.Rule{ID: "INV-1b.14",
		Says: "a read returns what the last acknowledged write left in its column family"}
)

// testTimeout bounds every call and every wait for another goroutine. It is longer than the
// grader's limit, because only the grader can report the line where the service is looping or
// waiting.
const testTimeout = 2 * time.Minute

// harness holds a service under test and a record of the calls to it.
type harness struct {
	t           testing.TB
	rule        explain.Rule // the rule that the next failure cites
	store       *spy
	sweep       func(context.Context, *kvrpcpb.Context) (int, error) // deletes expired pairs
	kv          tikvpb.TikvClient
	clockOffset atomic.Int64 // how far the service's clock has advanced, in seconds
	steps       []string     // the calls so far, formatted for a failure message
}

// newHarness starts the service with an empty storage and connects to it over in-process gRPC.
func newHarness(t testing.TB, rule explain.Rule) *harness {
	t.Helper()
	h := &harness{t: t, rule: rule, store: newSpy()}
	const bufferBytes = 1 << 20
	lis := bufconn.Listen(bufferBytes)
	const startTime = 1_800_000_000 // seconds since 1970; the clock moves only when a test advances it
	clock := func() time.Time { return time.Unix(startTime+h.clockOffset.Load(), 0) }
	service := newService(h.store, clock)
	h.sweep = service.SweepExpired
	g := grpc.NewServer(service.GRPCOptions()...)
	service.Register(g)
	go g.Serve(lis)

	conn, err := grpc.NewClient("passthrough:///store",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20), grpc.MaxCallSendMsgSize(64<<20)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		service.Stop()
		g.Stop()
	})
	h.kv = tikvpb.NewTikvClient(conn)
	return h
}

// step records a call.
func (h *harness) step(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
}

// fail stops the test, reporting that the last call returned a wrong result.
func (h *harness) fail(want, got string, notes ...string) {
	h.t.Helper()
	const shown = 14 // the message shows only the last steps
	steps := h.steps
	if omitted := len(steps) - shown; omitted > 0 {
		steps = append([]string{fmt.Sprintf("(%d earlier steps)", omitted)}, steps[omitted:]...)
	}
	// When a spy iterator moves, it overwrites its previous key and value with "?".
	if strings.Contains(got, `"?`) && !strings.Contains(want, `"?`) {
		notes = append(notes,
			"? marks memory that an iterator has reused: results must be copies ("+copies.ID+")")
	}
	h.rule.Failed(h.t, strings.Join(steps, "\n"), want, got, notes...)
}

// failure is a request's error: a region error or error string in the response, or a gRPC status.
// Most tests accept any of these.
type failure struct {
	region *errorpb.Error
	text   string
	status error
}

// final reports whether a client gives up on this error instead of retrying. The only final region
// error is raft_entry_too_large.
func (f failure) final() bool {
	return f.any() && (f.region == nil || f.region.GetRaftEntryTooLarge() != nil)
}

// any reports whether the request failed.
func (f failure) any() bool { return f.region != nil || f.text != "" || f.status != nil }

func (f failure) String() string {
	switch {
	case f.status != nil:
		return "gRPC status: " + f.status.Error()
	case f.region != nil:
		return "region_error: " + oneLine(f.region)
	case f.text != "":
		return "error: " + f.text
	}
	return "no error"
}

// oneLine formats a message with single spaces.
func oneLine(message any) string { return strings.Join(strings.Fields(fmt.Sprint(message)), " ") }

// anyResponse is the response to any raw request.
type anyResponse interface{ GetRegionError() *errorpb.Error }

// failureOf extracts the error from a call's results.
func failureOf(r anyResponse, err error) failure {
	if err != nil {
		return failure{status: err}
	}
	f := failure{region: r.GetRegionError()}
	if e, ok := r.(interface{ GetError() string }); ok {
		f.text = e.GetError()
	}

	// A response with a list of pairs carries its error in one of the pairs.
	var listed []*kvrpcpb.KvPair
	switch r := r.(type) {
	case *kvrpcpb.RawScanResponse:
		listed = r.GetKvs()
	case *kvrpcpb.RawBatchScanResponse:
		listed = r.GetKvs()
	case *kvrpcpb.RawBatchGetResponse:
		listed = r.GetPairs()
	}
	for _, p := range listed {
		if p.GetError() != nil && f.text == "" {
			f.text = oneLine(p.GetError())
		}
	}
	return f
}

// ctx returns the context for one call.
func (h *harness) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	h.t.Cleanup(cancel)
	return ctx
}

// requireOK fails the test if a call returned an error.
func (h *harness) requireOK(f failure) {
	h.t.Helper()
	if f.any() {
		h.rule = explain.NoRule
		h.fail("no error", f.String())
	}
}

// pair is a key and its value.
type pair struct{ k, v string }

// q quotes a key or value for use in a message.
func q(s string) string { return explain.Bytes([]byte(s)) }

// put writes one pair and fails the test on error.
func (h *harness) put(key, value string) {
	h.t.Helper()
	h.requireOK(h.tryPut("", key, value))
}

// tryPut writes one pair and returns the request's error. As in all other helpers, "" means the
// default column family.
func (h *harness) tryPut(cf, key, value string) failure {
	h.step("RawPut(%s%s, %s)", inCF(cf), q(key), q(value))
	r, err := h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Cf: cf, Key: []byte(key), Value: []byte(value)})
	return failureOf(r, err)
}

// inCF formats a column family as the first argument of a recorded call.
func inCF(cf string) string {
	if cf == "" {
		return ""
	}
	return cf + ", "
}

// get reads one key. found is the opposite of not_found.
func (h *harness) get(cf, key string) (value string, found bool, f failure) {
	h.step("RawGet(%s%s)", inCF(cf), q(key))
	r, err := h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Cf: cf, Key: []byte(key)})
	found = err == nil && !r.GetNotFound()
	return string(r.GetValue()), found, failureOf(r, err)
}

// requireValue checks the value of a key.
func (h *harness) requireValue(cf, key, want string) {
	h.t.Helper()
	got, found, f := h.get(cf, key)
	if f.any() || !found || got != want {
		h.fail("the value "+q(want)+", not_found false, no error", describe(got, found, f))
	}
}

// requireNotFound checks that a key is missing.
func (h *harness) requireNotFound(cf, key string) {
	h.t.Helper()
	got, found, f := h.get(cf, key)
	if f.any() || found || got != "" {
		h.fail("not_found true, no value, no error", describe(got, found, f))
	}
}

// describe formats the results of get.
func describe(value string, found bool, f failure) string {
	if f.any() {
		return f.String()
	}
	return fmt.Sprintf("the value %s, not_found %v, no error", q(value), !found)
}

func (h *harness) del(key string) {
	h.t.Helper()
	h.step("RawDelete(%s)", q(key))
	r, err := h.kv.RawDelete(h.ctx(), &kvrpcpb.RawDeleteRequest{Key: []byte(key)})
	h.requireOK(failureOf(r, err))
}

func (h *harness) tryBatchPut(cf string, pairs ...pair) failure {
	h.step("RawBatchPut(%s%s)", inCF(cf), list(pairs))
	r, err := h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Cf: cf, Pairs: kvPairs(pairs...)})
	return failureOf(r, err)
}

func (h *harness) batchPut(pairs ...pair) {
	h.t.Helper()
	h.requireOK(h.tryBatchPut("", pairs...))
}

// kvPairs converts pairs for use in a request.
func kvPairs(pairs ...pair) (kvs []*kvrpcpb.KvPair) {
	for _, p := range pairs {
		kvs = append(kvs, &kvrpcpb.KvPair{Key: []byte(p.k), Value: []byte(p.v)})
	}
	return kvs
}

func bytesOf(keys []string) (list [][]byte) {
	for _, k := range keys {
		list = append(list, []byte(k))
	}
	return list
}

func (h *harness) tryBatchDelete(cf string, keys ...string) failure {
	h.step("RawBatchDelete(%s%.20q)", inCF(cf), keys)
	r, err := h.kv.RawBatchDelete(h.ctx(), &kvrpcpb.RawBatchDeleteRequest{Cf: cf, Keys: bytesOf(keys)})
	return failureOf(r, err)
}

func (h *harness) batchGet(cf string, keys ...string) ([]pair, failure) {
	h.step("RawBatchGet(%s%.20q)", inCF(cf), keys)
	r, err := h.kv.RawBatchGet(h.ctx(), &kvrpcpb.RawBatchGetRequest{Cf: cf, Keys: bytesOf(keys)})
	return plain(r.GetPairs()), failureOf(r, err)
}

func (h *harness) tryDeleteRange(cf, start, end string) failure {
	h.step("RawDeleteRange(%s[%s, %s))", inCF(cf), q(start), q(end))
	req := &kvrpcpb.RawDeleteRangeRequest{Cf: cf, StartKey: []byte(start), EndKey: []byte(end)}
	r, err := h.kv.RawDeleteRange(h.ctx(), req)
	return failureOf(r, err)
}

// query is shorthand for a RawScanRequest.
type query struct {
	cf, start, end string
	limit          uint32
	keyOnly        bool
	reverse        bool
}

func (s query) String() string {
	out := fmt.Sprintf("RawScan(%sstart %s, end %s, limit %d", inCF(s.cf), q(s.start), q(s.end), s.limit)
	if s.keyOnly {
		out += ", key_only"
	}
	if s.reverse {
		out += ", reverse"
	}
	return out + ")"
}

func (s query) request() *kvrpcpb.RawScanRequest {
	return &kvrpcpb.RawScanRequest{Cf: s.cf, StartKey: []byte(s.start), EndKey: []byte(s.end), Limit: s.limit,
		KeyOnly: s.keyOnly, Reverse: s.reverse}
}

func (h *harness) scan(s query) ([]pair, failure) {
	h.step("%v", s)
	r, err := h.kv.RawScan(h.ctx(), s.request())
	return plain(r.GetKvs()), failureOf(r, err)
}

// requireScan checks that a scan returns exactly these pairs.
func (h *harness) requireScan(s query, want ...pair) {
	h.t.Helper()
	got, f := h.scan(s)
	h.requireOK(f)
	h.requirePairs(want, got)
}

func (h *harness) requirePairs(want, got []pair) {
	h.t.Helper()
	if !slices.Equal(want, got) {
		h.fail(fmt.Sprintf("%d pairs: %s", len(want), list(want)), fmt.Sprintf("%d pairs: %s", len(got), list(got)))
	}
}

// plain converts the pairs in a response.
func plain(kvs []*kvrpcpb.KvPair) []pair {
	var out []pair
	for _, p := range kvs {
		out = append(out, pair{string(p.GetKey()), string(p.GetValue())})
	}
	return out
}

// list formats pairs, truncating a long list.
func list(pairs []pair) string {
	const most = 10 // items in the result, including "…"
	var out []string
	for i, p := range pairs {
		if i == most-1 && len(pairs) > most {
			out = append(out, "…")
			break
		}
		out = append(out, q(p.k)+"="+q(p.v))
	}
	if len(out) == 0 {
		return "none"
	}
	return strings.Join(out, " ")
}

// requireAllClosed checks that the service has closed all snapshots and iterators.
func (h *harness) requireAllClosed() {
	h.t.Helper()
	c, _ := h.store.counted()
	if c.snapshots != c.closedSnapshots || c.iterators != c.closedIterators {
		h.rule = closes
		h.fail("all snapshots and iterators are closed when the response arrives",
			fmt.Sprintf("%d snapshots opened and %d closed, %d iterators opened and %d closed",
				c.snapshots, c.closedSnapshots, c.iterators, c.closedIterators))
	}
}

// swap is shorthand for a RawCASRequest.
type swap struct {
	key, value string
	absent     bool   // expect the key to be missing
	previous   string // expect this value
	ttl        uint64
}

func (s swap) String() string {
	expect := q(s.previous)
	if s.absent {
		expect = "missing"
	}
	return fmt.Sprintf("RawCompareAndSwap(%s: if %s then %s, ttl %d)", q(s.key), expect, q(s.value), s.ttl)
}

func (s swap) request() *kvrpcpb.RawCASRequest {
	return &kvrpcpb.RawCASRequest{Key: []byte(s.key), Value: []byte(s.value), PreviousNotExist: s.absent,
		PreviousValue: []byte(s.previous), Ttl: s.ttl}
}

func (h *harness) swap(s swap) (*kvrpcpb.RawCASResponse, failure) {
	h.step("%v", s)
	r, err := h.kv.RawCompareAndSwap(h.ctx(), s.request())
	return r, failureOf(r, err)
}

// stored returns the pairs in a column family in their stored form, bypassing the service.
func (h *harness) stored(cf engine.CF) map[string]string {
	s, err := h.store.e.Snapshot()
	if err != nil {
		h.t.Fatal(err)
	}
	defer s.Close()
	it, err := s.Iterator(cf, engine.IterOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	defer it.Close()
	all := map[string]string{}
	for ok := it.First(); ok; ok = it.Next() {
		all[string(it.Key())] = string(it.Value())
	}
	return all
}
