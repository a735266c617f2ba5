// Finds the student's code in what was handed in. People and sites pack a submission again, with a
// report or with other attempts.

package handin

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// Limits on the zip files inside a submission.
const (
	maxInnerZips   = 20
	maxPackedBytes = 1 << 30 // for all of them together
)

// Submission is the code that a student has handed in.
type Submission struct {
	code    overlay.Files // see codeIn
	notices []string
}

// Version returns a hash of everything about the submission that can affect its report.
func (s *Submission) Version() string {
	return overlay.Files{"": []byte(strings.Join(s.notices, "\n"))}.Over(s.code).Version()
}

// Data returns the files that the code embeds.
func (s *Submission) Data() overlay.Files {
	data := overlay.Files{}
	for _, p := range embedded(s.code, s.code.Paths()) {
		data[p] = s.code[p]
	}
	return data
}

// Read reads a submission, which consists of the named folders and files in a tree. Somewhere in
// them, or in zip files among them, must be a whole workspace or what [Submit] writes. If there are
// several, they must have the same code. The error is grade.ErrSubmission if the student is at
// fault.
func (c *Course) Read(tree fs.FS, names ...string) (*Submission, error) {
	s := &search{course: c, zipsLeft: maxInnerZips, bytesLeft: maxPackedBytes}
	for _, name := range names {
		label := ""
		if len(names) > 1 {
			label = mended(path.Base(name))
		}
		if err := s.visit(tree, name, label); err != nil {
			return nil, refusal(fmt.Errorf("the submission can't be read (%w)", err))
		}
	}

	if len(s.attempts) == 0 {
		if !s.hasCode && len(s.unread) > 0 {
			return nil, refusal(fmt.Errorf("the submission can't be read (%s)", s.unread[0]))
		}
		if !s.hasCode {
			return nil, refusal(errors.New("the submission has no code (if it is a repository, none was pushed)"))
		}
		return nil, refusal(fmt.Errorf("the submission has no %s and no go.mod for module %s, only loose Go files "+
			"or another module", ManifestFile, modfile.ModulePath(c.files["go.mod"])))
	}
	first := s.attempts[0]
	differs := func(a attempt) bool {
		return a.err != nil || first.err != nil || a.code.Version() != first.code.Version()
	}
	if slices.ContainsFunc(s.attempts[1:], differs) {
		var labels []string
		for _, a := range s.attempts {
			labels = append(labels, a.label)
		}
		return nil, fmt.Errorf("%s. Nothing says which of them counts, so keep only one, or %w",
			grade.Notice("the submission has several attempts", labels)[0], grade.ErrSubmission)
	}
	return first.Submission, first.err
}

// search is the state of Read.
type search struct {
	course    *Course
	attempts  []attempt
	hasCode   bool     // there are Go files, even if they aren't part of an attempt
	unread    []string // describes what may hold code but wasn't read
	zipsLeft  int
	bytesLeft int64
}

// attempt is a workspace in a submission.
type attempt struct {
	*Submission
	label string // where it is
	err   error  // why it can't be graded
}

// visit adds the attempts in a folder or a zip file. label is its place in the submission, or "" if
// it is the whole submission.
func (s *search) visit(tree fs.FS, name, label string) error {
	info, err := fs.Stat(tree, name)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		file, copyErr := s.copyOf(tree, name)
		if copyErr != nil {
			return copyErr
		}
		defer file.Close()
		tree, err = OpenZip(file, maxEntries)
		name = "."
	}
	var found *submission
	if err == nil {
		found, err = readTree(tree, name)
	}
	if err != nil && label != "" && !isMachines(err) { // it may be a report, or a zip file of something else
		s.unread = append(s.unread, fmt.Sprintf("%s: %v", label, err))
		return nil
	}
	if err != nil {
		return err
	}

	s.hasCode = s.hasCode || len(found.files) > 0
	top, err := found.root(s.course.files)
	hasWorkspace := !errors.Is(err, errNoWorkspace)
	if hasWorkspace {
		a := attempt{label: cmp.Or(path.Join(label, top), "the unpacked files")}
		if err != nil {
			a.err = refusal(err)
		} else {
			a.Submission, a.err = s.course.unpacked(found, top)
		}
		s.attempts = append(s.attempts, a)
	}
	for _, p := range slices.Sorted(maps.Keys(found.zips)) {
		// A zip file in a whole workspace is an earlier submission or a backup.
		if hasWorkspace && found.files.Has(top+"go.mod") && strings.HasPrefix(p, top) {
			continue
		}
		if s.zipsLeft--; s.zipsLeft < 0 {
			return fmt.Errorf("it has more than %d zip files", maxInnerZips)
		}
		if err := s.visit(tree, found.zips[p], path.Join(label, p)); err != nil {
			return err
		}
		delete(found.ignored, p)
	}
	s.unread = slices.Concat(s.unread, found.describeIgnored(), found.unread)
	return nil
}

// copyOf returns a file in a tree as a file on disk, because a file in a zip file can only be read
// in order. The copy disappears when it is closed.
func (s *search) copyOf(tree fs.FS, name string) (*os.File, error) {
	original, err := tree.Open(name)
	if file, isOnDisk := original.(*os.File); isOnDisk || err != nil {
		return file, err
	}
	defer original.Close()
	copied, err := os.CreateTemp("", "labs-zip-")
	if err != nil {
		return nil, err
	}
	size, err := io.Copy(copied, io.LimitReader(original, s.bytesLeft+1))
	if s.bytesLeft -= size; s.bytesLeft < 0 {
		err = fmt.Errorf("its zip files are larger than %d MiB", maxPackedBytes>>20)
	}
	if err := cmp.Or(err, os.Remove(copied.Name())); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", mended(name), err), copied.Close())
	}
	return copied, nil
}
