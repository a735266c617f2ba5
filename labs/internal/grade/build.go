// Compiles a stage's tests into one test binary. The binary includes the guard, a TestMain that
// proves to the grader that a test ran to completion (see guard.go).

package grade

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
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
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/sandbox"
)

const (
	buildTimeout      = 15 * time.Minute // a cold cache on a slow machine takes several minutes
	buildMessageBytes = 8 << 10          // bounds the compiler's messages
	buildWaitDelay    = 10 * time.Second // for output after the go command has exited
	// Omitting debug information halves the link time, and stack traces do not need it.
	ldflags            = "-ldflags=-w"
	missingGoExplained = "run the go command: %w: add go to your PATH (https://go.dev/doc/install)"
)

// binary is a stage's compiled tests.
type binary struct {
	path  string
	dir   string            // the tests' working directory: their source directory, or "" if there is none
	sum   [sha256.Size]byte // the file's hash right after the build
	tests map[string]bool   // the test functions in the sources
	place place

	mu      sync.Mutex                                         // guards path, sum and compile until the binary exists
	compile func(context.Context) (messages string, err error) // nil once it exists
}

// create compiles the binary, unless it exists. It returns the compiler's messages.
func (b *binary) create(ctx context.Context) (messages string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.compile != nil {
		if messages, err = b.compile(ctx); messages == "" && err == nil {
			b.compile = nil
		}
	}
	return messages, err
}

// unchanged reports whether the file, if there is one, is still the one that was built.
func (b *binary) unchanged() bool {
	b.mu.Lock()
	path, built := b.path, b.sum
	b.mu.Unlock()
	if path == "" {
		return true
	}
	sum, err := sumFile(path)
	return err == nil && sum == built
}

// build is one attempt to compile a stage's tests.
type build struct {
	program  *combine.Program // nil unless the reference completes the tree
	changes  overlay.Files    // overlaid on the tree
	dirs     []string         // the module's packages in the program; nil if they can't be read
	binary   *binary          // nil unless the tests compile
	buildErr string           // the compiler's messages

	cacheFile string       // "" without a cache
	known     knownResults // from the cache

	mu    sync.Mutex // guards the fields below, because tests run concurrently
	began bool       // a test has begun
	hang  string     // why the program hangs before its first test, if it does
}

// compileTests builds a stage's tests with a program, or with the tree alone if the program is nil.
// An error reports a machine fault.
func (r *runner) compileTests(ctx context.Context, run *stageRun, program *combine.Program) (*build, error) {
	opts, s := r.opts, run.Stage
	b := &build{program: program, changes: opts.Overlay(s.ID)}
	if program != nil {
		b.changes = program.Changes.Over(b.changes)
	}
	rejected := func(err error) (*build, error) {
		b.buildErr = trimBuildMessage(err.Error(), opts.Root)
		return b, nil
	}

	// Look for problems that the compiler would not report.
	sources, err := readTestSources(opts.Root, s.TestDir, b.changes)
	if err != nil {
		return rejected(err)
	}
	repeats, err := repeatedTests(opts.Root, s, sources)
	if err != nil {
		return rejected(err)
	}
	code, err := readProgram(opts.Root, s.TestDir, repeats.Over(b.changes))
	if err != nil {
		return rejected(err)
	}
	b.dirs = code.reachable(s.TestDir)
	if err := code.checkCode(slices.Concat(course.Stages(), opts.Table, opts.Stages, []course.Stage{s})); err != nil {
		return rejected(err)
	}

	generated := guardFiles(code, s.TestDir, sources.pkg).Over(repeats)
	// A test that takes no seed may lose the package that defines the flags.
	takesArgs := !slices.ContainsFunc(run.table.tests, func(t course.Test) bool { return !t.Seeded })
	if opts.Only != nil && (len(opts.Args) == 0 || takesArgs) {
		pruned, err := code.prunedFor(s.TestDir, run.table.tests, StageDirs(course.Stages()))
		if err != nil {
			return rejected(err)
		}
		generated = pruned.Over(generated)
	}
	dir := filepath.Join(opts.Root, filepath.FromSlash(s.TestDir))
	if _, err := os.Stat(dir); err != nil {
		dir = "" // the tests exist only in the overlay
	}
	file := &binary{dir: dir, tests: sources.tests, place: newPlace(opts, s, sources)}
	file.compile = func(ctx context.Context) (string, error) {
		command := []string{"test", "-c", "-vet=off", ldflags}
		out, messages, err := r.goBuild(ctx, generated.Over(b.changes), command, s.TestDir)
		if err == nil && messages == "" {
			file.path = out
			file.sum, err = sumFile(out)
		}
		return messages, err
	}
	// A program with results is known to compile, and is needed only if a result is missing.
	if r.loadResults(s, b, code); len(b.known) == 0 {
		if b.buildErr, err = file.create(ctx); err != nil || b.buildErr != "" {
			return b, err
		}
	}
	b.binary = file
	return b, nil
}

// goBuild runs a go command that compiles the package in dir into a new file, and returns that
// file. It uses an overlay, because the changed and generated files are not in the tree.
func (r *runner) goBuild(ctx context.Context, changes overlay.Files, command []string,
	dir string) (out, messages string, err error) {
	out = filepath.Join(r.scratch, strings.ToLower(rand.Text())+".test")
	mounted, err := overlay.Mount(r.opts.Root, changes)
	if err != nil {
		return "", "", err
	}
	defer mounted.Close()
	args := slices.Concat(command, []string{"-trimpath", "-mod=readonly", mounted.Flag(), "-o", out})
	if r.opts.Race {
		args = append(args, "-race")
	}
	messages, err = goCommand(ctx, r.opts, append(args, "./"+dir))
	return out, trimBuildMessage(mounted.Origin(messages), r.opts.Root), err
}

// buildEnv returns the environment for the go command. A go.work in a parent directory and the
// user's GOFLAGS must have no effect, and an empty value would not override go env -w. If the root
// is a symbolic link, PWD keeps the link's path, because the overlay's paths begin with it.
func buildEnv(opts Options) []string {
	env := append(os.Environ(), "GOWORK=off", "GOFLAGS=-buildvcs=false", "PWD="+opts.Root)
	return append(env, opts.Env...)
}

// goCommand runs go at the root of the tree. If the command fails because of the code being
// compiled, message is the command's output. If it fails because of the machine, err says why.
func goCommand(ctx context.Context, opts Options, args []string) (message string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, buildTimeout, errBuildTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = opts.Root
	cmd.Env = buildEnv(opts)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.WaitDelay = buildWaitDelay
	err = sandbox.RunTrusted(cmd)

	switch {
	case context.Cause(ctx) == errBuildTimeout:
		return "", fmt.Errorf("the build took longer than %v: run it again to continue where it stopped",
			buildTimeout)
	case ctx.Err() != nil:
		return "interrupted", nil
	case err == nil:
		return "", nil
	}

	// The command failed. Decide whether the machine or the code is at fault.
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		return "", fmt.Errorf(missingGoExplained, err)
	}
	if output.Len() == 0 {
		return "", fmt.Errorf("the go command exited without a message: %w", Explain(err))
	}
	if err := buildFault(output.String(), modulePath(opts.Root)); err != nil {
		return "", err
	}
	return output.String(), nil
}

var errBuildTimeout = errors.New("build timeout")

// trimBuildMessage makes the paths in the compiler's messages relative to the tree and truncates
// long output.
func trimBuildMessage(text, root string) string {
	text = strings.ReplaceAll(text, root+string(filepath.Separator), "")
	text = Printable(strings.TrimRight(text, "\n"))
	if len(text) > buildMessageBytes {
		cut := strings.LastIndexByte(text[:buildMessageBytes], '\n')
		if cut < 0 {
			cut = buildMessageBytes
		}
		text = strings.ToValidUTF8(text[:cut], "") + "\n(rest omitted)"
	}
	return text
}

// testSources describes the test files in a directory.
type testSources struct {
	pkg   string          // the name in the package clause
	files map[string]bool // the file names, without the directory
	tests map[string]bool // the test function names
	// logs holds the position, such as "file.go:12", of each call to t.Log or t.Logf. In a test's
	// output, such a message looks like one from t.Error, but it isn't the reason for a failure.
	logs map[string]bool
}

func newTestSources() *testSources {
	return &testSources{files: map[string]bool{}, tests: map[string]bool{}, logs: map[string]bool{}}
}

// readTestSources parses the test files in a directory, applying changes, which may add, replace or
// delete files. It returns an error if the tests have a TestMain, because the grader adds its own.
func readTestSources(root, dir string, changes overlay.Files) (*testSources, error) {
	const withTests = true
	pkg, err := readPackage(root, dir, withTests, changes)
	if err != nil {
		return nil, fmt.Errorf("the tests can't be read: %w", err)
	}
	s := newTestSources()
	for _, name := range filter(pkg.files.Paths(), isTestFile) {
		if err := s.add(name, pkg.files[name]); err != nil {
			return nil, err
		}
	}
	if s.pkg == "" {
		return nil, fmt.Errorf("there are no tests in %s", dir)
	}
	return s, nil
}

// isTestFile reports whether the go command treats a file with this name as a test file.
func isTestFile(name string) bool {
	return strings.HasSuffix(name, "_test.go") && !gofile.IsSkipped(path.Base(name))
}

// add parses a test file and records its package, its tests and its calls to t.Log.
func (s *testSources) add(name string, content []byte) error {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, content, 0)
	if err != nil {
		return err
	}
	s.pkg = file.Name.Name
	s.files[path.Base(name)] = true
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Recv != nil {
			continue
		}
		if f.Name.Name == "TestMain" {
			return fmt.Errorf("%s: graded tests can't have a TestMain: the grader adds its own", name)
		}
		if gofile.IsTestName(f.Name.Name) {
			s.tests[f.Name.Name] = true
		}
	}
	s.addLogCalls(name, fset, file)
	return nil
}

// addLogCalls records the lines on which the named file calls a Log or Logf method.
func (s *testSources) addLogCalls(name string, fset *token.FileSet, file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		method, ok := n.(*ast.SelectorExpr)
		if ok && (method.Sel.Name == "Log" || method.Sel.Name == "Logf") {
			s.logs[fmt.Sprintf("%s:%d", path.Base(name), fset.Position(n.Pos()).Line)] = true
		}
		return true
	})
}

func sumFile(path string) (sum [sha256.Size]byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return sum, err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return sum, err
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

// place holds the paths and names that evaluate needs to report positions in the tree.
type place struct {
	module  string // the module path, which prefixes file names in stack traces
	testDir string
	suite   map[string]string // the paths of the files in Stage.SuiteDir, by name
	own     map[string]bool   // the files that the student writes in this stage
	dirs    map[string]bool   // the packages where the student writes code in any stage
	files   map[string]bool   // the test file names
	logs    map[string]bool   // see testSources.logs
	// stubs maps a stub's panic message to a description of the stub, such as "snapshot.Get in
	// kv/engine/badger/snapshot.go".
	stubs map[string]string
}

func newPlace(opts Options, stage course.Stage, sources *testSources) place {
	p := place{module: modulePath(opts.Root), testDir: stage.TestDir, files: sources.files, logs: sources.logs,
		suite: map[string]string{}, own: map[string]bool{}, stubs: map[string]string{}}
	suite, _ := fs.Glob(os.DirFS(opts.Root), stage.SuiteDir+"/*.go") // finds nothing without a SuiteDir
	for _, file := range suite {
		p.suite[path.Base(file)] = file
	}
	p.dirs = StageDirs(slices.Concat(course.Stages(), opts.Stages))
	for _, file := range stage.Files() {
		p.own[file] = true
	}
	for _, s := range slices.Concat(course.Stages(), opts.Stages) {
		for _, f := range s.Functions {
			p.stubs[course.PanicText(s.ID, f.Name)] = f.String()
		}
	}
	return p
}

// modulePath returns the module path from go.mod, or "" if there is none.
func modulePath(root string) string {
	data, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		return ""
	}
	return modfile.ModulePath(data)
}
