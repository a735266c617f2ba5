// Running one test in the sandbox, and keeping its traces.

package grade

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"tinykv/internal/tracedir"
	"tinykv/labs/course"
	"tinykv/labs/internal/sandbox"
)

// execute runs a test in its own process. It returns when the process and all its children have
// exited.
func execute(ctx context.Context, b *binary, t course.Test, startTimeout time.Duration, opts Options) execution {
	begun := make(chan struct{})
	e := execution{
		transcript: transcript{test: t.Name, nonce: rand.Text(), passWord: rand.Text(), headMax: opts.HeadBytes,
			onBegin: sync.OnceFunc(func() { close(begun) })},
		limit: t.Timeout(), startTimeout: min(startTimeout, t.Timeout()), memoryMax: opts.MemoryBytes,
	}
	temp, err := os.MkdirTemp(filepath.Dir(b.path), "run-")
	if e.Err = err; err != nil {
		return e
	}
	defer os.RemoveAll(temp)
	dir := cmp.Or(b.dir, temp)
	if opts.Untrusted {
		if dir, e.Err = ownWorkingDir(b, temp); e.Err != nil {
			return e
		}
	}
	args := []string{"-test.run=^" + t.Name + "$", "-test.v=test2json", "-test.paniconexit0", "-test.timeout=0",
		"-test.count=1"}
	e.Result = sandbox.Run(ctx, sandbox.Command{
		Path: b.path, Dir: dir, Temp: temp, Env: opts.Env, Untrusted: opts.Untrusted,
		Input: guardInput(&e.transcript, append(args, opts.Args...)), Output: &e.transcript,
		Timeout: e.limit, StartTimeout: e.startTimeout, Begun: begun, MemoryBytes: e.memoryMax,
	})

	// The temporary directory is about to be removed. Save the traces it contains, and make the
	// output refer to the saved copies.
	e.output = e.text()
	e.traces = keepTraces(opts, temp)
	e.rewrite(func(text string) string {
		for _, kept := range e.traces {
			text = strings.ReplaceAll(text, filepath.Join(temp, tracedir.Name(), path.Base(kept)), kept)
		}
		return replaceLostTraces(strings.ReplaceAll(text, temp, "$TMPDIR"), opts)
	})
	return e
}

// ownWorkingDir returns a copy of the tests' directory under temp, as deep as the original is in
// its tree. So the code can write a log in or above that directory, as it can in a workspace.
func ownWorkingDir(b *binary, temp string) (string, error) {
	dir := filepath.Join(temp, "tree", filepath.FromSlash(b.place.testDir))
	if b.dir == "" {
		return dir, os.MkdirAll(dir, 0o755)
	}
	return dir, os.CopyFS(dir, os.DirFS(b.dir))
}

// rewrite applies change to everything that the test printed.
func (e *execution) rewrite(change func(string) string) {
	e.output = change(e.output)
	for i := range e.blocks {
		e.blocks[i].text = change(e.blocks[i].text)
	}
	for i := range e.replays {
		e.replays[i] = change(e.replays[i])
	}
}

const (
	maxTraceBytes = 16 << 20
	maxTraces     = 16
)

// traceEndings are the extensions of the files to keep: a trace, its visualization, and details.
var traceEndings = []string{".trace", ".html", ".txt"}

// lostTrace matches a line naming a trace that was not kept. It captures the line's label.
var lostTrace = regexp.MustCompile(`(?m)^( *[\w ]+: +)?.*\$TMPDIR/` + tracedir.Name() + `/.*\n?`)

// replaceLostTraces removes lines that name a lost trace. If the run was meant to keep its traces,
// those lines are instead replaced with the reason the trace is missing.
func replaceLostTraces(text string, opts Options) string {
	if !strings.Contains(text, "$TMPDIR") {
		return text
	}
	reason := ""
	if opts.TraceDir != "" {
		reason = fmt.Sprintf("${1}not kept: a test keeps at most %d files of %d MiB\n", maxTraces, maxTraceBytes>>20)
	}
	return strings.TrimSuffix(lostTrace.ReplaceAllString(text, reason), "\n")
}

// keepTraces copies a test's traces to opts.TraceDir and returns their names relative to the root
// of the tree.
func keepTraces(opts Options, temp string) (kept []string) {
	if opts.TraceDir == "" {
		return nil
	}
	root, err := os.OpenRoot(temp) // os.Root does not follow links that point outside
	if err != nil {
		return nil
	}
	defer root.Close()
	entries, _ := fs.ReadDir(root.FS(), tracedir.Name())
	for _, e := range entries {
		if len(kept) == maxTraces || !isTrace(e) {
			continue
		}
		content, err := root.ReadFile(filepath.Join(tracedir.Name(), e.Name()))
		if err != nil {
			continue
		}
		dir := filepath.Join(opts.Root, filepath.FromSlash(opts.TraceDir))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, e.Name()), content, 0o644); err == nil {
			kept = append(kept, path.Join(opts.TraceDir, e.Name()))
		}
	}
	return kept
}

// isTrace reports whether a file has the right type, size and name for a trace.
func isTrace(file fs.DirEntry) bool {
	info, err := file.Info()
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	return info.Size() <= maxTraceBytes && slices.Contains(traceEndings, path.Ext(file.Name()))
}
