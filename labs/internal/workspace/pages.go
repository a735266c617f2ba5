// The files from which the book is made.

package workspace

import (
	"io/fs"
	"maps"
	"os"
	"strings"
	"testing/fstest"

	"tinykv/labs/internal/given"
	"tinykv/labs/internal/overlay"
)

// Pages returns the tree's files, together with the pages that aren't on disk: the given code of
// each stage, and the walkthroughs of the reference. Directories don't list these pages.
func (t *Tree) Pages() (fs.FS, error) {
	reference, err := t.Reference()
	if err != nil {
		return nil, err
	}
	code, err := given.Load(reference, t.stages)
	if err != nil {
		return nil, err
	}
	onDisk, err := overlay.Read(t.Root) // a student's lines are not the reference's
	if err != nil {
		return nil, err
	}
	// Generated code gets no links: it is large, and tells a reader no more than the page.
	maps.DeleteFunc(onDisk, func(name string, _ []byte) bool { return strings.HasSuffix(name, ".pb.go") })
	// Outside a workspace, the files of the stages have the solutions.
	if !t.Student {
		for _, s := range t.stages {
			for _, file := range s.Files() {
				delete(onDisk, file)
			}
		}
	}

	added := fstest.MapFS{}
	for _, s := range t.stages {
		page, err := code.Page(s)
		if err != nil {
			return nil, err
		}
		added[s.GivenCode()] = &fstest.MapFile{Data: []byte(page.Markdown(onDisk))}
		added[s.Walkthroughs()] = &fstest.MapFile{Data: reference[s.Walkthroughs()]}
	}
	return withFiles{FS: os.DirFS(t.Root), added: added}, nil
}

// withFiles is a file system with some files added.
type withFiles struct {
	fs.FS
	added fstest.MapFS
}

// Open implements fs.FS.
func (w withFiles) Open(name string) (fs.File, error) {
	if w.added[name] != nil {
		return w.added.Open(name)
	}
	return w.FS.Open(name)
}
