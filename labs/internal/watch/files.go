// Files: notifications of the operating system about changed files.

package watch

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/fsnotify/fsnotify"
)

// Files reports changes of Go files and go.mod in the watched directories.
type Files struct {
	root    string
	watcher *fsnotify.Watcher
	changes chan string
	stop    chan struct{}
	wg      sync.WaitGroup
}

// NewFiles returns a watcher for the tree at root. Call Watch to select directories, and Close at
// the end. An error often means that the system's limit of watches is reached.
func NewFiles(root string) (*Files, error) {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, fmt.Errorf("watch files: %w: close other programs that watch files, or raise the system's limit",
			err)
	}
	f := &Files{root: root, watcher: watcher, changes: make(chan string), stop: make(chan struct{})}
	f.wg.Go(f.forward)
	return f, nil
}

// Changes returns the channel of changed files, relative to root, with slashes. Close closes it.
func (f *Files) Changes() <-chan string { return f.changes }

// Watch replaces the watched directories by dirs, which are relative to root. It always watches
// root itself too, for go.mod. It ignores directories that do not exist.
func (f *Files) Watch(dirs []string) {
	wanted := map[string]bool{f.root: true}
	for _, dir := range dirs {
		wanted[filepath.Join(f.root, filepath.FromSlash(dir))] = true
	}
	for _, old := range f.watcher.WatchList() {
		if !wanted[old] {
			f.watcher.Remove(old)
		}
	}
	for dir := range wanted {
		f.watcher.Add(dir) // even if it is watched: the directory may have been replaced
	}
}

// forward sends the names of changed files.
func (f *Files) forward() {
	defer close(f.changes)
	for {
		select {
		case event, ok := <-f.watcher.Events:
			if !ok {
				return
			}
			relative, err := filepath.Rel(f.root, event.Name)
			if err != nil {
				continue
			}
			name := filepath.ToSlash(relative)
			if !isSource(name) || event.Op == fsnotify.Chmod {
				continue
			}
			select {
			case f.changes <- name:
			case <-f.stop:
				return
			}
		case _, ok := <-f.watcher.Errors:
			// Errors are ignored. If the queue of events overflows, the events that do arrive still
			// cause a run.
			if !ok {
				return
			}
		}
	}
}

// isSource reports whether the file is a Go file, or the root's go.mod or go.sum. Names that begin
// with "." or "#" are temporary files of editors.
func isSource(name string) bool {
	base := name[strings.LastIndexByte(name, '/')+1:]
	if strings.HasPrefix(base, ".") || strings.HasPrefix(base, "#") {
		return false
	}
	return strings.HasSuffix(base, ".go") || slices.Contains([]string{"go.mod", "go.sum"}, name)
}

// Close stops the notifications.
func (f *Files) Close() error {
	close(f.stop)
	err := f.watcher.Close()
	f.wg.Wait()
	return err
}
