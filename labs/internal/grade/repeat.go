// Generates a test that runs an earlier stage's tests as subtests (course.Test.Repeats). Go can't
// import test files, so the overlay contains a copy of the earlier stage's test files as an
// ordinary package. The generated test imports that copy, so the stage still needs only one binary.

package grade

import (
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// repeatSource is the format string for a generated test file. Its arguments are the package name,
// the import path of the copied tests, the test name, and the test body.
const repeatSource = `package %s

import (
	"testing"

	earlier %q
)

func %s(t *testing.T) {
%s}
`

// repeatedTests generates the files for each test in s that repeats an earlier stage. It also adds
// that test's name to sources.tests.
func repeatedTests(root string, s course.Stage, sources *testSources) (overlay.Files, error) {
	files := overlay.Files{}
	for _, t := range s.Tests {
		earlier, ok := t.Repeated(course.Stages())
		if !ok {
			continue
		}

		// Copy the earlier stage's test files, dropping the test file suffix from their names.
		originals, err := overlay.Read(filepath.Join(root, filepath.FromSlash(earlier.TestDir)))
		if err != nil {
			return nil, err
		}
		copyDir := path.Join(earlier.TestDir, "repeated")
		for name, content := range originals.Dir(".") {
			if isTestFile(name) { // the line directive makes failures refer to the original file
				copyName := path.Join(copyDir, strings.TrimSuffix(name, "_test.go")+".go")
				files[copyName] = fmt.Appendf(nil, "//line %s:1\n%s", name, content)
			}
		}

		// Generate the test that calls them.
		var calls strings.Builder
		for _, e := range earlier.Tests {
			fmt.Fprintf(&calls, "\tt.Run(%q, earlier.%s)\n", e.Name, e.Name)
		}
		caller := path.Join(s.TestDir, "zz_labs_"+earlier.ID+"_test.go")
		importPath := path.Join(modulePath(root), copyDir)
		files[caller] = fmt.Appendf(nil, repeatSource, sources.pkg, importPath, t.Name, &calls)
		sources.tests[t.Name] = true
	}
	return files, nil
}
