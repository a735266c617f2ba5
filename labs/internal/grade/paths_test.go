// Tests for the traces of failed runs, which a test leaves in its temporary directory.

package grade

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/tracedir"
	"tinykv/labs/internal/overlay"
)

func TestFileWithDetailsIsKept(t *testing.T) {
	root, temp := t.TempDir(), t.TempDir()
	require.NoError(t, overlay.Files{tracedir.Name() + "/run.txt": []byte("all")}.WriteTo(temp))
	kept := keepTraces(Options{Root: root, TraceDir: "kept"}, temp)
	assert.Equal(t, []string{"kept/run.txt"}, kept)
	assert.FileExists(t, filepath.Join(root, "kept", "run.txt"))
}

func TestFailureNamesNoTraceThatIsGone(t *testing.T) {
	// The grader removes a test's temporary directory, so a path under $TMPDIR no longer exists.
	failure := "got: 3\ntrace: $TMPDIR/" + tracedir.Name() + "/a.trace\nreplay: make"
	assert.Equal(t, "got: 3\nreplay: make", replaceLostTraces(failure, Options{}))
	assert.Contains(t, replaceLostTraces(failure, Options{TraceDir: "kept"}), "not kept: a test keeps at most")
}
