// labs start: creates a workspace.

package main

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/workspace"
)

func init() { register(startCommand()) }

func startCommand() *cobra.Command {
	var dir, from, taken string
	var guided bool
	command := &cobra.Command{
		Use:   "start --dir DIR [--from STAGE] [--stages LIST] [--guided]",
		Short: "Create a workspace",
		Long: `Create a workspace: a git repository containing the TinyKV code, with stubs in place of the
functions you will implement. After that, it needs no network access.

The comment above a stub says what must hold, and you work out how. With --guided, each stub also
contains its walkthrough: the steps of a solution. Project 1 is always guided.

If your class takes only some stages, list them with --stages. The workspace begins with the first
of them, and make status, make test and make submit count only those.`,
		Example: "  bin/labs start --dir ../my-tinykv\n  bin/labs start --dir ../my-tinykv --from 2ab",
		Args:    cobra.NoArgs,
		RunE: inTree(func(cmd *cobra.Command, _ []string, here *workspace.Tree) error {
			// With no words, Select returns all stages.
			isSeparator := func(r rune) bool { return r == ',' || r == '，' || unicode.IsSpace(r) }
			words := strings.FieldsFunc(strings.ToLower(taken), isSeparator)
			stages, err := course.Select(words...)
			if err == nil && from != "" {
				stages, err = course.Select(from)
			}
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			logf := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
			first := stages[0]
			setup := workspace.Setup{From: first.ID, Guided: guided, Stages: strings.Join(words, ",")}
			if err := here.Create(cmd.Context(), dir, setup, logf); err != nil {
				return err
			}

			logf("\nYour workspace is ready. It begins with stage %s: %s.\n", first.ID, first.Title)
			logf("Go to the workspace, where you run all commands:\n  cd %s", shellWord(dir))
			logf("Read %s without the answers:\n  make read STAGE=%s", handoutFile(here, first.Handout), first.ID)
			logf("See your points and what is left to do:\n  make project%s", first.ID)
			return nil
		}),
	}
	command.Flags().StringVar(&dir, "dir", "", "the new directory, outside this tree")
	command.Flags().StringVar(&from, "from", "",
		"the first stage (2ab) or project (2); earlier ones come from the reference")
	command.Flags().StringVar(&taken, "stages", "", "the stages or projects that your class takes, as in 1,2a")
	command.Flags().BoolVar(&guided, "guided", false, "write the solution steps into each stub")
	_ = command.MarkFlagRequired("dir")
	return command
}

// plainWord matches a path that a shell leaves unchanged.
var plainWord = regexp.MustCompile(`^[\pL\pN_./-]+$`)

// shellWord quotes a path for the shell if necessary.
func shellWord(path string) string {
	if plainWord.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
