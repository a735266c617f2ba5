// What a student does in a generatedCase. Each step logs itself, so a failure shows the whole
// story. A step does nothing if the workspace has nothing that it applies to.

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// generatedHabits lists the steps that must not change the points of a finished stage.
var generatedHabits = []func(*generatedCase){
	(*generatedCase).renameFile,
	(*generatedCase).moveFunction,
	(*generatedCase).splitFile,
	(*generatedCase).addPackage,
	(*generatedCase).addInit,
	(*generatedCase).addDraft,
	(*generatedCase).outline,
	(*generatedCase).solution,
	(*generatedCase).catchup,
	(*generatedCase).update,
	(*generatedCase).useCRLF,
	(*generatedCase).useLinks,
}

// writeStages finishes the first stage. It finishes, begins or skips each of the others.
func (c *generatedCase) writeStages() {
	for i, s := range c.stages {
		switch {
		case i == 0 || c.oneIn(2):
			c.t.Logf("finish %s", s.ID)
			c.copyReference(s)
			c.finished[s.ID] = true
			c.own = append(c.own, s)
		case !s.IsOptimization() && c.oneIn(2):
			f := pick(c, s.Functions)
			c.t.Logf("write %s except for %s", s.ID, f.Name)
			c.copyReference(s)
			c.prepend(f, fmt.Sprintf("panic(%q)", course.PanicText(s.ID, f.Name)))
		}
	}
}

func (c *generatedCase) copyReference(s course.Stage) {
	for _, file := range s.Files() {
		require.NoError(c.t, overlay.Files{file: c.reference[file]}.WriteTo(c.dir))
	}
}

func (c *generatedCase) renameFile() {
	file := c.find(pick(c, pick(c, c.stages).Functions)).file
	renamed := c.newFile(path.Dir(file))
	c.t.Logf("rename %s to %s", file, renamed)
	require.NoError(c.t, os.Rename(filepath.Join(c.dir, file), filepath.Join(c.dir, renamed)))
}

// moveFunction moves a finished function to a file that holds any stage's function.
func (c *generatedCase) moveFunction() {
	if len(c.own) == 0 {
		return
	}
	f := pick(c, pick(c, c.own).Functions)
	target := c.find(pick(c, pick(c, c.stages).Functions)).file
	if path.Dir(target) == path.Dir(f.File) {
		c.move(f, target)
	}
}

// splitFile moves a finished function to a new file.
func (c *generatedCase) splitFile() {
	if len(c.own) == 0 {
		return
	}
	f := pick(c, pick(c, c.own).Functions)
	dir := path.Dir(f.File)
	target := c.newFile(dir)
	c.write(target, "package "+path.Base(dir)+"\n")
	c.move(f, target)
}

func (c *generatedCase) move(f course.Function, target string) {
	c.t.Logf("move %s to %s", f.Name, target)
	at := c.find(f)
	c.write(at.file, at.text[:at.start]+at.text[at.end:])
	c.write(target, c.read(target)+"\n"+at.text[at.start:at.end]+"\n")
}

// ownPackage returns the directory of the package that addPackage adds for a stage.
func ownPackage(s course.Stage) string { return "kv/mine" + s.ID }

// addPackage makes a finished function call a new package.
func (c *generatedCase) addPackage() {
	if len(c.own) == 0 {
		return
	}
	s := pick(c, c.own)
	f := pick(c, s.Functions)
	c.t.Logf("call the new package %s from %s", ownPackage(s), f.Name)
	c.writePackage(s, "")
	c.prepend(f, path.Base(ownPackage(s))+".Check()")
}

func (c *generatedCase) writePackage(s course.Stage, body string) {
	dir := ownPackage(s)
	c.write(dir+"/check.go", fmt.Sprintf("package %s\n\nfunc Check() { %s }\n", path.Base(dir), body))
}

// addInit makes a finished function depend on an init function in any stage's file.
func (c *generatedCase) addInit() {
	if len(c.own) == 0 {
		return
	}
	f := pick(c, pick(c, c.own).Functions)
	target := c.find(pick(c, pick(c, c.stages).Functions)).file
	if path.Dir(target) != path.Dir(f.File) {
		return
	}
	ready, setUp := c.newName("ready"), c.newName("setUp")
	c.t.Logf("make %s need %s, which an init function in %s sets through a helper", f.Name, ready, target)
	c.write(target, c.read(target)+"\nvar "+ready+" bool\n"+
		"\nfunc init() { "+setUp+"() }\n"+
		"\nfunc "+setUp+"() { "+ready+" = true }\n")
	c.prepend(f, "if !"+ready+" { panic(`init hasn't run`) }")
}

// drafts are the formats of files that the grader can't build, given a package name and a number.
var drafts = []string{
	"package %s\n\nfunc draft%d() int {}\n",
	"package %s\n\nfunc draft%d( {\n",
	"package main // not %s\n\nfunc draft%d() {}\n",
	"//go:build ignore\n\npackage %s\n\nfunc draft%d( {\n",
	"package %s\n\nimport \"plugin\"\n\nfunc draft%d() { plugin.Open(``) }\n",
}

// addDraft adds a helper file that no stage needs.
func (c *generatedCase) addDraft() {
	dir := packageOf(pick(c, c.stages))
	file := c.newFile(dir)
	text := fmt.Sprintf(pick(c, drafts), path.Base(dir), c.names)
	c.t.Logf("leave an unfinished helper in %s: %q", file, text)
	c.save(file, text)
}

func (c *generatedCase) outline() {
	s := pick(c, c.stages)
	c.t.Logf("make outline STAGE=%s", s.ID)
	err := addOutline(io.Discard, c.open(c.dir), c.reference, s)
	if err != nil { // the command asks the student to fix a draft's syntax first
		require.ErrorContains(c.t, err, "fix this first")
	}
}

func (c *generatedCase) solution() {
	s := pick(c, c.stages)
	c.t.Logf("make solution STAGE=%s", s.ID)
	c.takeSolutions(s)
	c.own = slices.DeleteFunc(c.own, func(other course.Stage) bool { return other.ID == s.ID })
	c.finished[s.ID] = true
}

// catchup must keep the student's finished stages, so c.own doesn't change.
func (c *generatedCase) catchup() {
	target := pick(c, c.stages)
	c.t.Logf("make catchup STAGE=%s", target.ID)
	stages, err := incompleteBefore(c.open(c.dir), target)
	require.NoError(c.t, err)
	c.takeSolutions(stages...)
	for _, s := range course.Before(c.table, target.ID) {
		c.finished[s.ID] = true
	}
}

func (c *generatedCase) takeSolutions(stages ...course.Stage) {
	cmd := &cobra.Command{}
	cmd.SetOut(io.Discard)
	cmd.SetContext(c.t.Context())
	require.NoError(c.t, writeSolution(cmd, c.open(c.dir), stages, true))
	for _, s := range stages {
		stubs, err := c.open(c.dir).Unimplemented(s)
		require.NoError(c.t, err)
		require.Empty(c.t, stubs, "the solution of %s has stubs", s.ID)
	}
}

// update adds a test file to the course and merges it into the workspace.
func (c *generatedCase) update() {
	c.t.Log("make update")
	s := c.stages[0]
	file := strings.TrimSuffix(c.newFile(s.TestDir), ".go") + "_test.go"
	require.NoError(c.t, overlay.Files{file: []byte("package stage" + s.ID + "_test\n")}.WriteTo(c.clone))

	commit := exec.CommandContext(c.t.Context(), "sh", "-c", "git add -A && "+
		"git -c user.name=me -c user.email=me@example.com commit -q --allow-empty -m work")
	commit.Dir = c.dir
	commit.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	output, err := commit.CombinedOutput()
	require.NoError(c.t, err, "%s", output)
	refuse := func() bool { return false }
	require.NoError(c.t, c.open(c.clone).Update(c.t.Context(), c.dir, c.t.Logf, refuse))
	require.FileExists(c.t, filepath.Join(c.dir, file))
}

func (c *generatedCase) useCRLF() {
	dir := packageOf(pick(c, c.stages))
	c.t.Logf("save the files in %s with CRLF", dir)
	for _, file := range c.sources(dir) {
		text := strings.ReplaceAll(c.read(file), "\n", "\r\n")
		require.NoError(c.t, overlay.Files{file: []byte(text)}.WriteTo(c.dir))
	}
}

func (c *generatedCase) useLinks() {
	c.t.Log("enter the clone and the workspace through symbolic links")
	for _, dir := range []*string{&c.clone, &c.dir} {
		link := filepath.Join(c.t.TempDir(), "link")
		require.NoError(c.t, os.Symlink(*dir, link))
		*dir = link
	}
}

// addMistake adds at most one mistake to s, and reports whether the stage's tests must notice it.
func (c *generatedCase) addMistake(s course.Stage) (mustLose bool) {
	if len(c.sources(ownPackage(s))) > 0 && c.oneIn(2) {
		c.t.Logf("the mistake: %s panics", ownPackage(s))
		c.writePackage(s, `panic("a mistake")`)
		return true
	}
	helpers, err := starter.Solution(c.reference, s)
	require.NoError(c.t, err)
	helpers = slices.DeleteFunc(helpers, func(d starter.Declaration) bool {
		return d.Role != starter.Helper || !d.IsFunction
	})
	if len(helpers) > 0 && c.oneIn(2) {
		f := pick(c, helpers).Function
		c.t.Logf("the mistake: %s is still a stub from the outline of %s", f.Name, s.ID)
		c.prepend(f, fmt.Sprintf("panic(%q)", course.PanicText(s.ID, f.Name)))
		return false // no test is required to reach every helper
	}
	return c.addMutant(s)
}

// addMutant applies one of a stage's mutants to whichever file now holds the quoted code. It
// reports whether any mutant applies.
func (c *generatedCase) addMutant(s course.Stage) bool {
	mutants, err := mutant.Load(c.clone, mutant.Mutants, s)
	require.NoError(c.t, err)
	for _, i := range c.random.Perm(len(mutants)) {
		m := mutants[i]
		if len(m.Edits) != 1 || m.Survives != "" || m.Variant != "" || !slices.Contains(s.Files(), m.Edits[0].File) {
			continue
		}
		edit := m.Edits[0]
		files := slices.DeleteFunc(c.sources(path.Dir(edit.File)), func(file string) bool {
			return !strings.Contains(c.read(file), edit.Old)
		})
		if len(files) == 1 && strings.Count(c.read(files[0]), edit.Old) == 1 {
			c.t.Logf("the mistake: mutant %s of %s", m.Name, s.ID)
			c.write(files[0], strings.Replace(c.read(files[0]), edit.Old, edit.New, 1))
			return true
		}
	}
	return false
}

// newFile returns the path of a Go file that doesn't exist yet.
func (c *generatedCase) newFile(dir string) string {
	return path.Join(dir, c.newName("file")+".go")
}

// newName returns a name that the workspace doesn't use yet.
func (c *generatedCase) newName(prefix string) string {
	c.names++
	return fmt.Sprint(prefix, c.names)
}

// sources returns the paths of a package's files in the workspace, except for its tests.
func (c *generatedCase) sources(dir string) []string {
	files, err := fs.Glob(os.DirFS(c.dir), dir+"/*.go")
	require.NoError(c.t, err)
	return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
}

// read returns a workspace file with Unix line endings.
func (c *generatedCase) read(file string) string {
	return strings.ReplaceAll(readFile(c.t, filepath.Join(c.dir, file)), "\r\n", "\n")
}

// place is where a function is in the workspace.
type place struct {
	file, text       string
	start, body, end int // offsets in text; body is just after the opening brace
}

// find returns the place of a function, which may have left its original file.
func (c *generatedCase) find(f course.Function) place {
	for _, file := range c.sources(path.Dir(f.File)) {
		text := c.read(file)
		if strings.Contains(text, "func draft") {
			continue
		}
		syntax := c.parse(text)
		offset := func(p token.Pos) int { return int(p - syntax.FileStart) }
		for _, decl := range syntax.Decls {
			if d, ok := decl.(*ast.FuncDecl); ok && gofile.FunctionName(d) == f.Name {
				return place{file, text, offset(d.Pos()), offset(d.Body.Lbrace) + 1, offset(d.End())}
			}
		}
	}
	require.FailNow(c.t, "a function has disappeared", "%s", f)
	return place{}
}

func (c *generatedCase) parse(text string) *ast.File {
	syntax, err := parser.ParseFile(token.NewFileSet(), "", text, 0)
	require.NoError(c.t, err, text)
	return syntax
}

// prepend inserts a statement at the start of a function.
func (c *generatedCase) prepend(f course.Function, statement string) {
	at := c.find(f)
	c.write(at.file, at.text[:at.body]+"\n"+statement+"\n"+at.text[at.body:])
}

var (
	importDeclaration = regexp.MustCompile(`(?m)^import (\([^)]*\)|[^.].*)\n`)
	majorVersion      = regexp.MustCompile(`/v\d+$`)
)

// write saves a file with exactly the imports that it needs, as an editor does. Dot imports stay.
func (c *generatedCase) write(file, text string) {
	text = importDeclaration.ReplaceAllString(text, "")
	syntax := c.parse(text)
	available := c.availableImports(path.Dir(file))
	imports := ""
	for _, id := range syntax.Unresolved {
		if imported, ok := available[id.Name]; ok {
			imports += "\nimport " + imported
			delete(available, id.Name)
		}
	}
	at := syntax.Name.End() - syntax.FileStart
	require.NoError(c.t, overlay.Files{file: []byte(text[:at] + imports + text[at:])}.WriteTo(c.dir))
}

// availableImports returns the import specs that a package may need, by the name that they declare.
func (c *generatedCase) availableImports(dir string) map[string]string {
	specs := map[string]string{
		"flags": strconv.Quote(path.Join(modfile.ModulePath(c.reference["go.mod"]), flagPackage)),
	}
	for _, s := range c.stages {
		imported := path.Join(modfile.ModulePath(c.reference["go.mod"]), ownPackage(s))
		specs[path.Base(imported)] = strconv.Quote(imported)
	}
	files := c.reference.Dir(dir)
	for _, file := range files.Paths() {
		if path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, spec := range c.parse(string(files[file])).Imports {
			name := path.Base(majorVersion.ReplaceAllString(strings.Trim(spec.Path.Value, `"`), ""))
			if spec.Name == nil {
				specs[name] = spec.Path.Value
			} else {
				specs[spec.Name.Name] = spec.Name.Name + " " + spec.Path.Value
			}
		}
	}
	return specs
}
