// These tests play the scenes in the handouts and compare the results with the committed figures.
// With -update, they write the figures. A scene may show a mutant from labs/mutants: a program with
// a known mistake. To play such a scene, the tests rebuild this program with the mutants.

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/scene"
)

var update = flag.Bool("update", false, "draw the figures again, instead of comparing them")

const (
	root   = "../../.."
	redraw = "the figure no longer matches the code: run go test ./labs/scene/play -update, " +
		"and read its sentences again"
	maxSteps = 15
)

// typicalMistakes are mutants that don't appear in any figure. Each must still make a scene for its
// stage differ from the reference.
var typicalMistakes = []string{
	"2ab/previous_is_not_checked", "2ab/heartbeats_and_appends_tell_no_commit",
	"3bb/version_stays", "3bb/nobody_campaigns", "4b/lock_stays", "4b/version_at_the_start",
}

// scripts returns the paths of a stage's scenes. The stage "*" selects all scenes.
func scripts(t *testing.T, stage string) []string {
	files, err := filepath.Glob(filepath.Join(root, "labs/handouts/scenes", stage+"-*.txt"))
	require.NoError(t, err)
	return files
}

func mustLoad(t *testing.T, file string) scene.Script {
	script, _, err := load(file)
	require.NoError(t, err)
	return script
}

// wrongVariable is set in the environment of wrongPrograms.
const wrongVariable = "TINYKV_WRONG_PROGRAM"

// wrongPrograms is this test binary, built once with all the mutants the tests need. It runs tests
// if its first argument is a test flag, and otherwise the program.
var wrongPrograms struct {
	sync.Once
	path  string   // the binary
	names []string // the mutants as STAGE/NAME; mutant.Selection takes an index into this list
}

func TestMain(m *testing.M) {
	if os.Getenv(wrongVariable) != "" && !strings.HasPrefix(os.Args[1], "-test.") {
		main()
		return
	}
	dir, err := os.MkdirTemp("", "tinykv-scenes-")
	must(err)
	defer os.RemoveAll(dir)
	wrongPrograms.path = filepath.Join(dir, "play")
	m.Run()
}

// wrongProgram returns the command that runs this program with a mutant.
func wrongProgram(t *testing.T, name string, args ...string) *exec.Cmd {
	if testing.Short() {
		t.Skip("builds mutants: run it without -short")
	}
	w := &wrongPrograms
	w.Do(func() {
		w.names = slices.Clone(typicalMistakes)
		for _, file := range slices.Concat(scripts(t, "*"), challenges(t)) {
			if name := mustLoad(t, file).Mutant; name != "" && !slices.Contains(w.names, name) {
				w.names = append(w.names, name)
			}
		}

		// Combine the mutants into one program. An environment variable selects the active mutant.
		tree, err := overlay.Read(root)
		require.NoError(t, err)
		changes, err := mutant.CombineNamed(tree, w.names)
		require.NoError(t, err)
		messages, err := overlay.Go(t.Context(), root, changes, "test", "-c", "-vet=off", "-o", w.path,
			"./labs/scene/play")
		require.NoError(t, err)
		require.Empty(t, messages)
	})
	cmd := exec.Command(w.path, args...)
	cmd.Env = append(os.Environ(), wrongVariable+"=1", mutant.Selection(slices.Index(w.names, name)))
	return cmd
}

// wrongSteps returns the steps of a script's mutant. With -short, they come from the committed
// figure.
func wrongSteps(t *testing.T, file string, script scene.Script) (steps []scene.Step) {
	if testing.Short() {
		picture, _ := os.ReadFile(pictureOf(file))
		figure, ok := scene.Read(picture)
		require.True(t, ok, redraw)
		inRightBranch := func(s scene.Step) bool { return s.Program != "" && !s.Wrong }
		return slices.DeleteFunc(figure.Steps, inRightBranch)
	}
	output, err := wrongProgram(t, script.Mutant, "-wrong", file).Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(output, &steps))
	return steps
}

func TestFiguresMatchTheCode(t *testing.T) {
	for _, file := range slices.Concat(scripts(t, "*"), challenges(t)) {
		t.Run(scene.NameOf(file), func(t *testing.T) {
			script := mustLoad(t, file)
			figure := play(script, "right")
			figure.Name = nameToTakeOver(file, script)
			figure.Challenge = script.Challenge
			if script.IsChallenge() {
				game := newGame(script.Player)
				defer game.Close()
				figure.Offered = scene.NewRun(script, game).Offered
			}
			require.Empty(t, figure.Steps[len(figure.Steps)-1].Failure)
			if script.Mutant != "" && !script.IsChallenge() {
				wrong := wrongSteps(t, file, script)
				figure.Steps = script.Fork(wrong, figure.Steps)
				// Also play the wrong branch's commands on the reference. The mutant's run must
				// differ from that run, but only after the shared steps.
				compared, difference := play(script, "wrong").Compare(wrong)
				assert.NotEmpty(t, difference, "the mutant behaves the same as the reference")
				assert.True(t, figure.Steps[compared.First].Wrong,
					"the programs part before the fork, at %s", difference)
			}
			if *update {
				require.NoError(t, os.WriteFile(pictureOf(file), figure.SVG(), 0o644))
			}
			committed, _ := os.ReadFile(pictureOf(file))
			assert.True(t, slices.Equal(committed, figure.SVG()), redraw)
			assert.LessOrEqual(t, len(figure.Steps), maxSteps)
			assert.False(t, strings.Contains(figure.HTML(), "…"), "a text is cut, or a step has too many messages")
			for _, step := range figure.Steps {
				assert.Empty(t, step.Failure)
			}
		})
	}
}

func TestEachHandoutShowsTheScenesOfItsStage(t *testing.T) {
	for _, stage := range course.Stages() {
		files := scripts(t, stage.ID)
		for _, page := range []string{stage.Handout, "doc/architecture/scenes.md"} {
			text, err := os.ReadFile(filepath.Join(root, page))
			require.NoError(t, err)
			for _, file := range files {
				title := mustLoad(t, file).Title
				assert.True(t, strings.Contains(string(text), "["+title+"]("), "%s lacks the scene %q", page, title)
			}
		}
	}
}

// Each mutant stands in for a student's code. The program must exit with an error, print the step
// that differs, and write a page showing the student's version of that step.
func TestScenesShowTheStepAtWhichAMistakeDiffers(t *testing.T) {
	for _, name := range typicalMistakes {
		t.Run(name, func(t *testing.T) {
			stage, _, _ := strings.Cut(name, "/")
			page := filepath.Join(t.TempDir(), "page.html")
			args := append([]string{page}, scripts(t, stage)...)
			output, err := wrongProgram(t, name, args...).Output()
			assert.Error(t, err)
			assert.Regexp(t, `differs at step \d+: .*\n.*, your code: .*\n.*, reference: `, string(output))
			html, err := os.ReadFile(page)
			require.NoError(t, err)
			assert.True(t, strings.Contains(string(html), "Your code. "))
			assert.True(t, strings.Contains(string(html), "from the reference</b><span>Expected: "))
		})
	}
}

// The script expects node 1 to be the leader before it has campaigned, so the output of the second
// command (the step at index 1) doesn't match the script.
func TestFailedScriptOfRaftOpensAtTheWrongOutput(t *testing.T) {
	const text = "> cluster 1\n> status\n  n1 leader\n> campaign 1\n"
	script, err := scene.Parse(text)
	require.NoError(t, err)
	figure, difference := check("script.txt", text, play(script, "right"))
	assert.Equal(t, 1, figure.First)
	assert.Contains(t, difference, "n1 follower")
}

// No player recognizes the first step's command, so every player panics there.
func TestPanicEndsASceneAtItsStep(t *testing.T) {
	for name := range players {
		script, err := scene.Parse(fmt.Sprintf("title: t\nplayer: %s\n# One.\n> T1: nonsense 1\n# Two.\n> T1: dies",
			name))
		require.NoError(t, err)
		figure, difference := check("script.txt", "", play(script, "right"))
		assert.Len(t, figure.Steps, 1, name)
		assert.Contains(t, difference, "step 1: One.", name)
		assert.NotEmpty(t, figure.HTML(), name)
	}
}
