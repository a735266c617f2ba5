// The files on which a stage's tests depend.

package grade

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/course"
)

// Sources returns the directories of the module's packages that the tests in testDir import,
// directly or not, beginning with testDir, and all Go files in them. Paths are relative to root.
// The code need not compile.
func Sources(root, testDir string) (dirs, files []string, err error) {
	return reachable(root, []string{testDir}, testDir)
}

// reachable is like Sources, but begins with the directories in queue. It skips test files, except
// in testDir. testDir may be "".
func reachable(root string, queue []string, testDir string) (dirs, files []string, err error) {
	module := modulePath(root)
	if module == "" {
		return nil, nil, fmt.Errorf("%s has no go.mod: run this at the root of the tree", root)
	}

	// Search breadth first: each directory adds the packages of this module that its files import.
	seen := map[string]bool{} // the directories that are or were in the queue
	for _, dir := range queue {
		seen[dir] = true
	}
	for len(queue) > 0 {
		dir := queue[0]
		queue = queue[1:]
		entries, err := os.ReadDir(filepath.Join(root, filepath.FromSlash(dir)))
		if errors.Is(err, fs.ErrNotExist) && dir != testDir {
			continue // the compiler will report it
		}
		if err != nil {
			return nil, nil, fmt.Errorf("look for the sources of %s: %w", testDir, err)
		}
		dirs = append(dirs, dir)
		for _, e := range entries {
			name := path.Join(dir, e.Name())
			isGoFile := strings.HasSuffix(name, ".go") && e.Type().IsRegular()
			isOtherTest := strings.HasSuffix(name, "_test.go") && dir != testDir
			if !isGoFile || isOtherTest {
				continue
			}
			files = append(files, name)
			for _, imported := range imports(filepath.Join(root, filepath.FromSlash(name))) {
				next, ours := strings.CutPrefix(imported, module+"/")
				if ours && !seen[next] {
					seen[next] = true
					queue = append(queue, next)
				}
			}
		}
	}
	slices.Sort(files)
	return dirs, files, nil
}

// imports returns the paths that a file imports, as far as it can be parsed.
func imports(file string) []string {
	parsed, _ := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if parsed == nil {
		return nil
	}
	var all []string
	for _, spec := range parsed.Imports {
		all = append(all, importPath(spec))
	}
	return all
}

// Fingerprint returns a hash of a stage's own files and of its tests, or "" if they can't be read.
// Other files are left out: work on a later stage changes the same packages, and adds fields to the
// given types, but it is no reason to test this stage again.
func Fingerprint(root string, s course.Stage) string {
	_, files, err := Sources(root, s.TestDir)
	if err != nil {
		return ""
	}
	own := s.Files()
	h := sha256.New()
	for _, name := range files {
		inOwnPackage := !s.InDatabase() && within(name, path.Dir(own[0])) // the learner writes all of it
		if !slices.Contains(own, name) && !inOwnPackage && path.Dir(name) != s.TestDir {
			continue
		}
		sum, err := sumFile(filepath.Join(root, filepath.FromSlash(name)))
		if err != nil {
			return ""
		}
		fmt.Fprintf(h, "%s %x\n", name, sum)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}
