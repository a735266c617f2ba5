// Generates a test that runs the tests of an earlier stage as its subtests (course.Test.Repeats).
// Go can't import test files, so the overlay has a copy of the earlier stage's test files as an
// ordinary package. The generated test imports that copy, and the stage still needs only one
// binary.

package grade

import (
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// repeatSource is the format of a generated test file. Its arguments are the name of the package,
// the import path of the copied tests, the name of the test, and the body of the test.
const repeatSource = `package %s

import (
	"testing"

	earlier %q
)

func %s(t *testing.T) {
%s}
`

// repeatedTests generates the files for each test of s that repeats an earlier stage. It also adds
// the name of that test to sources.tests.
func repeatedTests(root string, s course.Stage, sources *testSources) (overlay.Files, error) {
	files := overlay.Files{}
	for _, t := range s.Tests {
		earlier, ok := t.Repeated(course.Stages())
		if !ok {
			continue
		}

		// Copy the earlier stage's test files, under names without the suffix of a test file.
		originals, err := overlay.Read(filepath.Join(root, filepath.FromSlash(earlier.TestDir)))
		if err != nil {
			return nil, err
		}
		copyDir := path.Join(earlier.TestDir, "repeated")
		for name, content := range originals.Dir(".") {
			if isTestFile(name) { // the line directive makes failures name the original file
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
