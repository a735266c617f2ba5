// labs scenes: runs the scenes of a stage on the student's code. A scene is a script from which a
// figure of a handout is drawn.

package main

import (
	"fmt"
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
		RunE: func(cmd *cobra.Command, args []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			err = runScenes(cmd, here, args[0])
			if short {
				return silentIfExited(err)
			}
			if err := addSceneModule(cmd, here, args[0]); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "You can watch the scenes, but not take over:", err)
			}
			return silentIfExited(err)
		},
	}
	command.Flags().BoolVar(&short, "short", false, "don't compile for the browser (you won't be able to take over)")
	register(command)
}

// runScenes runs the scenes that a word selects (see findScenes).
func runScenes(cmd *cobra.Command, here *workspace.Tree, word string) error {
	// The files of an earlier run would show code that has changed since. They may not exist.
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
	program, err := buildProgram(cmd.Context(), cmd.ErrOrStderr(), stage, "./labs/scene/play", "scenes")
	if err != nil {
		return err
	}
	run := exec.CommandContext(cmd.Context(), program, append([]string{page}, scripts...)...)
	run.Stdout, run.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
	return run.Run()
}

// sceneFiles returns the paths of the page for a word, and of the module that this page loads.
func sceneFiles(here *workspace.Tree, word string) (page, module string) {
	base := filepath.Join(here.Root, "bin", "scenes-"+scene.NameOf(word))
	return base + ".html", base + ".js"
}

// addSceneModule compiles the student's code for the page that runScenes has written.
func addSceneModule(cmd *cobra.Command, here *workspace.Tree, word string) error {
	pageFile, moduleFile := sceneFiles(here, word)
	page, _ := os.ReadFile(pageFile) // if there is no page, runScenes has said why
	if !scene.NeedsModule(page) {
		return nil
	}
	stage, scripts, err := findScenes(here, word)
	if err != nil {
		return err
	}
	changes, err := here.Overlay(stage)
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

// findScenes returns the scripts that a word selects, and the stage whose code they run on. The
// word is the id of a stage, or the name of a file. A file runs on the stage with which its name
// begins, as the name of a saved run does. Otherwise it runs on what the student has written.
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
