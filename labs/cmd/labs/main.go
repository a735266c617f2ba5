// Command labs is the command line of the course: workspaces, graded tests, hints, solutions. Run
// it with go run ./labs/cmd/labs, or through make.
//
// It does not import the packages in which students work, because it must run when they do not
// compile. Each command is in a file command_NAME.go, which registers it.
//
// The commands run in one of two kinds of tree. A clone of TinyKV has the complete code, which is
// called the reference. A student's workspace has stubs in place of the functions to implement.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/internal/screen/help"
	"tinykv/internal/sys/tilde"
)

var root = &cobra.Command{
	Use:           "labs",
	Short:         "The TinyKV course: workspaces, graded tests, hints, solutions",
	SilenceUsage:  true,
	SilenceErrors: true,

	PersistentPreRunE: refuseTildes,
}

// refuseTildes returns an error if an argument or a flag is a path that no shell has expanded.
func refuseTildes(cmd *cobra.Command, args []string) error {
	err := tilde.CheckFlags(cmd.Flags())
	for _, arg := range args {
		err = errors.Join(err, tilde.Check(arg))
	}
	return err
}

// register adds a command to the program.
func register(command *cobra.Command) { root.AddCommand(command) }

// errSilent ends the program with status 1 without a message, because the command has printed its
// result. Other errors end it with status 2.
var errSilent = errors.New("failed")

// silentIfExited returns errSilent if a child process has ended with a status other than 0. That
// process has printed the reason. Other errors stay as they are.
func silentIfExited(err error) error {
	if _, exited := errors.AsType[*exec.ExitError](err); exited {
		return errSilent
	}
	return err
}

// exitStatus is the help text about the exit status, for instructors.
const exitStatus = `The exit status is 0 if every test passes, 1 if not, and 2 if there is no grade.
In that case, the machine is missing something or can't read the code; the message says what to do.`

func main() {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // the terminal was closed; under nohup the command goes on
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	root.SetOut(screen.NewWriter(os.Stdout))
	root.SetErr(screen.NewWriter(os.Stderr))
	formatHelp(root, help.Columns)
	err := root.ExecuteContext(ctx)
	stop()
	switch {
	case errors.Is(err, errSilent):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(root.ErrOrStderr(), "labs:", err)
		os.Exit(2)
	}
}
