// Generated batches, snapshots, reads and moves of iterators, compared with maps.

package stage1a_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"tinykv/kv/engine"
	"tinykv/labs/tests/explain"
)

// model is the expected content of an engine.
type model map[engine.CF]map[string]string

func newModel() model {
	m := model{}
	for _, cf := range engine.CFs {
		m[cf] = map[string]string{}
	}
	return m
}

func (m model) clone() model {
	c := model{}
	for cf, pairs := range m {
		c[cf] = maps.Clone(pairs)
	}
	return c
}

func (m model) apply(op engine.Op) {
	switch op.Kind {
	case engine.OpPut:
		m[op.CF][string(op.Key)] = string(op.Value)
	case engine.OpDelete:
		delete(m[op.CF], string(op.Key))
	case engine.OpDeleteRange:
		for k := range m[op.CF] {
			if k >= string(op.Key) && (len(op.Value) == 0 || k < string(op.Value)) {
				delete(m[op.CF], k)
			}
		}
	}
}

// pairs returns the pairs of a range, in order.
func (m model) pairs(cf engine.CF, lower, upper string) []pair {
	var list []pair
	for k, v := range m[cf] {
		if k >= lower && (upper == "" || k < upper) {
			list = append(list, pair{k, v})
		}
	}
	sortPairs(list)
	return list
}

func sortPairs(list []pair) {
	slices.SortFunc(list, func(a, b pair) int { return strings.Compare(a.k, b.k) })
}

// Some keys are prefixes of others. Some have the extreme bytes, or those that the engine uses
// itself.
var generatedKeys = []string{
	"a", "b", "a\x00", "ab", "\x00", "\xff", "\xff\xff", "a\xff", "!badger!", "l", strings.Repeat("k", 300),
}

// mostKeys is the number of additional keys in a large case.
const mostKeys = 1100

// moreKeys returns n keys between a and ab.
func moreKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("a-%04d", i))
	}
	return keys
}

func TestGeneratedHistories(t *testing.T) {
	shared, cases := open(t, snapshotHoldsEngine), 0
	explain.Generate(t, "1a", 60, func(c *explain.Case) {
		// Opening an engine takes as long as many cases. But old versions slow it down, so it is
		// replaced now and then.
		if cases++; cases%40 == 0 {
			shared.close()
			_ = os.RemoveAll(shared.dir)
			shared.reopen()
		}
		g := &generator{harness: &harness{t: c, rule: errorsNamed, e: shared.e}, c: c, model: newModel()}
		defer func() { // also after a failure, or the engine could not be closed
			for _, v := range g.views {
				v.closed, _ = true, v.s.Close()
			}
		}()
		g.cfs = explain.Pick(c, []engine.CF{engine.Default, engine.Lock, engine.Write},
			[]engine.CF{engine.Raw, engine.RawLock, engine.RawWrite},
			[]engine.CF{engine.Meta, engine.Lock, engine.Write})
		var all []engine.Op
		for _, cf := range g.cfs {
			for _, key := range slices.Concat(generatedKeys, moreKeys(explain.Grows(c, mostKeys))) {
				all = append(all, del(cf, key))
			}
		}
		g.harness.write(all...)
		g.steps = []string{"Write{delete all keys of the test}"}
		for range c.Steps(80) {
			explain.Pick(c, g.write, g.write, g.get, g.get, g.scan, g.move, g.move, g.move, g.move, g.move,
				g.move, g.release)()
		}
	})
}

// generator makes calls of any kind. A call that needs a snapshot or an iterator takes an open one,
// or opens one.
type generator struct {
	*harness
	c       *explain.Case
	cfs     []engine.CF
	model   model
	views   []view
	cursors []*cursor
}

// view is an open snapshot, and its content.
type view struct {
	*snapshot
	model model
}

// cursor is an open iterator, its pairs, and the index of its position: -1 and len(pairs) are the
// two ends.
type cursor struct {
	*iterator
	pairs      []pair
	at         int
	positioned bool
}

func (g *generator) key() string { return explain.Pick(g.c, generatedKeys...) }

// bound returns a key, or none.
func (g *generator) bound() string { return explain.Pick(g.c, "", g.key(), g.key()+"\x00") }

func (g *generator) write() {
	var ops []engine.Op
	if g.c.Large() && g.c.OneIn(3) {
		cf, deletes := explain.Pick(g.c, g.cfs...), g.c.OneIn(4)
		for _, key := range moreKeys(g.c.Scale(0, mostKeys)) {
			if deletes {
				ops = append(ops, del(cf, key))
			} else {
				ops = append(ops, put(cf, key, key))
			}
		}
	}
	for range 1 + g.c.IntN(5) {
		cf := explain.Pick(g.c, g.cfs...)
		key := g.key()
		value := strings.Repeat(fmt.Sprint(g.c.IntN(10)), explain.Pick(g.c, 1, 0, 3, 5000))
		if len(ops) > 0 && g.c.OneIn(2) {
			cf = ops[0].CF
		}
		switch n := g.c.IntN(12); {
		case n < 9:
			ops = append(ops, put(cf, key, value))
		case n < 11:
			ops = append(ops, del(cf, key))
		default:
			ops = append(ops, delRange(cf, g.bound(), g.bound()))
		}
	}
	g.rule = errorsNamed
	g.harness.write(ops...)
	for _, op := range ops {
		g.model.apply(op)
	}
}

func (g *generator) view() view {
	i := len(g.views) - g.c.IntN(len(g.views)+1)
	if i == len(g.views) {
		if i == 3 {
			g.closeView(0)
			i--
		}
		g.views = append(g.views, view{g.snapshot(), g.model.clone()})
	}
	return g.views[i]
}

// ruleOf returns the rule that a wrong read of a snapshot breaks.
func (g *generator) ruleOf(v view, cf engine.CF, otherwise explain.Rule) explain.Rule {
	if !maps.Equal(v.model[cf], g.model[cf]) {
		return snapshotImmutable
	}
	return otherwise
}

func (g *generator) get() {
	v := g.view()
	cf := explain.Pick(g.c, g.cfs...)
	key := explain.Input(g.bound())
	g.rule = g.ruleOf(v, cf, readsNewest)
	g.step("%s.Get(%v, %s)", v.name, cf, explain.Bytes(key))
	unchanged := g.unchanged(key)
	got, err := v.s.Get(cf, key)
	if want, has := v.model[cf][string(key)]; has && (got == nil || string(got) != want || err != nil) {
		g.fail("the value "+explain.Bytes([]byte(want)), explain.Value(got, err))
	} else if !has && !errors.Is(err, engine.ErrNotFound) {
		g.fail("an error that is engine.ErrNotFound", explain.Value(got, err))
	}
	clear(got) // it belongs to the caller
	unchanged()
}

// unchanged returns a function that checks the buffer of a key, and then reuses it, as a caller
// may.
func (g *generator) unchanged(key []byte) func() {
	buffer := key[:cap(key)]
	before := string(buffer)
	return func() {
		if string(buffer) != before {
			g.rule = bytesOwned
			g.fail(fmt.Sprintf("the buffer with the key stays %q", before), fmt.Sprintf("%q", buffer))
		}
		clear(buffer)
	}
}

func (g *generator) scan() {
	v := g.view()
	cf := explain.Pick(g.c, g.cfs...)
	lower := g.bound()
	upper := g.bound()
	g.rule = g.ruleOf(v, cf, iteratorComplete)
	v.wantPairs(cf, lower, upper, v.model.pairs(cf, lower, upper)...)
}

func (g *generator) move() {
	if len(g.cursors) == 0 || g.c.OneIn(12) {
		v := g.view()
		cf := explain.Pick(g.c, g.cfs...)
		lower := g.bound()
		upper := explain.Pick(g.c, "", g.bound())
		g.cursors = append(g.cursors, &cursor{
			iterator: v.iterator(cf, lower, upper),
			pairs:    v.model.pairs(cf, lower, upper),
			at:       -1,
		})
	}
	w := g.cursors[len(g.cursors)-1-g.c.IntN(min(2, len(g.cursors)))]
	g.rule = iteratorPosition
	for range 1 + g.c.IntN(3) {
		var moved bool
		switch name := explain.Pick(g.c, "Next", "Prev", "Next", "Prev", "First", "Last", "SeekGE", "SeekLT"); name {
		case "Next":
			moved, w.at = w.next(), min(w.at+1, len(w.pairs))
		case "Prev":
			if !w.positioned {
				w.at = len(w.pairs)
			}
			moved, w.at = w.prev(), max(w.at-1, -1)
		case "First":
			moved, w.at = w.first(), 0
		case "Last":
			moved, w.at = w.last(), len(w.pairs)-1
		default:
			target := g.bound()
			if w.at >= 0 && w.at < len(w.pairs) && g.c.OneIn(3) {
				target = w.pairs[w.at].k // where it is already
			}
			key, seek := explain.Input(target), w.it.SeekGE
			w.at, _ = slices.BinarySearchFunc(w.pairs, string(key), func(p pair, key string) int {
				return strings.Compare(p.k, key)
			})
			if name == "SeekLT" {
				w.at, seek = w.at-1, w.it.SeekLT
			}
			w.step("%s(%s)", name, explain.Bytes(key))
			unchanged := g.unchanged(key)
			moved = seek(key)
			unchanged()
		}
		if w.positioned = true; w.at < 0 || w.at == len(w.pairs) {
			w.wantNoPair(moved)
		} else {
			w.wantPair(moved, w.pairs[w.at].k, w.pairs[w.at].v)
		}
	}
}

// release closes an iterator or a snapshot.
func (g *generator) release() {
	switch {
	case g.c.OneIn(2) && len(g.cursors) > 0:
		i := g.c.IntN(len(g.cursors))
		g.cursors[i].close()
		g.cursors = slices.Delete(g.cursors, i, i+1)
	case len(g.views) > 0:
		g.closeView(g.c.IntN(len(g.views)))
	}
}

func (g *generator) closeView(i int) {
	v := g.views[i]
	g.rule, g.views = errorsNamed, slices.Delete(g.views, i, i+1)
	v.close()
	_, getErr := v.s.Get(g.cfs[0], []byte("a"))
	_, iteratorErr := v.s.Iterator(g.cfs[0], engine.IterOptions{})
	errs := []error{getErr, iteratorErr, v.s.Close()}
	if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, engine.ErrClosed) }) {
		g.fail("Get, Iterator and Close of "+v.name+" return engine.ErrClosed", fmt.Sprint(errs))
	}
	g.cursors = slices.DeleteFunc(g.cursors, func(w *cursor) bool {
		if w.s == v.snapshot && (w.it.Valid() || w.it.Next() || w.it.Prev() || w.it.First() || w.it.Last() ||
			!errors.Is(w.it.Err(), engine.ErrClosed)) {
			g.fail(w.name+" is on no pair, doesn't move, and its Err is engine.ErrClosed", w.describe(false))
		}
		return w.s == v.snapshot
	})
}
