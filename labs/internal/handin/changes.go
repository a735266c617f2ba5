// The zip file that make submit writes. Submission sites limit the size and the number of files, so
// it holds only what differs from the starter:
//
//	tinykv-submission.json    the manifest
//	changes/                  the files that the student has changed or added; see codeIn
//
// The grader generates the same starter from its own copy of the course, and applies the changes.

package handin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// SubmissionFile is the name of the zip file, which is at the root of the workspace.
const SubmissionFile = "submission.zip"

// Names in the zip file. Neither is hidden, because a site that unpacks it may drop hidden files.
const (
	ManifestFile = "tinykv-submission.json"
	changesDir   = "changes/"
)

// manifest holds what the grader needs, besides the changed files, to rebuild a workspace.
type manifest struct {
	workspace.Setup
	Version string   `json:"version"` // of the starter's code
	Release uint     `json:"release"` // how many releases came before the workspace's; see releases
	Changed []string `json:"changed"` // sorted; reveals files that were lost after packing
	Deleted []string `json:"deleted"`
}

// codeIn returns the files of a tree that are handed in if they change: the Go files, the build
// files, and the files that the Go files embed.
func codeIn(tree overlay.Files) overlay.Files {
	var foreign []string // other modules, and submissions that the student has unpacked
	for p := range tree {
		switch dir, name := path.Split(p); {
		case name == "go.mod" && dir != "":
			foreign = append(foreign, path.Clean(dir))
		case name == ManifestFile:
			foreign = append(foreign, path.Join(dir, changesDir))
		}
	}
	code := maps.Clone(tree)
	maps.DeleteFunc(code, func(p string, _ []byte) bool {
		isSkipped := slices.ContainsFunc(strings.Split(p, "/"), gofile.IsSkipped)
		return !isGoOrBuildFile(path.Base(p)) || isSkipped || gofile.Within(p, foreign...)
	})
	for _, p := range embedded(code, tree.Paths()) {
		if !gofile.Within(p, foreign...) {
			code[p] = tree[p]
		}
	}
	return code
}

// Submit writes a workspace's SubmissionFile. It returns the paths of the files in it, and the
// notices of [AsGraded]. It doesn't use git.
func Submit(w *workspace.Tree) (changed, notices []string, err error) {
	if !w.Student {
		return nil, nil, workspace.ErrNotAWorkspace
	}
	handedOut, err := w.Starter()
	if err != nil {
		return nil, nil, err
	}
	a, err := readWorkspace(w, w.Stages())
	if err != nil {
		return nil, nil, err
	}

	base := codeIn(handedOut)
	m := manifest{Setup: w.Setup, Version: base.Version(), Release: uint(len(releases))}
	files := overlay.Files{}
	changes := a.student.Changes(base)
	for _, p := range changes.Paths() {
		switch {
		case !isGoOrBuildFile(path.Base(p)) && !a.fromStudent(p): // the file that embeds it may not be packed
		case changes.Has(p):
			m.Changed = append(m.Changed, p)
			files[changesDir+p] = changes[p]
		default:
			m.Deleted = append(m.Deleted, p)
		}
	}
	if files[ManifestFile], err = json.MarshalIndent(m, "", "  "); err != nil {
		return nil, nil, err
	}
	packed, err := Zip(files)
	if err != nil {
		return nil, nil, err
	}
	return m.Changed, a.warnings(), os.WriteFile(filepath.Join(w.Root, SubmissionFile), packed, 0o644)
}

// readChanges returns the manifest and the changes in the files of a SubmissionFile. The manifest
// may be malicious, so its paths serve only as map keys.
func readChanges(files overlay.Files, table []course.Stage) (m manifest, changes overlay.Files, err error) {
	if err := json.Unmarshal(files[ManifestFile], &m); err != nil {
		return m, nil, fmt.Errorf("%s is corrupt (%.100s)", ManifestFile, err)
	}
	if len(course.From(table, m.From)) == 0 {
		return m, nil, fmt.Errorf("the workspace begins at stage %.20q, which the course doesn't have", m.From)
	}
	found := overlay.Files{}
	for p, content := range files {
		if inside, ok := strings.CutPrefix(p, changesDir); ok {
			found[inside] = content
		}
	}
	const altered = "files have been added, moved or removed since make submit packed them"
	changes = overlay.Files{}
	var missing []string
	for _, p := range m.Changed {
		if !found.Has(p) {
			missing = append(missing, p)
			continue
		}
		changes[p] = found[p]
		delete(found, p)
	}
	for i, p := range missing {
		name := unpackedName(p, found)
		if name == "" || i == maxRenamed {
			return m, nil, fmt.Errorf("%s (%.200q is missing)", altered, changesDir+p)
		}
		changes[p] = found[name]
		delete(found, name)
	}
	if len(found) > 0 {
		return m, nil, fmt.Errorf("%s (%s is new)", altered, changesDir+found.Paths()[0])
	}
	for _, p := range m.Deleted {
		changes.Delete(p)
	}
	return m, changes, nil
}

// maxRenamed limits the files whose names have changed in unpacking, because each takes a search.
const maxRenamed = 100

// nonASCII matches the parts of a file's name that may change when the file is unpacked.
var nonASCII = regexp.MustCompile(`[^[:ascii:]]+`)

// unpackedName returns the name under which a listed file is among the found ones, or "". macOS
// decomposes accents, and unzip may read a name in another encoding. The compiler doesn't care what
// a file is called, so it is enough that the ASCII parts of the names match.
func unpackedName(name string, found overlay.Files) string {
	composed := norm.NFC.String(name)
	pattern, err := regexp.Compile("^" + nonASCII.ReplaceAllString(regexp.QuoteMeta(composed), "[^/]+") + "$")
	if err != nil {
		return "" // the name is too long
	}
	candidates := slices.DeleteFunc(found.Paths(), func(p string) bool { return !pattern.MatchString(p) })
	if len(candidates) == 0 {
		return ""
	}
	exact := slices.IndexFunc(candidates, func(p string) bool { return norm.NFC.String(p) == composed })
	return candidates[max(exact, 0)]
}

// rebuild returns the code of the workspace from which Submit packed the files, along with any
// notices.
func (c *Course) rebuild(files overlay.Files) (overlay.Files, []string, error) {
	m, changes, err := readChanges(files, c.table)
	if err != nil {
		return nil, nil, refusal(err)
	}
	base, err := c.starter(workspace.Setup{From: m.From, Guided: m.Guided})
	if err != nil {
		return nil, nil, err
	}
	if err := c.update(changes, m.Release); err != nil {
		return nil, nil, err
	}
	code := changes.Over(base)
	maps.DeleteFunc(code, func(p string, _ []byte) bool { return !code.Has(p) })
	if err := checkWhole(code, c.table); err != nil {
		return nil, nil, refusal(err)
	}
	if m.Version != base.Version() {
		return code, []string{grade.OtherVersion}, nil
	}
	return code, nil, nil
}

// starter returns the code of a new workspace.
func (c *Course) starter(setup workspace.Setup) (overlay.Files, error) {
	if c.starters[setup] != nil {
		return c.starters[setup], nil
	}
	clone, err := workspace.FindFor(c.root, c.table)
	if err != nil {
		return nil, err
	}
	reference, err := clone.Reference()
	if err != nil {
		return nil, err
	}
	handedOut, err := setup.Starter(reference, c.table)
	if err != nil {
		return nil, err
	}
	code := codeIn(handedOut)
	for p, content := range code { // share the memory, since a class may have many setups
		if bytes.Equal(content, c.files[p]) {
			code[p] = c.files[p]
		}
	}
	c.starters[setup] = code
	return code, nil
}
