// labs scenes: runs a stage's scenes on the student's code. A scene is a script used to draw a
// figure in a handout.

package main

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/wasm"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/scene"
)

func init() {
	short := false
	command := &cobra.Command{
		Use:   "scenes STAGE|FILE",
		Short: "Run a handout's figures on your code",
		Long: `Run a stage's scenes on your code and show the first step at which each differs from the reference.
The command also writes a page where you can step through them. It compares states and answers, not
messages. The exit status is 1 if a step differs.

On the page, you can take over at any step and save your run. A saved run fails if your code panics
or breaks an invariant.

A FILE is a saved run, a scene of your own, or a script from raft/rafttest/testdata.`,
		Example: "  bin/labs scenes 2ab\n  bin/labs scenes mine.txt",
		Args:    cobra.ExactArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			err := runScenes(cmd, here, args[0])
			if short {
				return silentIfExited(err)
			}
			if err := addSceneModule(cmd, here, args[0]); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "You can watch the scenes, but not take over:", err)
			}
			return silentIfExited(err)
		}),
	}
	command.Flags().BoolVar(&short, "short", false, "don't compile for the browser (you won't be able to take over)")
	register(command)
}

// runScenes runs the scenes selected by word (see findScenes).
func runScenes(cmd *cobra.Command, here *workspace.Tree, word string) error {
	// Files from an earlier run would show code that has since changed. They may not exist.
	page, module := sceneFiles(here, word)
	_ = os.Remove(page)
	_ = os.Remove(module)

	stage, scripts, err := findScenes(here, word)
	if err != nil {
		return err
	}
	if len(scripts) == 0 {
		return fmt.Errorf("stage %s has no scenes: choose a stage of project 2, 3, 4 or 6", stage)
	}
	changes, err := overlayFor(cmd.Context(), cmd.ErrOrStderr(), here, stage)
	if err != nil {
		return err
	}
	program, err := buildWith(cmd.Context(), cmd.ErrOrStderr(), here.Root, changes, "./labs/scene/play", "scenes")
	if err != nil {
		return err
	}
	run := exec.CommandContext(cmd.Context(), program, append([]string{page}, scripts...)...)
	run.Stdout, run.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
	return run.Run()
}

// sceneFiles returns the paths of the page for word and of the module that the page loads.
func sceneFiles(here *workspace.Tree, word string) (page, module string) {
	base := filepath.Join(here.Root, "bin", "scenes-"+scene.NameOf(word))
	return base + ".html", base + ".js"
}

// addSceneModule compiles the student's code for the page written by runScenes.
func addSceneModule(cmd *cobra.Command, here *workspace.Tree, word string) error {
	pageFile, moduleFile := sceneFiles(here, word)
	page, _ := os.ReadFile(pageFile) // if there is no page, runScenes has already said why
	if !scene.NeedsModule(page) {
		return nil
	}
	stage, scripts, err := findScenes(here, word)
	if err != nil {
		return err
	}
	changes, err := overlayFor(cmd.Context(), io.Discard, here, stage) // runScenes has printed the notes
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), compilingModule)
	module, err := wasm.ForScripts(cmd.Context(), here.Root, changes, scripts)
	if err != nil {
		return err
	}
	return os.WriteFile(moduleFile, module, 0o644)
}

// findScenes returns the scripts selected by word, and the stage whose code they run on. word is a
// stage id or a file name. If a file's name begins with a stage, as a saved run's does, the file
// runs on that stage. Otherwise it runs on whatever the student has written.
func findScenes(here *workspace.Tree, word string) (stage string, scripts []string, err error) {
	if _, isStage := course.ByID(word); isStage {
		names, _ := fs.Glob(os.DirFS(here.Root), "labs/handouts/scenes/"+word+"-*.txt") // the pattern is valid
		for _, name := range names {
			scripts = append(scripts, filepath.Join(here.Root, name))
		}
		return word, scripts, nil
	}
	if _, err := os.Stat(word); err != nil {
		return "", nil, fmt.Errorf("%s is neither a stage nor a file: make status lists all stages", word)
	}
	prefix, _, _ := strings.Cut(filepath.Base(word), "-")
	if _, isStage := course.ByID(prefix); isStage {
		return prefix, []string{word}, nil
	}
	return workspace.Written, []string{word}, nil
}
