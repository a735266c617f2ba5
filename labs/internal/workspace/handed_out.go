// What a workspace gets of the reference. The rest is only in its archive.

package workspace

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/internal/overlay"
)

// leftOut lists the beginnings of the paths that a workspace lacks.
var leftOut = []string{
	// These contain solutions.
	"labs/bugs/", "labs/mutants/", "labs/variants/",

	// These belong to the clone's README and to contributors.
	".ci/", ".github/", "README.", "CONTRIBUTING.", "proto/generate/",

	// These are the commands for authors and instructors, and the packages that only they use.
	"labs/command_bugs.go", "labs/command_check.go", "labs/command_grade.go", "labs/command_mutants.go",
	"labs/command_proof.go", "labs/command_rename.go", "labs/command_start.go", "labs/command_update.go",
	"labs/internal/proof/", "labs/internal/typecheck/", "labs/internal/xref/",

	// Only tests that no stage grades use these.
	"doc/browser/", "kv/sim/workload/",
}

// gradedTests matches the files in the directory of a stage's tests.
var gradedTests = regexp.MustCompile(`^labs/tests/[0-9]`)

// IsHandedOut reports whether a workspace gets the file. Of all tests, it gets the graded ones.
func IsHandedOut(name string) bool {
	if strings.HasSuffix(name, "_test.go") || strings.Contains("/"+name, "/testdata/") {
		return gradedTests.MatchString(name)
	}
	return !slices.ContainsFunc(leftOut, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// link matches a link of a page to a file or directory: its text, and the path.
var link = regexp.MustCompile(`\[([^\[\]]*)\]\(([^)#:\s]+)(?:#[^)]*)?\)`)

// removeDeadLinks replaces each link to something that the files lack by the link's text. The
// guide links to many tests, and one dead link would make the book fail.
func removeDeadLinks(files overlay.Files) {
	exists := map[string]bool{}
	for name := range files {
		for !exists[name] { // the file, and each directory above it
			exists[name] = true
			name = path.Dir(name)
		}
	}
	for page, text := range files {
		if path.Ext(page) != ".md" || strings.HasPrefix(page, "labs/internal/") {
			continue
		}
		files[page] = link.ReplaceAllFunc(text, func(whole []byte) []byte {
			parts := link.FindSubmatch(whole)
			if exists[path.Join(path.Dir(page), string(parts[2]))] {
				return whole
			}
			return parts[1]
		})
	}
}
