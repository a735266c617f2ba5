// A submission: the directory or zip file that a student hands in. It may be malicious.

package handin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// Limits on a submission. Oversized files are ignored with a notice.
const (
	maxFileBytes = 1 << 20  // per file
	maxTreeBytes = 32 << 20 // for all files combined
	maxEntries   = 50_000   // files and directories
	maxDepth     = 20       // nested directories
)

var errNoWorkspace = errors.New("no workspace")

var errTooLarge = fmt.Errorf("it has more than %d files or %d MiB of code", maxEntries, maxTreeBytes>>20)

// refusal blames the submission for err, unless err comes from the operating system.
func refusal(err error) error {
	if isMachines(err) {
		return err
	}
	return fmt.Errorf("%w: %w", err, grade.ErrSubmission)
}

func isMachines(err error) bool {
	_, ok := errors.AsType[syscall.Errno](err)
	return ok
}

// submission holds what the grader has read from a directory or a zip file.
type submission struct {
	files   overlay.Files     // the Go files, build files, embedded files and manifests
	ignored map[string]string // for each path that may hold code but wasn't read, the reason
	zips    map[string]string // for each zip file, its name in the tree
	unread  []string          // describes the folders that are empty or were skipped

	entries, bytes int // how much has been read
}

// unpacked returns the Go files and build files of a submission's workspace, keyed by their paths
// in the course, and notices about the rest of the submission. top is the result of s.root.
func (c *Course) unpacked(s *submission, top string) (*Submission, error) {
	files, outside := s.split(top)
	if isCourseModule(files["go.mod"], c.files) {
		code, err := s.wholeWorkspace(top, c.table)
		if err != nil {
			return nil, refusal(err)
		}
		delete(s.ignored, top+SubmissionFile) // make submit leaves it in the workspace
		for _, release := range releases {    // these are part of the course
			delete(s.ignored, top+release)
		}
		return &Submission{code: code, notices: s.notices(outside)}, nil
	}
	for _, p := range files.Paths() {
		if p != ManifestFile && !strings.HasPrefix(p, changesDir) {
			outside = append(outside, top+p)
		}
	}
	code, more, err := c.rebuild(files)
	return &Submission{code: code, notices: append(more, s.notices(outside)...)}, err
}

// notices lists the ignored paths, and the given files outside the workspace.
func (s *submission) notices(outside []string) []string {
	return append(grade.Notice("ignored", s.describeIgnored()),
		grade.Notice("ignored (outside the workspace)", outside)...)
}

// describeIgnored lists the ignored paths with their reasons.
func (s *submission) describeIgnored() (list []string) {
	for _, p := range slices.Sorted(maps.Keys(s.ignored)) {
		list = append(list, p+" ("+s.ignored[p]+")")
	}
	return list
}

var archiveExtensions = []string{".zip", ".rar", ".7z", ".tar", ".gz", ".tgz", ".bz2", ".xz", ".bundle", ".patch"}

// IsArchive reports whether a file's name is that of an archive, which may hold code.
func IsArchive(name string) bool {
	return slices.Contains(archiveExtensions, strings.ToLower(path.Ext(name)))
}

// nestedRepository explains the usual reason why a submission contains only an empty directory.
const nestedRepository = "; git omits the files in a workspace that is inside another repository, so push the " +
	"workspace's own repository"

// readTree reads the directory root in a tree. It doesn't follow symbolic links below root.
func readTree(tree fs.FS, root string) (*submission, error) {
	s := &submission{files: overlay.Files{}, ignored: map[string]string{}, zips: map[string]string{}}
	others := map[string]treeEntry{} // by path
	err := fs.WalkDir(tree, root, func(name string, d fs.DirEntry, err error) error {
		if s.entries++; s.entries > maxEntries {
			return fmt.Errorf("%w: move out large folders, such as %.200s", errTooLarge, path.Dir(name))
		}
		if errors.Is(err, fs.ErrPermission) && name != root { // such as a container's volume
			s.ignored[mended(strings.TrimPrefix(name, root+"/"))] = "a folder that can't be read"
			return fs.SkipDir
		}
		if err != nil || name == root {
			return err
		}
		p, entry := mended(strings.TrimPrefix(name, root+"/")), treeEntry{d, tree, name}
		isSkipped := slices.ContainsFunc(strings.Split(p, "/"), gofile.IsSkipped)
		switch {
		case d.IsDir():
			return s.enter(p, entry)
		case !isSkipped && (isGoOrBuildFile(path.Base(p)) || path.Base(p) == ManifestFile):
			return s.read(p, entry)
		case !isSkipped:
			s.mention(p, entry)
		}
		others[p] = entry
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, p := range embedded(s.files, slices.Sorted(maps.Keys(others))) {
		delete(s.ignored, p)
		delete(s.zips, p)
		if err := s.read(p, others[p]); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// treeEntry is a file or a folder, with its name in a tree.
type treeEntry struct {
	fs.DirEntry
	tree fs.FS
	name string
}

// toolFolders may be large, and hold nothing that a student has written.
var toolFolders = []string{
	".git", workspace.Dir, ".idea", ".cache", ".gocache", ".venv", "venv", "node_modules", "__MACOSX", "vendor",
}

// enter returns fs.SkipDir for a folder that can't hold code. Go looks for no packages in some
// other folders, but it embeds files from them.
func (s *submission) enter(p string, dir treeEntry) error {
	switch {
	case slices.Contains(toolFolders, dir.Name()) || strings.Count(p, "/") >= maxDepth:
		return fs.SkipDir
	case strings.Contains("/"+p, "/."): // hidden folders hold the settings of tools
	case gofile.IsSkipped(dir.Name()):
		s.unread = append(s.unread, p+" (a folder that Go skips)")
	default:
		if inside, err := fs.ReadDir(dir.tree, dir.name); err == nil && len(inside) == 0 {
			s.unread = append(s.unread, "the folder "+p+" is empty"+nestedRepository)
		}
	}
	return nil
}

// mention records a file that is not code, if code may be behind it.
func (s *submission) mention(p string, file treeEntry) {
	switch {
	case file.Type()&fs.ModeSymlink != 0:
		if target, err := fs.Stat(file.tree, file.name); err != nil || target.IsDir() {
			s.ignored[p] = linkIgnored
		}
	case strings.HasSuffix(p, ".txt.gz"): // a single compressed text file, such as a coprocessor table
	case IsArchive(p):
		s.ignored[p] = "an archive, which is not unpacked"
		if file.Type().IsRegular() && strings.EqualFold(path.Ext(p), ".zip") {
			s.zips[p] = file.name
		}
	}
}

const linkIgnored = "a symbolic link, which is not followed: put the actual files there"

// read adds a file to s.files, or to s.ignored.
func (s *submission) read(p string, file treeEntry) error {
	switch info, err := file.Info(); {
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0:
		s.ignored[p] = linkIgnored
	case !info.Mode().IsRegular():
		s.ignored[p] = "not a regular file"
	case uint64(info.Size()) > maxFileBytes: // a zip file may claim a size that is negative as an int64
		s.ignored[p] = fmt.Sprintf("larger than %d KiB", maxFileBytes>>10)
	default:
		content, err := fs.ReadFile(file.tree, file.name)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		if s.bytes += len(content); s.bytes > maxTreeBytes {
			return errTooLarge
		}
		if isGoOrBuildFile(path.Base(p)) {
			content = overlay.WithLF(content)
		}
		s.files[p] = append([]byte{}, content...) // never nil, because nil means a deleted file
	}
	return nil
}

// embedded returns those of the paths that the Go files in code embed.
func embedded(code overlay.Files, paths []string) []string {
	patterns := map[string][]string{} // by directory
	for p, content := range code {
		if gofile.IsSource(p) {
			patterns[path.Dir(p)] = append(patterns[path.Dir(p)], gofile.EmbedPatterns(content)...)
		}
	}
	return slices.DeleteFunc(paths, func(p string) bool {
		for dir := path.Dir(p); dir != path.Dir(dir); dir = path.Dir(dir) {
			if gofile.Embeds(dir, patterns[dir], p) {
				return false
			}
		}
		return true
	})
}

func isGoOrBuildFile(name string) bool {
	return path.Ext(name) == ".go" || name == "go.mod" || name == "go.sum"
}

// isCourseModule reports whether a go.mod file names the same module as the course's.
func isCourseModule(goMod []byte, ours overlay.Files) bool {
	return modfile.ModulePath(goMod) == modfile.ModulePath(ours["go.mod"])
}

// root returns the directory that has the course's go.mod or a manifest, as a prefix such as "" or
// "alice/". It is an error if there are several, even if one is inside the other.
func (s *submission) root(ours overlay.Files) (string, error) {
	var roots []string
	for p, content := range s.files {
		dir, name := path.Split(p)
		isModule := name == "go.mod" && isCourseModule(content, ours)
		parent, inChanges := strings.CutSuffix(dir, changesDir)
		isChange := inChanges && s.files.Has(parent+ManifestFile) // the student has edited go.mod
		if name == ManifestFile || (isModule && !isChange) {
			roots = append(roots, dir)
		}
	}
	if len(roots) == 0 {
		return "", errNoWorkspace
	}
	first, last := slices.Min(roots), slices.Max(roots)
	if first != last {
		return "", fmt.Errorf("the submission has two workspaces, %s and %s", cmp.Or(first, "./"), last)
	}
	return first, nil
}

// split returns the files under top, keyed by their paths from there, and the other files' paths.
func (s *submission) split(top string) (inside overlay.Files, outside []string) {
	inside = overlay.Files{}
	for _, p := range s.files.Paths() {
		if rest, ok := strings.CutPrefix(p, top); ok {
			inside[rest] = s.files[p]
		} else {
			outside = append(outside, p)
		}
	}
	return inside, outside
}

// wholeWorkspace returns the code of the workspace under top. It is an error if an embedded file or
// a source file in a stage's package was ignored, because correct code may need it.
func (s *submission) wholeWorkspace(top string, table []course.Stage) (overlay.Files, error) {
	dirs, ignored := grade.StageDirs(table), slices.Sorted(maps.Keys(s.ignored))
	needed := embedded(s.files, slices.Clone(ignored))
	for _, p := range ignored {
		file, isInside := strings.CutPrefix(p, top)
		if isInside && (dirs[path.Dir(file)] && gofile.IsSource(file) || slices.Contains(needed, p)) {
			return nil, fmt.Errorf("%s can't be read (%s)", file, s.ignored[p])
		}
	}
	files, _ := s.split(top)
	code := codeIn(files)
	return code, checkWhole(code, table)
}

// checkWhole returns an error unless a workspace has every stage's packages and tests. The student
// may have renamed any file in them.
func checkWhole(files overlay.Files, table []course.Stage) error {
	for _, s := range table {
		for _, file := range s.Files() {
			if len(files.Dir(path.Dir(file))) == 0 {
				return fmt.Errorf("the workspace has no Go files in %s, where %s belongs", path.Dir(file), file)
			}
		}
	}
	for _, s := range table {
		if len(files.Dir(s.TestDir)) == 0 {
			return fmt.Errorf("the workspace has no Go files in %s, where stage %s's tests belong", s.TestDir, s.ID)
		}
	}
	return nil
}
