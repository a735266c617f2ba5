// The guard: code that the grader compiles into a test binary, to prove that a test's function ran
// to its end.
//
// The grader writes this to the standard input of the process. TEST is the name of the test:
//
//	END \x00 PASS \x00 TEST \x00 ARGUMENT \x00 ARGUMENT ...
//
// When the tests have ended, the guard prints these lines:
//
//	PASS          only if the function returned, and the test neither failed nor was skipped
//	END STATUS    always; STATUS is the exit status
//
// END and PASS are random words for this process alone. They are in no file, command line or
// environment, and the guard reads them before any code under test is initialized. So the code
// under test can't print them. In a transcript, END is the field nonce and PASS is passWord.

package grade

import (
	"crypto/rand"
	"fmt"
	"path"
	"strings"

	"tinykv/labs/internal/overlay"
)

// inputSource is a package that reads all of the standard input while it is initialized.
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

// guardSource is the format of the file with the guard's TestMain. Its arguments are the name of
// the tests' package and the import path of the package in inputSource.
//
//   - TestMain limits the stack, because Go would let an endless recursion take 1 GB. The limit
//     leaves 300 bytes for each call of a recursion through the 100,000 items of the largest test.
//   - TestMain takes its flags from the input, because an init function can change os.Args.
//   - TestMain wraps the function of the test to see whether it returns. Package testing has no
//     public way to do that, so TestMain changes the private field M.tests by reflection.
//   - The imports have the prefix "labs", so that they don't collide with names in the tests.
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
		labsfmt.Printf("\n%%s", pass)
	}
	labsfmt.Printf("\n%%s %%d\n", end, code)
	labsos.Exit(code)
}
`

// guardFile is the name of the file with guardSource.
const guardFile = "zz_labs_guard_test.go"

// guardFiles returns the guard for the tests of package pkg in dir.
//
// The package that reads the input must be initialized before any code under test could read it.
// Among the packages whose imports are all initialized, Go takes the smallest import path first. So
// the name of the package begins with "0", and the package imports only syscall, which any other
// reader of the input needs too. The rest of the name is random, so that the code under test can't
// import the package.
func guardFiles(module, dir, pkg string) overlay.Files {
	input := "0" + strings.ToLower(rand.Text())
	return overlay.Files{
		path.Join(input, "input.go"): []byte(inputSource),
		path.Join(dir, guardFile):    fmt.Appendf(nil, guardSource, pkg, path.Join(module, input)),
	}
}

// guardInput returns the standard input of the process whose output t parses.
func guardInput(t *transcript, args []string) string {
	return strings.Join(append([]string{t.nonce, t.passWord, t.test}, args...), "\x00")
}
