// Machine faults: a full disk, a missing compiler, too few file descriptors. They must not be
// reported as a grade.

package grade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"tinykv/labs/internal/sandbox"
)

// faults lists the known machine faults. sign is a regular expression matched against the text of a
// system error or the go command's output. The first matching sign selects the remedy.
var faults = []struct{ sign, remedy string }{
	{`fork/exec .*: permission denied`, "set TMPDIR to a directory where programs can run"},
	{`build cache is (?:required|disabled)|initialize build cache|module cache not found|beneath GOMODCACHE|` +
		`could not create module cache`, "set HOME, or GOCACHE and GOMODCACHE, to a writable directory"},
	{`no space left on device|disk quota exceeded|file too large`,
		"free up disk space, or set TMPDIR and GOCACHE to directories on another disk"},
	{`mkdir \S*labs-`, "set TMPDIR to a writable directory"},
	{`read-only file system|permission denied`,
		"give yourself access to it, or set TMPDIR and GOCACHE to other directories"},
	{`too many open files`, "raise the open file limit: ulimit -n 1024"},
	{`resource temporarily unavailable|failed to create new OS thread`,
		"stop other processes, or raise the process limit: ulimit -u"},
	{`cannot allocate memory|out of memory|signal: killed|killed signal`,
		"the compiler needs about 1 GiB of memory: stop other processes or add memory"},
	{`requires go >= |toolchain not available`,
		"install that version of Go (https://go.dev/doc/install), and unset GOTOOLCHAIN"},
	{`dial tcp|module lookup disabled`, "download the modules once while online: go mod download"},
	{`requires cgo|C compiler .* not found`, "install gcc or clang, and unset CGO_ENABLED"},
}

// faultSigns holds the compiled signs from faults, in the same order. They are case-insensitive.
var faultSigns = func() (all []*regexp.Regexp) {
	for _, f := range faults {
		all = append(all, regexp.MustCompile("(?i)"+f.sign))
	}
	return all
}()

// remedy returns advice for fixing a machine fault, or "" if the text doesn't indicate one.
func remedy(text string) string {
	for i, sign := range faultSigns {
		if sign.MatchString(text) {
			return faults[i].remedy
		}
	}
	return ""
}

// Explain adds the remedy to a system error, unless the error already contains it.
func Explain(err error) error {
	if r := remedy(err.Error()); r != "" && !errors.Is(err, ErrSubmission) && !strings.HasSuffix(err.Error(), r) {
		return fmt.Errorf("%w: %s", err, r)
	}
	return err
}

var (
	// packageLine matches the heading above the messages about a package: "# tinykv/raft".
	packageLine = regexp.MustCompile(`^# (\S+)`)
	// sourceLine matches the start of a message about a line of code: "kv/raw/get.go:3:25: ".
	sourceLine = regexp.MustCompile(`^\S+:\d+(?::\d+)?: `)
)

// buildFault returns the machine fault that made a build fail, or nil if the code is to blame. The
// code under test is in the given module; all other packages compile on a healthy machine.
func buildFault(output, module string) error {
	var foreign error // describes the first package outside the module that failed to compile
	ours := true      // the current line is about a package in the module
	// "[setup failed]" means that the compiler did not run. In that case, a message about a line of
	// code comes from the go command and may report a missing module.
	compiled := !strings.Contains(output, "[setup failed]")
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if m := packageLine.FindStringSubmatch(line); m != nil {
			ours = m[1] == module || strings.HasPrefix(m[1], module+"/")
			if !ours && foreign == nil {
				foreign = fmt.Errorf("package %s does not compile: check the C compiler and its headers, "+
					"and run go clean -modcache", m[1])
			}
			continue
		}
		if ours && compiled && sourceLine.MatchString(line) {
			continue // the message may quote the student's code, which may match a fault's sign
		}
		if r := remedy(line); r != "" {
			return fmt.Errorf("%s: %s", line, r)
		}
	}
	return foreign
}

// The resources a machine must provide for each test.
const (
	testDiskBytes = 256 << 20 // badger allocates 128 MiB, and two tests run at a time
	testOpenFiles = 128
)

// checkResources returns an error if a test that keeps its files in dir would run out of disk space
// or file descriptors.
func checkResources(dir string) error {
	name := filepath.Join(dir, "resources")
	defer os.Remove(name)
	// The same file is opened many times, and all descriptors stay open until the function returns.
	for open := range testOpenFiles {
		file, err := os.Create(name)
		if err != nil {
			return Explain(err)
		}
		defer file.Close()
		if open == 0 {
			err = sandbox.Allocate(file, testDiskBytes)
		}
		if err != nil {
			return Explain(fmt.Errorf("allocate %d MiB in %s: %w", testDiskBytes>>20, dir, err))
		}
	}
	return nil
}

// fewThreads matches the message a Go program prints when it can't start a thread even though it
// has fewer than a hundred. With so few threads, the machine is at fault, not the program.
var fewThreads = regexp.MustCompile(`(?m)^runtime: failed to create new OS thread \(have \d\d? already; errno=.*$`)

// testFault returns the machine fault that may have kept a test from passing, or nil.
func testFault(e execution, b *binary) error {
	if e.Err != nil {
		if b.unchanged() {
			return Explain(e.Err)
		}
		return nil // the code under test has replaced the binary
	}
	// If the guard saw the tests finish, the runtime did not crash: the code under test merely
	// imitated the runtime's message.
	if line := fewThreads.FindString(e.output); line != "" && !e.proved {
		return Explain(errors.New(line))
	}
	return checkResources(filepath.Dir(b.path))
}
