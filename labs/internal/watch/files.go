// Files: finds changed files by their modification times.

package watch

import (
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// interval is the pause between scans of the files.
const interval = 200 * time.Millisecond

// Files reports changes to Go files and go.mod in the watched directories. It is safe for
// concurrent use.
type Files struct {
	root string

	mu   sync.Mutex
	seen map[string]listing // keyed by watched directory
}

// listing holds the versions of a directory's source files, keyed by path relative to the root.
type listing map[string]version

// version distinguishes one state of a file's contents from another.
type version struct {
	modifiedNanos int64
	size          int64
}

// NewFiles returns a watcher for the tree at root. Call Watch to select directories.
func NewFiles(root string) *Files { return &Files{root: root} }

// Watch replaces the watched directories with dirs, which are relative to root. It always watches
// root itself too, for go.mod. A directory need not exist yet.
func (f *Files) Watch(dirs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	seen := map[string]listing{}
	for _, dir := range append([]string{"."}, dirs...) {
		// A directory that is still watched keeps its listing, so that no change since the last
		// scan is lost.
		files, watched := f.seen[dir]
		if !watched {
			files = f.list(dir)
		}
		seen[dir] = files
	}
	f.seen = seen
}

// Changes returns a channel that delivers the files that were changed, added or removed, as
// slash-separated paths relative to root. The channel is closed when ctx is done.
func (f *Files) Changes(ctx context.Context) <-chan string {
	changes := make(chan string)
	go func() {
		defer close(changes)
		for {
			select {
			case <-time.After(interval):
			case <-ctx.Done():
				return
			}
			for _, name := range f.look() {
				select {
				case changes <- name:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return changes
}

// look returns the files that have changed since the last scan, sorted.
func (f *Files) look() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := map[string]bool{}
	for dir, before := range f.seen {
		now := f.list(dir)
		for _, files := range []listing{before, now} {
			for name := range files {
				if before[name] != now[name] {
					changed[name] = true
				}
			}
		}
		f.seen[dir] = now
	}
	return slices.Sorted(maps.Keys(changed))
}

// list reads a directory. A file that can't be read counts as removed. This triggers a run, in
// which the compiler reports the cause.
func (f *Files) list(dir string) listing {
	files := listing{}
	entries, _ := os.ReadDir(filepath.Join(f.root, dir))
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if !isSource(name) {
			continue
		}
		if info, err := os.Stat(filepath.Join(f.root, name)); err == nil {
			files[name] = version{modifiedNanos: info.ModTime().UnixNano(), size: info.Size()}
		}
	}
	return files
}

// isSource reports whether the file is a Go file or the root's go.mod or go.sum. Names that begin
// with "." or "#" are editors' temporary files.
func isSource(name string) bool {
	base := path.Base(name)
	if strings.HasPrefix(base, ".") || strings.HasPrefix(base, "#") {
		return false
	}
	return strings.HasSuffix(base, ".go") || name == "go.mod" || name == "go.sum"
}
