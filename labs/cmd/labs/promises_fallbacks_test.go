// Hand-written cases with the tiny course, in which 4b needs a fallback while 2aa has a mistake.

package main

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/course"
)

const (
	laterFile, shopFile = "kv/calc/multiply.go", "kv/shop/shop.go"
	providedTrace       = "func Trace() {}"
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

func TestCompileErrorDoesNotHideThatAResetWorks(t *testing.T) {
	c := shopAfterMistake(t, "unused := 1")
	c.save(laterFile, strings.Replace(c.read(laterFile), providedTrace, "func Trace() { panic(0) }", 1))
	assert.Equal(t, map[string]int{"4b": 100}, c.project())
}

// 2ab is unfinished, but its Square creates a map that 4b needs.
func TestWrongSumDoesNotHideThatTheOwnDesignWorks(t *testing.T) {
	c := shopAfterMistake(t, "a++")
	c.save(laterFile, "package calc\nvar Seen map[int]bool\n"+providedTrace+"\n"+
		"func Multiply(a, b int) int { panic("+strconv.Quote(course.PanicText("2ab", "Multiply"))+") }\n"+
		"func Square(n int) int { Seen = map[int]bool{}; return n * n }\n")
	c.prepend(c.table[2].Functions[0], "calc.Square(1)\ncalc.Seen[0] = true")
	assert.Equal(t, map[string]int{"4b": 100}, c.project())
}
