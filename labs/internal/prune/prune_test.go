package prune

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

const tests = `package tests

import (
	"testing"

	"m/heavy"
	h "m/harness"
)

func TestLight(t *testing.T) {
	heavy := h.New()
	heavy.Run()
}

func TestHeavy(t *testing.T) { heavy.Run() }
`

const harness = `package harness

import _ "embed"
import "flag"
import "os"

var seed = flag.Int("seed", 1, "")

//go:embed big.txt
var big string

func init() { setUp() }
func setUp() {}

type Cluster struct{}

func New() *Cluster { return nil }
func (c *Cluster) Run() { c.step() }
func (c *Cluster) String() string { return "" }
func (c *Cluster) step() {}
func (c *Cluster) unused() { os.Exit(1) }

type Model struct{}

func (Model) Run() {}
`

// pruned returns the files that the first test needs.
func pruned(t *testing.T) overlay.Files {
	changes, err := Unreachable(map[string]overlay.Files{
		"m/tests":   {"tests.go": []byte(tests)},
		"m/harness": {"harness.go": []byte(harness)},
		"m/heavy":   {"heavy.go": []byte("package heavy\nfunc Run() {}")},
	}, "m/tests", []string{"TestLight"})
	require.NoError(t, err)
	return changes
}

func TestLocalVariableDoesNotKeepTheImportThatItHides(t *testing.T) {
	assert.NotContains(t, string(pruned(t)["tests.go"]), "m/heavy")
}

func TestOnlyReachableDeclarationsStay(t *testing.T) {
	text := string(pruned(t)["harness.go"])
	for _, kept := range []string{`_ "embed"`, "var seed", "func setUp", "String()", "step() {}"} {
		assert.Contains(t, text, kept)
	}
	for _, removed := range []string{`"os"`, "go:embed", "unused", "Model"} {
		assert.NotContains(t, text, removed)
	}
}

func TestPositionsDoNotMove(t *testing.T) {
	text := string(pruned(t)["harness.go"])
	assert.Equal(t, strings.Index(harness, "step() {}"), strings.Index(text, "step() {}"))
	assert.Equal(t, strings.Count(harness, "\n"), strings.Count(text, "\n"))
}
