// Fingerprints, which tell make status whether a result is still current.

package grade

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// Fingerprint returns a hash of what is compiled for a stage's tests in the tree at root, or "" if
// that can't be read. code must come from that tree. counted is StageResult.Fallback.
//
// Later code that the stage doesn't use is not included. Work on a later stage adds helpers to the
// same packages, but that is no reason to rerun the tests.
func Fingerprint(root string, code *combine.Code, s course.Stage, counted Fallback) string {
	plan := planFor(code, s.ID)
	if counted == OwnDesign { // the other combinations have no code that the first lacks
		plan = plan.OwnDesign()
	}
	combined, err := plan.Combine()
	if err != nil {
		return ""
	}
	sources := newTestSources()
	sources.pkg = "tests" // any name will do, because nothing is built
	repeats, err := repeatedTests(root, s, sources)
	if err != nil {
		return ""
	}
	p, err := readProgram(root, s.TestDir, repeats.Over(combined.Changes))
	if err != nil {
		return ""
	}
	dirs := p.reachable(s.TestDir)
	digest, err := combined.Digest(dirs)
	if err != nil {
		return ""
	}

	h := sha256.New()
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		if files := p.packages[dir].files; !code.Covers(dir) {
			fmt.Fprintln(h, files.Version())
		} else if embedded := embeddedFiles(root, dir, files); len(embedded) > 0 {
			fmt.Fprintln(h, embedded.Version())
		}
	}
	fmt.Fprintln(h, digest)
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}

// embeddedFiles returns the files that a package's Go files embed. It leaves out those that can't
// be read, which the build reports.
func embeddedFiles(root, dir string, code overlay.Files) overlay.Files {
	var patterns []string
	for _, content := range code {
		patterns = append(patterns, gofile.EmbedPatterns(content)...)
	}
	if len(patterns) == 0 {
		return nil
	}
	tree, files := os.DirFS(root), overlay.Files{}
	_ = fs.WalkDir(tree, dir, func(p string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && gofile.Embeds(dir, patterns, p) {
			files[p], _ = fs.ReadFile(tree, p)
		}
		return nil
	})
	return files
}
