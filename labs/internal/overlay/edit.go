// File edits. Package mutant uses them to create buggy or differently designed programs.

package overlay

import (
	"bytes"
	"fmt"
	"strings"
)

// Edit replaces the text Old with New. Old must occur exactly once in File, unless Whole is set.
type Edit struct {
	File  string `toml:"file"`
	Old   string `toml:"old"`
	New   string `toml:"new"`
	Whole bool   `toml:"whole"` // New replaces the file, and Old is ignored
}

// Apply returns the files that the edits change. Edits are applied in order. It is an error if a
// file does not exist, Old does not occur exactly once in it, or an edit changes nothing.
func Apply(tree Files, edits []Edit) (Files, error) {
	changed := Files{}
	for _, e := range edits {
		content := changed[e.File]
		if content == nil {
			content = tree[e.File]
		}
		if content == nil {
			return nil, fmt.Errorf("edit of %s: there is no such file", e.File)
		}
		if e.Whole {
			e.Old = string(content)
		}
		if n := bytes.Count(content, []byte(e.Old)); n != 1 || e.Old == "" {
			return nil, fmt.Errorf("edit of %s: the text occurs %d times instead of once: %q",
				e.File, n, firstLine(missingPart(content, e.Old)))
		}
		if e.Old == e.New {
			return nil, fmt.Errorf("edit of %s: old and new are the same: %q", e.File, firstLine(e.Old))
		}
		changed[e.File] = bytes.Replace(content, []byte(e.Old), []byte(e.New), 1)
	}
	return changed, nil
}

// missingPart returns the rest of old, starting at the first line where it stops matching content.
// If content contains all of old, it returns old.
func missingPart(content []byte, old string) string {
	matched := 0
	for line := range strings.Lines(old) {
		if !bytes.Contains(content, []byte(old[:matched+len(line)])) {
			return old[matched:]
		}
		matched += len(line)
	}
	return old
}

func firstLine(text string) string {
	line, _, _ := bytes.Cut(bytes.TrimSpace([]byte(text)), []byte("\n"))
	return string(line)
}
