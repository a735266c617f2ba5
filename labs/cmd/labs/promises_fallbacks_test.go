// Hand-written cases with the tiny course, in which 4b needs a fallback while 2aa has a mistake.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/course"
)

const (
	laterFile, shopFile = "kv/calc/multiply.go", "kv/shop/shop.go"
	providedTrace       = "func Trace() {}"
	// These statements depend on the 2ab from writeLaterDesign. With the reference's 2ab, the first
	// crashes, and the second fails in another way.
	needsMap    = "calc.Square(1)\ncalc.Seen[0] = true"
	hiddenByMap = "if calc.Square(1); calc.Seen == nil { %s }"
)

// shopAfterMistake returns a workspace in which 4b is solved and tested, and Add begins with a
// mistake.
func shopAfterMistake(t *testing.T, mistake string) *generatedCase {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], mistake)
	c.save(shopFile, string(c.reference[shopFile])+"// My solution.\n")
	c.stages = c.table[2:3]
	c.finished["4b"] = true
	return c
}

// writeLaterDesign leaves 2ab unfinished, with a Square that creates a map.
func (c *generatedCase) writeLaterDesign() {
	c.save(laterFile, "package calc\nvar Seen map[int]bool\n"+providedTrace+"\n"+
		"func Multiply(a, b int) int { panic("+strconv.Quote(course.PanicText("2ab", "Multiply"))+") }\n"+
		"func Square(n int) int { Seen = map[int]bool{}; return n * n }\n")
}

// 4b passes only without a mistake in 2aa, and only on one of the fallbacks.
func TestEarlierMistakeDoesNotHideThatAFallbackWorks(t *testing.T) {
	mistakes := map[string]string{"a wrong sum": "a++", "a compile error": "unused := 1"}
	needs := map[string]func(*generatedCase){
		"an edit that panics": func(c *generatedCase) {
			c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace, "func Trace() { panic(0) }", 1))
		},
		"an edit that doesn't suit the reference": func(c *generatedCase) {
			c.prepend(c.table[0].Functions[0], "Trace(0)")
			c.save("kv/calc/add.go", strings.Replace(c.read("kv/calc/add.go"), "Trace()", "", 1))
			c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace, "func Trace(int) {}", 1))
		},
		"a map that a later exercise creates": func(c *generatedCase) {
			c.writeLaterDesign()
			c.prepend(c.table[2].Functions[0], needsMap)
		},
	}
	for _, mistake := range slices.Sorted(maps.Keys(mistakes)) {
		for _, need := range slices.Sorted(maps.Keys(needs)) {
			t.Run(mistake+" and "+need, func(t *testing.T) {
				c := shopAfterMistake(t, mistakes[mistake])
				needs[need](c)
				assert.Equal(t, map[string]int{"4b": 100}, c.project())
			})
		}
	}
}

// In 4b, the mistake in 2aa breaks only the first test, and the edit to Trace only the second.
func TestEarlierMistakeInOneTestDoesNotHideThatAFallbackCuresAnother(t *testing.T) {
	c := shopAfterMistake(t, "if b == 2 { return 0 }")
	c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace,
		"var Strict bool\n\nfunc Trace() { if Strict { panic(0) } }", 1))
	solved := string(c.reference[shopFile])
	c.save(shopFile, strings.Replace(solved, "return calc.Add", "calc.Strict = true\nreturn calc.Add", 1))
	assert.Equal(t, map[string]int{"4b": 100}, c.project())
}

func TestOwnMistakeBesideAFallbackCostsOnlyItsTest(t *testing.T) {
	c := shopAfterMistake(t, "unused := 1")
	c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace, "func Trace() { panic(0) }", 1))
	c.prepend(c.table[2].Functions[0], "count++")
	assert.Equal(t, map[string]int{"4b": 50}, c.project())
}

func TestOwnHangBesideAFallbackCostsOnlyItsTest(t *testing.T) {
	for name, earlier := range map[string]string{"a correct 2aa": "a += 0", "a compile error": "unused := 1"} {
		t.Run(name, func(t *testing.T) {
			c := shopAfterMistake(t, earlier)
			c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace, "func Trace() { panic(0) }", 1))
			c.prepend(c.table[2].Functions[0], "for count > 0 {}")
			assert.Equal(t, map[string]int{"4b": 50}, c.project())
		})
	}
}

func TestEarlierMistakeDoesNotLetLaterCodeExcuseAFailure(t *testing.T) {
	for name, mistakes := range map[string]struct{ earlier, own string }{
		"a compile error and a wrong result": {"unused := 1", "return 0"},
		"a compile error and a hang":         {"unused := 1", "for {}"},
		"a wrong sum and a hang":             {"a++", "for {}"},
	} {
		t.Run(name, func(t *testing.T) {
			c := shopAfterMistake(t, mistakes.earlier)
			c.writeLaterDesign()
			c.prepend(c.table[2].Functions[0], needsMap)
			c.prepend(c.table[2].Functions[1], fmt.Sprintf(hiddenByMap, mistakes.own))
			assert.Equal(t, map[string]int{"4b": 50}, c.project())
		})
	}
}
