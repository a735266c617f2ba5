package grade

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

func TestFileWithDetailsIsKept(t *testing.T) {
	root, temp := t.TempDir(), t.TempDir()
	require.NoError(t, overlay.Files{traceDir + "/run.txt": []byte("all")}.WriteTo(temp))
	assert.Equal(t, []string{"kept/run.txt"}, keepTraces(Options{Root: root, TraceDir: "kept"}, temp))
	assert.FileExists(t, filepath.Join(root, "kept", "run.txt"))
}

func TestFailureNamesNoTraceThatIsGone(t *testing.T) {
	assert.Equal(t, "got: 3\nreplay: make", dropLostTraces("got: 3\ntrace: $TMPDIR/"+traceDir+"/a.trace\nreplay: make"))
}
