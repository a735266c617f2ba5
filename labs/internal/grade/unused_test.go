package grade_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// unusedIn returns the notices for a workspace that started out as cheatTree.
func unusedIn(t *testing.T, root string) string {
	reference, err := overlay.Read(cheatTree(t))
	require.NoError(t, err)
	stages := []course.Stage{cheatStage}
	return strings.Join(grade.Unused(root, reference, stages, stages), "\n")
}

func TestStudentIsToldWhatAGraderWillNotUse(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"changes to: go.mod, go.sum.": {
			"go.mod": "module example.com/tiny\n\nrequire example.com/btree v1.0.0\n", "go.sum": "sums",
		},
		"would reject this workspace":            {"go.mod": "module example.com/mine\n"},
		"changes to: a/helper.go.":               {"a/helper.go": "package a\n"},
		"changes to: a/early.go.":                {"a/early.go": "package a\n"},
		"changes to: labs/mine/mine.go.":         {"labs/mine/mine.go": "package mine\n"},
		"changes to: labs/tests/9a/box_test.go.": {"labs/tests/9a/box_test.go": "package stage9a_test\n"},
		"embedded by: box/more.go.":              {"box/more.go": "package box\n//go:embed a.txt\nvar a string\n"},
		"these files: box/_mine/mine.go.": {
			"box/more.go":       "package box\nimport _ \"example.com/tiny/box/_mine\"\n",
			"box/_mine/mine.go": "package mine\n",
		},
	} {
		root := cheatTree(t)
		write(t, root, files)
		assert.Contains(t, unusedIn(t, root), want)
	}
}

func TestStudentIsToldThatAGraderFollowsNoLink(t *testing.T) {
	root := cheatTree(t)
	write(t, root, map[string]string{"more.txt": "package box\n"})
	require.NoError(t, os.Symlink("../more.txt", root+"/box/more.go"))
	assert.Contains(t, unusedIn(t, root), "would reject this workspace: box/more.go can't be read")
}

func TestChangesThatAGraderUsesGetNoNotice(t *testing.T) {
	root := cheatTree(t)
	write(t, root, map[string]string{
		"box/box.go": "package box\n", "box/helper.go": "package box\n", "mine/mine.go": "package mine\n",
		"a/mine_test.go": "package a\n", "notes.txt": "to do",
		"kv/node/tuning/tuning.go": "package tuning\n", "labs/study/experiments.go": "package study\n",
	})
	assert.Empty(t, unusedIn(t, root))
}
