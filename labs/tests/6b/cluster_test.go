// Two stores, and clients that a test can pause before each request.
//
// Throughout, c is the cluster and k is a client, which runs one transaction. The story is the list
// of steps that a failed test prints.

package stage6b_test

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/textbook/percolator"
)

const (
	// hour is one hour in timestamp units. A timestamp is milliseconds shifted left by 18 bits.
	hour = 3_600_000 << 18
	// A transaction must make fewer than maxCalls calls to its cluster, plus callsPerKey per key it
	// reads or writes. No correct transaction in these tests needs more.
	maxCalls    = 300
	callsPerKey = 10
	// maxWaits is how many times a client's Wait succeeds. After that, it returns errTooManyWaits.
	maxWaits = 3
)

var (
	errNoReply      = errors.New("no reply")
	errTooManyWaits = errors.New("the client has waited long enough")
)

// run runs a test with n seeds and shrinks any failure.
func run(t *testing.T, n int, test func(c *cluster)) {
	t.Helper()
	explain.Generate(t, "6b", max(1, explain.Cases(n)), func(t *explain.Case) { test(newCluster(t)) })
}

// cluster consists of two stores and a timestamp clock.
type cluster struct {
	explain.History
	t       *explain.Case
	stores  [2]engine.Engine // the parity of a key's first byte selects its store
	clock   uint64           // the latest timestamp
	sent    []request        // every request from every client, including lost ones
	clients int              // the number of transactions started
	// wrap lets a test modify the snapshots passed to Execute.
	wrap func(engine.Snapshot) engine.Snapshot
}

// request is what a client passed to Send. The client field is the name of its transaction.
type request struct{ client, key, data string }

func newCluster(t *explain.Case) *cluster {
	// The clock starts at 5 or 250, so timestamps soon need another decimal digit or another byte.
	// This tests whether a design keeps versions in order.
	c := &cluster{History: explain.History{T: t, Rule: progress}, t: t, clock: explain.Pick[uint64](t, 5, 250)}
	for i := range c.stores {
		var err error
		c.stores[i], err = mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
		c.Must("opening an engine", err)
	}
	return c
}

// require fails the test, citing the rule, unless ok is true.
func (c *cluster) require(rule explain.Rule, ok bool, want, format string, args ...any) {
	if !ok {
		c.Rule = rule
		c.Check(false, want, format, args...)
	}
}

// execute runs a request on the store that holds its key.
func (c *cluster) execute(r request) ([]byte, error) {
	c.t.Spend(1)
	store := c.stores[r.key[0]%2]
	snap, err := store.Snapshot()
	c.Must("a snapshot", err)
	defer snap.Close()
	view := snap
	if c.wrap != nil {
		view = c.wrap(snap)
	}
	reply, writes, err := percolator.Execute(view, []byte(r.data))
	c.require(progress, err == nil || c.wrap != nil, "Execute succeeds on "+explain.Text(r.data), "%s",
		explain.Error(err))
	if err == nil && writes != nil {
		c.Must("writing the batch from Execute", store.Write(writes, engine.Buffered))
	}
	return slices.Clone(reply), err
}

func (c *cluster) expire() {
	c.Logf("an hour passes, so all locks expire")
	c.clock += hour
}

// repeat executes a request again, or for the first time if it was lost.
func (c *cluster) repeat(r request) {
	reply, _ := c.execute(r)
	c.Logf("late, from %s: %s -> %s", r.client, explain.Text(r.data), explain.Text(string(reply)))
}

// fault is what happens to a request.
type fault int

const (
	none fault = iota
	requestLost
	replyLost
	twice // the client gets the second reply
)

// faultEndings are the suffixes for a request's line in the story.
var faultEndings = map[fault]string{
	requestLost: "the request is lost",
	replyLost:   ", but the reply is lost",
	twice:       ", from the second of two copies",
}

// client implements percolator.Cluster for one transaction.
type client struct {
	c       *cluster
	name    string
	startTS uint64
	txn     percolator.Transaction

	quiet      bool   // omit its requests from the story
	fault      fault  // what happens to the next request
	outage     int    // how many more requests for the same key suffer the same fault
	faultyKey  string // the key affected by the current outage, or ""
	calls      int    // the number of calls to Timestamp, Wait and Send
	keys       int    // the number of reads and writes
	wantsTime  bool   // it has called Timestamp
	waits      int
	unanswered bool   // some request got no reply
	pause      func() // called before each request and timestamp (see background); may be nil
}

// begin starts a transaction at a new timestamp.
func (c *cluster) begin() *client {
	c.clock++
	return c.beginAt(c.clock)
}

func (c *cluster) beginAt(ts uint64) *client {
	c.clients++
	k := &client{c: c, name: fmt.Sprint("T", c.clients), startTS: ts}
	c.Logf("%s begins at %s", k.name, smallworld.TS(ts))
	k.txn = percolator.Begin(k, ts)
	return k
}

// count records a call and fails the test if the transaction appears to loop forever.
func (k *client) count() {
	k.calls++
	k.c.require(progress, k.calls < maxCalls+callsPerKey*k.keys, k.name+" terminates", "it keeps running")
}

func (k *client) Timestamp() uint64 {
	k.wantsTime = true
	k.count()
	if k.pause != nil {
		k.pause()
	}
	k.c.clock++
	return k.c.clock
}

func (k *client) Wait() error {
	k.count()
	k.c.Logf("  %s waits", k.name)
	k.waits++
	if k.waits > maxWaits {
		return errTooManyWaits
	}
	return nil
}

func (k *client) Send(key string, data []byte) (reply []byte, err error) {
	c := k.c
	r := request{client: k.name, key: key, data: string(data)}
	c.require(progress, key != "", "Send is given a key that identifies the store", "an empty key")
	k.count()
	if k.pause != nil {
		k.pause()
	}
	c.sent = append(c.sent, r)
	fault := k.nextFault(key)
	if fault == twice {
		_, _ = c.execute(r)
	}
	if fault != requestLost {
		reply, err = c.execute(r)
	}
	if !k.quiet {
		ending := faultEndings[fault]
		c.Logf("  %s: %s -> %s%s", k.name, explain.Text(r.data), explain.Text(string(reply)), ending)
	}
	if err != nil || fault == requestLost || fault == replyLost {
		k.unanswered = true
		return nil, errNoReply
	}
	return reply, nil
}

// nextFault returns what happens to a request for key. A fault may last for several requests
// (k.outage), in which case it only affects those with the same key as the first.
func (k *client) nextFault(key string) fault {
	otherKey := k.faultyKey != "" && k.faultyKey != key
	if k.fault == none || otherKey {
		return none
	}
	f := k.fault
	k.faultyKey = key
	k.outage--
	if k.outage < 0 {
		k.fault = none
		k.faultyKey = ""
	}
	return f
}

// background runs work as a coroutine that pauses before each request and each timestamp. It
// returns at the first pause. Each call to the returned step function runs to the next pause and
// reports whether the coroutine is still unfinished. A test kills the client by not calling step
// again.
func (k *client) background(work func()) (step func() bool) {
	type death struct{}
	// At the end of the test, stop makes yield return false. A panic then unwinds the coroutine,
	// and the deferred function recovers from it.
	next, stop := iter.Pull(func(yield func(bool) bool) {
		dead := false
		defer func() {
			if dead {
				_ = recover()
			}
		}()
		k.pause = func() {
			if !dead {
				dead = !yield(true)
			}
			if dead {
				panic(death{}) // aborts work, wherever it is
			}
		}
		work()
	})
	k.c.t.Cleanup(stop)
	more, _ := next()
	return func() bool {
		if more {
			more, _ = next()
		}
		return more
	}
}

// absent represents a missing value.
const absent = "(none)"

// pairs maps keys to values.
type pairs map[string]string

// write calls Set with alternating keys and values: write("a", "1", "b", "2"). If a value is the
// constant absent, it calls Delete instead.
func (k *client) write(words ...string) *client {
	var calls []string
	for pair := range slices.Chunk(words, 2) {
		k.keys++
		if pair[1] == absent {
			calls = append(calls, fmt.Sprintf("Delete(%.40q)", pair[0]))
			k.txn.Delete(pair[0])
		} else {
			calls = append(calls, fmt.Sprintf("Set(%.40q, %.40q)", pair[0], pair[1]))
			k.txn.Set(pair[0], pair[1])
		}
	}
	k.c.Logf("%s: %s", k.name, strings.Join(calls, ", "))
	return k
}

// get calls Get. It returns the constant absent if the key has no value.
func (k *client) get(key string) (string, error) {
	k.keys++
	value, found, err := k.txn.Get(key)
	if err != nil {
		k.c.Logf("%s: Get(%.40q) fails: %v", k.name, key, err)
		return "", err
	}
	if !found {
		value = absent
	}
	k.c.Logf("%s: Get(%.40q) returns %s", k.name, key, quote(value))
	return value, nil
}

func quote(value string) string {
	if value == absent {
		return "no value"
	}
	if len(value) > 40 {
		return fmt.Sprintf("%.20q… (%d bytes)", value, len(value))
	}
	return fmt.Sprintf("%q", value)
}

// read calls k.get and fails the test on error.
func (k *client) read(key string) string {
	value, err := k.get(key)
	k.c.require(progress, err == nil, "Get succeeds: no live transaction holds a lock", "%s", explain.Error(err))
	return value
}

// expect reads and checks keys, given as alternating keys and expected values.
func (k *client) expect(rule explain.Rule, words ...string) {
	for pair := range slices.Chunk(words, 2) {
		got := k.read(pair[0])
		k.c.require(rule, got == pair[1], fmt.Sprintf("%s reads %s", k.name, quote(pair[1])), "%s", quote(got))
	}
}

// commit calls Commit. It fails the test if the outcome is undetermined even though every request
// got a reply.
func (k *client) commit() (uint64, error) {
	ts, err := k.txn.Commit()
	if err != nil {
		k.c.Logf("%s: Commit fails: %v", k.name, err)
	} else {
		k.c.Logf("%s: Commit returns %s", k.name, smallworld.TS(ts))
	}
	k.c.require(truthful, k.unanswered || !errors.Is(err, percolator.ErrUndetermined),
		"a definite outcome: every request got a reply", "%v", err)
	return ts, err
}

// mustCommit commits writes that have no reason to fail.
func (k *client) mustCommit() uint64 {
	ts, err := k.commit()
	k.c.require(progress, err == nil, "Commit succeeds", "%s", explain.Error(err))
	k.c.require(truthful, ts > k.startTS, "a commit timestamp above the start timestamp", "%s", smallworld.TS(ts))
	return ts
}

// load commits keys and values, given as for write, and omits the requests from the story.
func (c *cluster) load(words ...string) {
	k := c.begin()
	k.quiet = true
	k.write(words...).mustCommit()
}

// crowd runs n transactions on a key and summarizes them in one line of the story. If commit is
// true, they commit the values 1 to n. Otherwise, each one dies before it has a commit timestamp,
// and a reader rolls it back.
func (c *cluster) crowd(key string, n int, commit bool) {
	fate := "die and are rolled back"
	if commit {
		fate = "commit"
	}
	steps := c.Steps()
	for i := range n {
		if commit {
			c.load(key, fmt.Sprint(i+1))
		} else {
			c.dieAndRollBack(key)
		}
		c.ForgetSteps(steps)
		c.Logf("transactions on %.40q that %s: %d", key, fate, i+1)
	}
}

// dieAndRollBack runs a transaction that writes key and dies before it has a commit timestamp. Its
// locks then expire, and a reader rolls it back.
func (c *cluster) dieAndRollBack(key string) {
	k := c.begin().write(key, "never")
	step := k.background(func() { _, _ = k.commit() })
	for !k.wantsTime { // the client dies when it asks for its commit timestamp
		if more := step(); !more {
			break
		}
	}
	c.expire()
	got := c.begin().read(key)
	c.require(atomic, got != "never",
		"no value from a transaction without a commit timestamp", "its value")
}
