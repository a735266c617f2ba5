// The files that the book is built from.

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

// Pages returns the tree's files, together with the pages that aren't on disk: each stage's
// provided code and the reference's walkthroughs. These pages don't appear in directory listings.
func (t *Tree) Pages() (fs.FS, error) {
	reference, err := t.Reference()
	if err != nil {
		return nil, err
	}
	code, err := given.Load(reference, t.stages)
	if err != nil {
		return nil, err
	}
	onDisk, err := overlay.Read(t.Root) // a student's line numbers differ from the reference's
	if err != nil {
		return nil, err
	}
	// Don't link to generated code: it is large and tells a reader no more than the page does.
	maps.DeleteFunc(onDisk, func(name string, _ []byte) bool { return strings.HasSuffix(name, ".pb.go") })
	// Outside a workspace, the stages' files contain the solutions.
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
