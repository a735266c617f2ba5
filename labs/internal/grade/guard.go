// The guard: code that the grader compiles into a test binary to prove that a test function ran to
// completion.
//
// The grader writes the following to the process's standard input, where TEST is the test's name:
//
//	END \x00 PASS \x00 TEST \x00 ARGUMENT \x00 ARGUMENT ...
//
// When the tests have finished, the guard prints these lines:
//
//	PASS          only if the function returned, and the test neither failed nor was skipped
//	END STATUS    always; STATUS is the exit status
//
// END and PASS are random words unique to this process. They don't appear in any file, command line
// or environment, and the guard reads them before any code under test is initialized. The code
// under test therefore can't print them. In a transcript, END is the nonce field and PASS is
// passWord.

package grade

import (
	"fmt"
	"path"
	"strings"

	"tinykv/labs/internal/overlay"
)

// inputSource is a package that reads all of standard input during initialization.
const inputSource = `package input

import "syscall"

var Text string

func init() {
	buf := make([]byte, 4096)
	for {
		n, err := syscall.Read(syscall.Stdin, buf)
		if n > 0 {
			Text += string(buf[:n])
		} else if err != syscall.EINTR {
			return
		}
	}
}
`

// guardSource is the format string for the file with the guard's TestMain. Its arguments are the
// test package's name and the import path of the package in inputSource.
//
//   - TestMain limits the stack size, because Go would let infinite recursion use 1 GB. The limit
//     allows 300 bytes per call when recursing through the 100,000 items in the largest test.
//   - TestMain takes its flags from the input, because an init function can change os.Args.
//   - TestMain wraps the test function to see whether it returns. Package testing has no public API
//     for that, so TestMain uses reflection to modify the unexported field M.tests.
//   - The imports are prefixed with "labs" so that they don't collide with names in the tests.
const guardSource = `package %s

import (
	labsflag "flag"
	labsfmt "fmt"
	labsos "os"
	labsreflect "reflect"
	labsdebug "runtime/debug"
	labsstrings "strings"
	"testing"

	labsinput %q
)

func TestMain(m *testing.M) {
	labsdebug.SetMaxStack(32 << 20)
	words := labsstrings.Split(labsinput.Text, "\x00")
	end, pass, name := words[0], words[1], words[2]
	labsflag.CommandLine.Parse(words[3:])
	passed := false
	tests := *(*[]testing.InternalTest)(labsreflect.ValueOf(m).Elem().FieldByName("tests").Addr().UnsafePointer())
	for i, test := range tests {
		if test.Name == name {
			tests[i].F = func(t *testing.T) {
				returned := false
				t.Cleanup(func() { passed = returned && !t.Skipped() })
				test.F(t)
				returned = true
			}
		}
	}
	code := m.Run()
	if passed && code == 0 {
		labsfmt.Printf("\n%%s\n", pass)
	}
	labsfmt.Printf("\n%%s %%d\n", end, code)
	labsos.Exit(code)
}
`

// guardFile is the name of the file that holds guardSource.
const guardFile = "zz_labs_guard_test.go"

// guardFiles returns the guard for the tests of package pkg in dir.
//
// The package that reads the input must be initialized before any code under test can read it.
// Among the packages whose imports are all initialized, Go picks the one whose import path sorts
// first. The package's name therefore begins with "0", and it imports only syscall, which any other
// reader of the input also needs. The rest of the name is a hash of the program's code. No code can
// contain its own hash, so it can't import the package, and yet Go can reuse an earlier build.
func guardFiles(p *program, dir, pkg string) overlay.Files {
	input := "0" + p.version()
	return overlay.Files{
		path.Join(input, "input.go"): []byte(inputSource),
		path.Join(dir, guardFile):    fmt.Appendf(nil, guardSource, pkg, path.Join(p.module, input)),
	}
}

// guardInput returns the standard input for the process whose output t parses.
func guardInput(t *transcript, args []string) string {
	return strings.Join(append([]string{t.nonce, t.passWord, t.test}, args...), "\x00")
}
