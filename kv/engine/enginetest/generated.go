// Generated tests. A history is a random sequence of calls: batches, snapshots, reads and iterator
// moves. Each result is compared with a Model. All random choices come from an explain.Case,
// which can replay a failing history and shrink it.

package enginetest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// TestGeneratedHistories draws the calls of each history from a seed.
func (suite Suite) TestGeneratedHistories(t *testing.T) {
	const count = 60
	explain.Generate(t, suite.Stage, count, suite.histories(t))
}

// Fuzz lets the fuzzer choose the calls of each history.
func (suite Suite) Fuzz(f *testing.F) {
	explain.Fuzz(f, suite.histories(f))
}

// historiesPerEngine is the number of histories that share an engine. They share one because
// opening an engine takes as long as running many histories. However, overwritten data from earlier
// histories slows the engine down.
const historiesPerEngine = 40

// histories returns a test that generates and checks one history per call.
func (suite Suite) histories(t testing.TB) func(*explain.Case) {
	t.Helper()
	shared := suite.Begin(t, SnapshotHoldsEngine)
	count := 0
	return func(c *explain.Case) {
		count++
		if count%historiesPerEngine == 0 {
			shared.replaceEngine(c.TB, fmt.Sprint("db", count))
		}
		h := &Harness{Engine: shared.Engine, t: c, suite: suite}
		g := &generator{Harness: h, c: c, model: Model{}}
		g.run()
	}
}

// replaceEngine deletes the engine and opens an empty one in a directory with the given name. It
// reports failures to running rather than h.t, because h.t may be a testing.F, whose methods a fuzz
// target must not call.
func (h *Harness) replaceEngine(running testing.TB, name string) {
	owner := h.t
	h.t = running
	defer func() { h.t = owner }()
	h.Close()
	_ = os.RemoveAll(h.Dir) // retried at the end of the test
	h.Dir = filepath.Join(filepath.Dir(h.Dir), name)
	h.Reopen()
}

// generatedKeys are the keys used in histories. Some are prefixes of others. Some contain the
// extreme byte values, or bytes that the badger engine uses internally.
var generatedKeys = []string{
	"a", "b", "a\x00", "ab", "\x00", "\xff", "\xff\xff", "a\xff", "!badger!", "l", strings.Repeat("k", 300),
}

// generatedCFs lists the sets of column families a history can use.
var generatedCFs = [][]engine.CF{
	{engine.Default, engine.Lock, engine.Write},
	{engine.Raw, engine.RawLock, engine.RawWrite},
	{engine.Meta, engine.Lock, engine.Write},
}

// mostKeys is the number of additional keys in a large case (see explain.Case.Large). It is just
// above 1024, to catch an engine that stops after that many keys.
const mostKeys = 1100

// moreKeys returns n keys between a and ab.
func moreKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("a-%04d", i))
	}
	return keys
}

// generator makes all kinds of calls. A call that needs a snapshot or an iterator reuses an open
// one or opens a new one.
type generator struct {
	*Harness
	c       *explain.Case // the source of random choices
	cfs     []engine.CF   // this history's column families
	model   Model         // the pairs the engine should contain now
	writes  int           // counts the batches
	views   []view        // the open snapshots, oldest first
	cursors []*cursor     // the open iterators, oldest first
}

// view is an open snapshot and its contents.
type view struct {
	*Snapshot
	model Model
}

// cursor is an open iterator, its pairs, and its position.
type cursor struct {
	*Iterator
	snapshot   *Snapshot
	pairs      []Pair
	at         int // an index into pairs; -1 and len(pairs) are the two ends
	positioned bool
}

// run generates one history.
func (g *generator) run() {
	defer g.abandonViews()
	g.cfs = explain.Pick(g.c, generatedCFs...)
	g.deleteAll()
	for range g.c.Steps(80) {
		// A call that is listed several times is chosen more often.
		call := explain.Pick(g.c,
			g.write, g.write,
			g.get, g.get,
			g.scan,
			g.move, g.move, g.move, g.move, g.move, g.move,
			g.release,
		)
		call()
	}
}

// abandonViews closes the open snapshots, even after a failure. Otherwise the engine could not be
// closed.
func (g *generator) abandonViews() {
	for _, v := range g.views {
		v.closed = true
		_ = v.Raw.Close()
	}
}

// deleteAll deletes the data written by earlier histories.
func (g *generator) deleteAll() {
	additional := explain.Grows(g.c, mostKeys) // 0 in a small case
	keys := slices.Concat(generatedKeys, moreKeys(additional))
	var ops []engine.Op
	for _, cf := range g.cfs {
		for _, key := range keys {
			ops = append(ops, Delete(cf, key))
		}
	}
	g.Write(ops...)
	g.steps = []string{"Write{delete all of the test's keys}"}
}

func (g *generator) cf() engine.CF { return explain.Pick(g.c, g.cfs...) }

func (g *generator) key() string { return explain.Pick(g.c, generatedKeys...) }

// bound returns "" for no bound, a key, or the smallest key above a key.
func (g *generator) bound() string { return explain.Pick(g.c, "", g.key(), g.key()+"\x00") }

// value returns a random digit, repeated 0, 1, 3 or 5000 times.
func (g *generator) value() string {
	digit := strconv.Itoa(g.c.IntN(10))
	return strings.Repeat(digit, explain.Pick(g.c, 1, 0, 3, 5000))
}

// One in every syncEvery batches is synced. A sync is slow, but it makes some engines flush their
// memory.
const syncEvery = 12

// write writes a batch.
func (g *generator) write() {
	var ops []engine.Op
	if g.c.Large() && g.c.OneIn(3) {
		ops = g.manyOps()
	}
	for range 1 + g.c.IntN(5) {
		cf := g.cf()
		key := g.key()
		value := g.value()
		if len(ops) > 0 && g.c.OneIn(2) {
			cf = ops[0].CF // so that the operations of a batch often affect each other
		}
		// On average, 9 out of 12 operations are puts, 2 are deletes, and 1 is a range delete.
		switch n := g.c.IntN(12); {
		case n < 9:
			ops = append(ops, Put(cf, key, value))
		case n < 11:
			ops = append(ops, Delete(cf, key))
		default:
			ops = append(ops, DeleteRange(cf, g.bound(), g.bound()))
		}
	}
	g.Rule = explain.NoRule
	g.writes++
	if g.writes%syncEvery == 0 {
		g.WriteSynced(ops...)
	} else {
		g.Write(ops...)
	}
	g.model.Apply(ops...)
}

// manyOps returns the puts or deletes for a large case.
func (g *generator) manyOps() (ops []engine.Op) {
	cf := g.cf()
	deletes := g.c.OneIn(4)
	for _, key := range moreKeys(g.c.Scale(0, mostKeys)) {
		if deletes {
			ops = append(ops, Delete(cf, key))
		} else {
			ops = append(ops, Put(cf, key, key))
		}
	}
	return ops
}

// maxViews limits the number of open snapshots.
const maxViews = 3

// view returns an open snapshot, which may be a new one.
func (g *generator) view() view {
	age := g.c.IntN(len(g.views) + 1) // 0 means a new snapshot, 1 the newest open one, and so on
	if age > 0 {
		return g.views[len(g.views)-age]
	}
	if len(g.views) == maxViews {
		g.closeView(0)
	}
	v := view{g.Snapshot(), g.model.clone()}
	g.views = append(g.views, v)
	return v
}

// ruleOf returns the rule to blame for an incorrect read of cf in snapshot v. If cf has changed
// since v was taken, that rule is SnapshotImmutable. If not, ruleOf returns its last argument.
func (g *generator) ruleOf(v view, cf engine.CF, otherwise explain.Rule) explain.Rule {
	if !maps.Equal(v.model[cf], g.model[cf]) {
		return SnapshotImmutable
	}
	return otherwise
}

// get reads a key.
func (g *generator) get() {
	v := g.view()
	cf := g.cf()
	key := g.bound()
	g.Rule = g.ruleOf(v, cf, ReadsNewest)
	g.Step("%s.Get(%v, %s)", v.name, cf, quote(key))
	g.lend(key, func(buffer []byte) {
		got, err := v.Raw.Get(cf, buffer)
		want, exists := v.model[cf][key]
		gotValue := err == nil && got != nil // even an empty value must not be nil
		correct := gotValue && string(got) == want
		switch {
		case exists && !correct:
			g.Fail("the value "+quote(want), explain.Value(got, err))
		case !exists && !errors.Is(err, engine.ErrNotFound):
			g.Fail("an error matching engine.ErrNotFound", explain.Value(got, err))
		}
		clear(got) // the caller owns the value
	})
}

// lend calls use with the key in a larger buffer. It checks that the buffer is unchanged and then
// overwrites it, as a caller is allowed to.
func (g *generator) lend(key string, use func([]byte)) {
	lent := explain.Input(key)
	buffer := lent[:cap(lent)]
	before := string(buffer)
	use(lent)
	if string(buffer) != before {
		g.Rule = BytesOwned
		g.Fail(fmt.Sprintf("the key's buffer still holds %q", before), fmt.Sprintf("%q", buffer))
	}
	clear(buffer)
}

// scan reads a range in both directions.
func (g *generator) scan() {
	v := g.view()
	cf := g.cf()
	lower, upper := g.bound(), g.bound()
	g.Rule = g.ruleOf(v, cf, IteratorComplete)
	v.WantPairs(cf, lower, upper, v.model.Pairs(cf, lower, upper)...)
}

// move moves one of the two newest iterators a few times.
func (g *generator) move() {
	if len(g.cursors) == 0 || g.c.OneIn(12) {
		g.openCursor()
	}
	age := g.c.IntN(min(2, len(g.cursors)))
	w := g.cursors[len(g.cursors)-1-age]
	g.Rule = IteratorPosition
	for range 1 + g.c.IntN(3) {
		moved := g.moveOnce(w)
		w.positioned = true
		w.wantAt(moved, w.pairs, w.at)
	}
}

func (g *generator) openCursor() {
	v := g.view()
	cf := g.cf()
	lower := g.bound()
	upper := explain.Pick(g.c, "", g.bound())
	g.cursors = append(g.cursors, &cursor{
		Iterator: v.Iterator(cf, lower, upper),
		snapshot: v.Snapshot,
		pairs:    v.model.Pairs(cf, lower, upper),
		at:       -1,
	})
}

// moveOnce applies the same move to the iterator and to w.at. It returns the iterator's result.
func (g *generator) moveOnce(w *cursor) (moved bool) {
	switch explain.Pick(g.c, "Next", "Prev", "Next", "Prev", "First", "Last", "SeekGE", "SeekLT") {
	case "Next":
		w.at = min(w.at+1, len(w.pairs))
		return w.Next()
	case "Prev":
		if !w.positioned {
			w.at = len(w.pairs)
		}
		w.at = max(w.at-1, -1)
		return w.Prev()
	case "First":
		w.at = 0
		return w.First()
	case "Last":
		w.at = len(w.pairs) - 1
		return w.Last()
	case "SeekGE":
		key := g.seekTarget(w)
		w.at = countBelow(w.pairs, key)
		w.Step("SeekGE(" + quote(key) + ")")
		g.lend(key, func(buffer []byte) { moved = w.Raw.SeekGE(buffer) })
	case "SeekLT":
		key := g.seekTarget(w)
		w.at = countBelow(w.pairs, key) - 1
		w.Step("SeekLT(" + quote(key) + ")")
		g.lend(key, func(buffer []byte) { moved = w.Raw.SeekLT(buffer) })
	}
	return moved
}

// seekTarget returns a key to seek to. Sometimes it is the key the iterator is already on.
func (g *generator) seekTarget(w *cursor) string {
	key := g.bound()
	onPair := w.at >= 0 && w.at < len(w.pairs)
	if onPair && g.c.OneIn(3) {
		return w.pairs[w.at].Key
	}
	return key
}

// release closes an iterator or a snapshot.
func (g *generator) release() {
	switch {
	case g.c.OneIn(2) && len(g.cursors) > 0:
		i := g.c.IntN(len(g.cursors))
		g.cursors[i].Close()
		g.cursors = slices.Delete(g.cursors, i, i+1)
	case len(g.views) > 0:
		g.closeView(g.c.IntN(len(g.views)))
	}
}

// closeView closes a snapshot and checks that it and its iterators are closed.
func (g *generator) closeView(i int) {
	v := g.views[i]
	g.views = slices.Delete(g.views, i, i+1)
	g.Rule = ErrorsNamed
	v.Close()
	v.wantClosed()
	var open []*cursor
	for _, w := range g.cursors {
		if w.snapshot == v.Snapshot {
			w.wantSnapshotClosed()
		} else {
			open = append(open, w)
		}
	}
	g.cursors = open
}
