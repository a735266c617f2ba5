// Checks that apply to the flags and arguments of every command.

package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tinykv/internal/sys/tilde"
)

// mayBeEmpty lists the flags for which an empty value is a harmless way to say "none".
var mayBeEmpty = []string{"with", "without", "allowed-hosts", "prefer-addr"}

// checkCommandLine rejects flags and arguments that are probably mistakes in a script.
func checkCommandLine(cmd *cobra.Command, args []string) error {
	takesValues := cmd.Name() == "shell" // the shell's arguments include empty values and bounds
	completes := cmd.Name() == cobra.ShellCompRequestCmd
	if slices.Contains(args, "") && !takesValues && !completes {
		return fmt.Errorf("an argument is empty: see %s --help", cmd.CommandPath())
	}
	return checkFlags(cmd.Flags())
}

// checkFlags rejects unexpanded paths and empty values. An empty value usually comes from an unset
// variable. If it counted as a missing flag, a store meant for a cluster would start as a
// standalone store, or a process would run without TLS.
func checkFlags(flags *pflag.FlagSet) error {
	err := tilde.CheckFlags(flags)
	flags.Visit(func(f *pflag.Flag) {
		if isEmpty(f.Value) && !slices.Contains(mayBeEmpty, f.Name) {
			err = errors.Join(err, fmt.Errorf("--%s has an empty value: give it one, or leave it out", f.Name))
		}
	})
	return err
}

// isEmpty reports whether value is an empty string, an empty list, or a list with an empty element.
func isEmpty(value pflag.Value) bool {
	if list, isList := value.(pflag.SliceValue); isList {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return value.String() == ""
}
