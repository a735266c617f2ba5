// labs check: a quick check of everything that refers to the code.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/book"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/proof"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/internal/xref"
)

func init() {
	register(&cobra.Command{
		Use: "check", Args: cobra.NoArgs,
		Short: "Check that the course and guide match the code",
		Long: `Check everything that refers to the code, without running it: each mutant, variant, known bug and
starter compiles, the stage table matches the tests, and the names and files in pages and comments
exist.

An outdated translation causes a warning. make check runs this command.`,
		RunE: runCheck,
	})
}

func runCheck(cmd *cobra.Command, _ []string) error {
	tree, err := readClone()
	if err != nil {
		return err
	}
	problems, err := findProblems(cmd.Context(), tree)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	outdated, mistakes := book.CheckTranslations(os.DirFS(tree.Root))
	for _, warning := range outdated {
		fmt.Fprintln(out, "warning:", warning)
	}
	problems = append(problems, mistakes...)
	for _, problem := range problems {
		fmt.Fprintln(out, problem)
	}
	if len(problems) > 0 {
		fmt.Fprintf(out, "\n%d problem(s). If a name belongs to another project, add it to %s.\n",
			len(problems), xref.ForeignFile)
		return errSilent
	}
	fmt.Fprintln(out, "The course and guide match the code.")
	return nil
}

// readClone reads the TinyKV clone that contains the working directory. It returns an error if the
// working directory is in a student's workspace.
func readClone() (xref.Tree, error) {
	here, err := workspace.Find(".")
	if err != nil {
		return xref.Tree{}, err
	}
	if here.Student {
		return xref.Tree{}, errors.New("this command is for course authors: run it in a clone of TinyKV")
	}
	files, err := overlay.ReadWithModules(here.Root)
	return xref.Tree{Root: here.Root, Files: files, Stages: course.Stages()}, err
}

// findProblems checks references to the code and runs the quick checks from package proof.
func findProblems(ctx context.Context, tree xref.Tree) ([]string, error) {
	problems, err := tree.Check(ctx)
	if err != nil {
		return nil, err
	}
	reference, err := overlay.Read(tree.Root)
	if err != nil {
		return nil, err
	}
	quick := []string{"table", "handout", "guided"}
	found, err := proof.Run(ctx, proof.Options{Reference: reference, Table: tree.Stages, Only: quick})
	for _, p := range found {
		problems = append(problems, p.String())
	}
	return problems, err
}
