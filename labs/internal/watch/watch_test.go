package watch_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/labs/internal/watch"
)

// recorder is a fake run that takes some time and records its calls.
type recorder struct {
	takes   time.Duration // how long a run takes unless cancelled
	going   int           // runs in progress
	began   [][]string    // the changed files for each run
	stopped int           // cancelled runs
	most    int           // maximum number of concurrent runs
}

func (r *recorder) run(ctx context.Context, changed []string) {
	r.going++
	r.most = max(r.most, r.going)
	r.began = append(r.began, changed)
	select {
	case <-time.After(r.takes):
	case <-ctx.Done():
		r.stopped++
		time.Sleep(20 * time.Millisecond) // processes don't exit immediately
	}
	r.going--
}

// script runs Loop in virtual time, with each run taking the given time. steps acts as the user
// through two functions: "save" reports a changed file, and "wait" advances time. Afterwards,
// script lets the last run finish, stops Loop, and returns the record of the runs.
func script(t *testing.T, takes time.Duration, steps func(save func(string), wait func(time.Duration))) *recorder {
	r := &recorder{takes: takes}
	virtualtime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changes := make(chan string)
		ended := make(chan struct{})
		go func() {
			watch.Loop(ctx, changes, r.run)
			close(ended)
		}()
		synctest.Wait()
		save := func(name string) { changes <- name }
		wait := func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		}
		steps(save, wait)
		time.Sleep(time.Minute)
		cancel()
		<-ended
		assert.Zero(t, r.going, "Loop returned before the last run did")
	})
	return r
}

func TestLoopRunsAtTheStart(t *testing.T) {
	r := script(t, time.Second, func(func(string), func(time.Duration)) {})
	require.Len(t, r.began, 1)
	assert.Nil(t, r.began[0])
}

func TestChangesWithinQuietAreOneRun(t *testing.T) {
	r := script(t, time.Second, func(save func(string), wait func(time.Duration)) {
		wait(2 * time.Second)
		for range 5 {
			save("b.go")
			save("a.go")
			wait(watch.Quiet / 2)
		}
	})
	require.Len(t, r.began, 2) // the initial run, plus one for all ten saves
	assert.Equal(t, []string{"a.go", "b.go"}, r.began[1])
	assert.Zero(t, r.stopped)
}

func TestChangeCancelsTheCurrentRun(t *testing.T) {
	r := script(t, 10*time.Second, func(save func(string), wait func(time.Duration)) {
		wait(time.Second)
		save("a.go")
		wait(time.Second)
		save("b.go")
	})
	assert.Len(t, r.began, 3) // the initial run, plus one per save
	assert.Equal(t, 2, r.stopped)
	assert.Equal(t, 1, r.most)
}

func TestChangeDuringCancellationIsNotLost(t *testing.T) {
	r := script(t, 10*time.Second, func(save func(string), wait func(time.Duration)) {
		wait(time.Second)
		save("a.go")
		wait(watch.Quiet) // Loop waits for the cancelled run, which takes 20 ms
		save("b.go")      // blocks until Loop receives again
	})
	assert.Equal(t, []string{"b.go"}, r.began[len(r.began)-1], "runs %v", r.began)
}

func TestLoopEndsWithItsChannel(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		changes := make(chan string)
		close(changes)
		r := &recorder{takes: time.Second}
		watch.Loop(t.Context(), changes, r.run)
		assert.Len(t, r.began, 1)
		assert.Zero(t, r.stopped)
	})
}

// watched is a tree in which the directories kv and new are watched. Only kv exists.
type watched struct {
	t       *testing.T
	root    string
	files   *watch.Files
	changes <-chan string
}

// watchTree runs a test in virtual time, where no OS notification could reach it.
func watchTree(t *testing.T, test func(t *testing.T, w watched)) {
	virtualtime.Test(t, func(t *testing.T) {
		w := watched{t: t, root: t.TempDir()}
		w.save("kv/a.go", "package kv")
		w.files = watch.NewFiles(w.root)
		w.files.Watch([]string{"other"})
		w.files.Watch([]string{"kv", "new"})
		w.changes = w.files.Changes(t.Context())
		test(t, w)
	})
}

func (w watched) path(name string) string { return filepath.Join(w.root, name) }

func (w watched) save(name, content string) {
	require.NoError(w.t, os.MkdirAll(filepath.Dir(w.path(name)), 0o755))
	require.NoError(w.t, os.WriteFile(w.path(name), []byte(content), 0o644))
}

// reported collects and returns names until none has arrived for a second.
func (w watched) reported() (names []string) {
	for {
		select {
		case name := <-w.changes:
			names = append(names, name)
		case <-time.After(time.Second):
			// A file scan is due at this same instant. It must finish before the test changes files
			// again, or it would see only some of those changes.
			synctest.Wait()
			return names
		}
	}
}

func TestFilesReportsEachKindOfChangeOnce(t *testing.T) {
	watchTree(t, func(t *testing.T, w watched) {
		assert.Empty(t, w.reported(), "nothing has changed")

		w.save("kv/a.go.new", "package kv // as editors save it")
		require.NoError(t, os.Rename(w.path("kv/a.go.new"), w.path("kv/a.go")))
		assert.Equal(t, []string{"kv/a.go"}, w.reported(), "a file was replaced")

		require.NoError(t, os.Chtimes(w.path("kv/a.go"), time.Time{}, time.Unix(1, 0)))
		assert.Equal(t, []string{"kv/a.go"}, w.reported(), "an older file of the same size has come back")

		w.save("new/b.go", "package new")
		w.save("go.mod", "module m")
		assert.Equal(t, []string{"go.mod", "new/b.go"}, w.reported(), "files were added")

		require.NoError(t, os.RemoveAll(w.path("kv")))
		assert.Equal(t, []string{"kv/a.go"}, w.reported(), "a directory was removed")
	})
}

func TestFilesIgnoresOtherFiles(t *testing.T) {
	watchTree(t, func(t *testing.T, w watched) {
		for _, name := range []string{"other/a.go", "kv/.a.go.swp", "kv/.#a.go", "kv/a.go~", "kv/notes.txt"} {
			w.save(name, "package kv")
		}
		assert.Empty(t, w.reported())
	})
}

func TestSaveJustBeforeARunIsNotLost(t *testing.T) {
	watchTree(t, func(t *testing.T, w watched) {
		w.save("kv/a.go", "package kv // changed")
		w.files.Watch([]string{"kv"})
		assert.Equal(t, []string{"kv/a.go"}, w.reported())
	})
}
