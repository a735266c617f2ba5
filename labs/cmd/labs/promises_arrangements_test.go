// Ways in which a finished stage and the files of other stages can depend on each other. Each is
// applied after the habits, because it relies on which file belongs to which stage.

package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
)

// arrangement changes a finished function f and the file of an unfinished stage in its package.
type arrangement func(c *generatedCase, f course.Function, later course.Stage, file string)

var arrangements = []arrangement{
	(*generatedCase).needBlankVariable,
	(*generatedCase).needInitOfOwnPackage,
	(*generatedCase).breakHelper,
	(*generatedCase).breakExercise,
	(*generatedCase).panicAtStartup,
	(*generatedCase).editProvidedFunction,
}

// arrange applies up to three different arrangements.
func (c *generatedCase) arrange() {
	for _, i := range c.random.Perm(len(arrangements))[:c.random.IntN(4)] {
		if len(c.own) == 0 {
			return
		}
		f := pick(c, pick(c, c.own).Functions)
		for _, s := range c.stages {
			file := s.Functions[0].File
			isUnfinished := !c.finished[s.ID] && !s.IsOptimization()
			if isUnfinished && slices.Contains(c.sources(path.Dir(f.File)), file) {
				arrangements[i](c, f, s, file)
				break
			}
		}
	}
}

// declare appends declarations to a file.
func (c *generatedCase) declare(file, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.t.Logf("declare in %s: %s", file, text)
	c.write(file, c.read(file)+"\n"+text+"\n")
}

// need makes a function panic unless a condition holds.
func (c *generatedCase) need(f course.Function, condition string) {
	c.t.Logf("make %s need %s", f.Name, condition)
	c.prepend(f, "if !"+condition+" { panic(`something was left out`) }")
}

func (c *generatedCase) needBlankVariable(f course.Function, _ course.Stage, file string) {
	name := c.newName("ready")
	c.declare(file, "var %s bool\nvar _ = %[1]sNow()\nfunc %[1]sNow() bool { %[1]s = true; return true }", name)
	c.need(f, name)
}

// flagPackage is the student's package for needInitOfOwnPackage.
const flagPackage = "kv/flags"

func (c *generatedCase) needInitOfOwnPackage(f course.Function, _ course.Stage, file string) {
	c.save(flagPackage+"/flags.go", "package flags\n\nvar Ready bool\n")
	c.declare(file, "func init() { flags.Ready = true }")
	c.need(f, "flags.Ready")
}

// breakHelper puts a helper that doesn't compile beside one that f needs.
func (c *generatedCase) breakHelper(f course.Function, _ course.Stage, file string) {
	name := c.newName("whole")
	c.declare(file, "func %sDraft() int { return missing }\nfunc %[1]s() bool { return true }", name)
	c.need(f, name+"()")
}

func (c *generatedCase) breakExercise(_ course.Function, later course.Stage, _ string) {
	f := pick(c, later.Functions)
	c.t.Logf("leave an unused variable in %s", f.Name)
	c.prepend(f, "unused := 1")
}

// panicAtStartup puts an initializer that panics beside a helper that f needs.
func (c *generatedCase) panicAtStartup(f course.Function, _ course.Stage, file string) {
	name := c.newName("whole")
	startup := pick(c, []string{"var %sTable = %[1]sDraft()", "func init() { %sDraft() }"})
	c.declare(file, startup+"\nfunc %[1]sDraft() int { panic(`to do`) }\nfunc %[1]s() bool { return true }", name)
	c.need(f, name+"()")
}

// editProvidedFunction applies only to the tiny course, in which Add calls the provided Trace. The
// student deletes it, or makes Add need an edit to it, or makes it need their own Multiply.
func (c *generatedCase) editProvidedFunction(f course.Function, _ course.Stage, file string) {
	const provided = "func Trace() {}"
	text := c.read(file)
	if f.Name != "Add" || !strings.Contains(text, provided) {
		return
	}
	edited := pick(c, []string{
		"",
		"var traced bool\nfunc Trace() { traced = true }",
		"var primed bool\nfunc Trace() { if !primed { panic(`not primed`) } }",
	})
	c.t.Logf("replace Trace with: %s", edited)
	c.write(file, strings.Replace(text, provided, edited, 1))
	switch {
	case strings.Contains(edited, "traced"):
		c.need(f, "func() bool { Trace(); return traced }()")
	case strings.Contains(edited, "primed"):
		c.prepend(course.Function{File: file, Name: "Multiply"}, "primed = true")
	}
	require.NotContains(c.t, c.read(file), provided)
}
