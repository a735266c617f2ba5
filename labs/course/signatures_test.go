// Within a major version, the exercises keep their signatures, as do the given names that solutions
// rely on. This lets a class update mid-semester.

package course_test

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/given"
	"tinykv/labs/internal/overlay"
)

var loadCode = sync.OnceValues(func() (*given.Code, error) {
	reference, err := overlay.Read("../..")
	if err != nil {
		return nil, err
	}
	return given.Load(reference, course.Stages())
})

// signature returns a string such as "snapshot.Get (engine.CF, []byte) ([]byte, error)".
func signature(t *testing.T, name given.Name) string {
	code, err := loadCode()
	require.NoError(t, err)
	text, err := code.TypeOf(name)
	require.NoError(t, err)
	return strings.TrimSpace(name.String() + " " + text)
}

// readLines returns a file's lines, including their line endings.
func readLines(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return slices.Collect(strings.Lines(string(text)))
}

// assertReleased compares lines with a version 1 file. There is no flag to regenerate such a file,
// because its lines must not change.
func assertReleased(t *testing.T, file string, current []string) {
	released := readLines(t, file)
	for _, line := range released {
		assert.True(t, slices.Contains(current, line), "students rely on this, so restore it: %s", line)
	}
	for _, line := range current {
		assert.True(t, slices.Contains(released, line), "if this is new, add to %s: %s", file, line)
	}
}

func TestExercisesKeepTheirSignatures(t *testing.T) {
	var current []string
	for _, s := range course.Stages() {
		for _, f := range s.Functions {
			top, member, _ := strings.Cut(f.Name, ".")
			name := given.Name{Dir: path.Dir(f.File), Top: top, Member: member}
			current = append(current, fmt.Sprintln(s.ID, f.File, signature(t, name)))
		}
	}
	assertReleased(t, "testdata/exercises-v1.txt", current)
}

// A student's solution uses what the contracts link to and what the reference solution uses, so
// changing a name or type would break it. A name stays frozen even if the reference no longer uses
// it.
func TestGivenNamesKeepTheirSignatures(t *testing.T) {
	const file = "testdata/given-v1.txt"
	code, err := loadCode()
	require.NoError(t, err)
	frozen := map[given.Name]bool{}
	for _, s := range course.Stages() {
		names, err := code.ReliedOn(s)
		require.NoError(t, err)
		for _, name := range names {
			frozen[name] = true
		}
	}
	for _, line := range readLines(t, file) {
		words := strings.Fields(line)
		top, member, _ := strings.Cut(words[1], ".")
		frozen[given.Name{Dir: words[0], Top: top, Member: member}] = true
	}

	var current []string
	for name := range frozen {
		isGiven, err := code.IsGiven(name)
		require.NoError(t, err)
		if isGiven {
			current = append(current, fmt.Sprintln(name.Dir, signature(t, name)))
		}
	}
	slices.Sort(current)
	assertReleased(t, file, current)
}
