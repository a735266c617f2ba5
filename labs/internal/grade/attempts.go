// Finds the student's code in what was handed in. People and sites pack a submission again, with a
// report or with other attempts.

package grade

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/internal/overlay"
)

// Limits on the zip files inside a submission.
const (
	maxInnerZips = 20
	// MaxPackedBytes applies to all of them together.
	MaxPackedBytes = 1 << 30
)

// Submission is the code that a student has handed in.
type Submission struct {
	code    overlay.Files // the workspace's Go files and build files
	notices []string
}

// Version returns a hash of everything about the submission that can affect its report.
func (s *Submission) Version() string {
	return versionOf(overlay.Files{"": []byte(strings.Join(s.notices, "\n"))}.Over(s.code))
}

// Read reads a submission, which consists of directories and files. Somewhere in them, or in zip
// files among them, must be a whole workspace or what [Submit] writes. If there are several, they
// must have the same code. The error is ErrSubmission if the student is at fault.
func (c *Course) Read(names ...string) (*Submission, error) {
	s := &search{course: c, zipsLeft: maxInnerZips, bytesLeft: MaxPackedBytes}
	for _, name := range names {
		label := ""
		if len(names) > 1 {
			label = portable(filepath.Base(name))
		}
		if err := s.visit(name, label); err != nil {
			return nil, refusal(fmt.Errorf("the submission can't be read (%w)", err))
		}
	}

	if len(s.attempts) == 0 {
		if !s.hasCode && len(s.unread) > 0 {
			return nil, refusal(fmt.Errorf("the submission can't be read (%s)", s.unread[0]))
		}
		loose := ""
		if s.hasCode {
			loose = ", only loose Go files or another module"
		}
		return nil, refusal(fmt.Errorf("the submission has no %s and no go.mod for module %s%s",
			ManifestFile, modfile.ModulePath(c.files["go.mod"]), loose))
	}
	first := s.attempts[0]
	differs := func(a attempt) bool {
		return a.err != nil || first.err != nil || versionOf(a.code) != versionOf(first.code)
	}
	if slices.ContainsFunc(s.attempts[1:], differs) {
		var labels []string
		for _, a := range s.attempts {
			labels = append(labels, a.label)
		}
		return nil, fmt.Errorf("%s. Nothing says which of them counts, so keep only one, or %w",
			notice("the submission has several attempts", labels)[0], ErrSubmission)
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

// visit adds the attempts in a directory or a zip file. label is its place in the submission, or ""
// if it is the whole submission.
func (s *search) visit(name, label string) error {
	tree, closer, err := openTree(name)
	var found submission
	if err == nil {
		defer closer.Close()
		found, err = readTree(tree)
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
	for _, inner := range found.zips {
		// A zip file in a whole workspace is an earlier submission or a backup.
		if hasWorkspace && found.files.Has(top+"go.mod") && strings.HasPrefix(portable(inner), top) {
			continue
		}
		if err := s.visitInner(tree, inner, path.Join(label, portable(inner))); err != nil {
			return err
		}
		delete(found.ignored, portable(inner))
	}
	s.unread = slices.Concat(s.unread, found.describeIgnored(), found.unread)
	return nil
}

// visitInner calls visit for a zip file in a tree. It makes a copy, because a file in a zip file
// can only be read in order.
func (s *search) visitInner(tree fs.FS, name, label string) error {
	if s.zipsLeft--; s.zipsLeft < 0 {
		return fmt.Errorf("it has more than %d zip files", maxInnerZips)
	}
	inner, err := tree.Open(name)
	if err != nil {
		return err
	}
	defer inner.Close()
	copied, err := os.CreateTemp("", "labs-zip-")
	if err != nil {
		return err
	}
	defer os.Remove(copied.Name())
	size, err := io.Copy(copied, io.LimitReader(inner, s.bytesLeft+1))
	if err := cmp.Or(err, copied.Close()); err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	if s.bytesLeft -= size; s.bytesLeft < 0 {
		return fmt.Errorf("its zip files are larger than %d MiB", MaxPackedBytes>>20)
	}
	return s.visit(copied.Name(), label)
}
