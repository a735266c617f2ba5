// Checks that apply to the flags and arguments of every command.

package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tinykv/internal/sys/tilde"
	"tinykv/kv/tools/shell"
)

// mayBeEmpty lists the flags for which an empty value is a harmless way to say "none".
var mayBeEmpty = []string{"with", "without", "allowed-hosts", "prefer-addr"}

// checkCommandLine rejects flags and arguments that are probably mistakes in a script.
func checkCommandLine(cmd *cobra.Command, args []string) error {
	if cmd.Name() != "shell" && cmd.Name() != cobra.ShellCompRequestCmd { // these two take any words
		if err := checkArguments(cmd, args); err != nil {
			return fmt.Errorf("%w: see %s --help", err, cmd.CommandPath())
		}
	}
	if cmd.Name() != "serve" { // it must read its configuration first
		if err := applySchedulerVariable(cmd.Flags()); err != nil {
			return err
		}
	}
	return checkFlags(cmd.Flags())
}

// checkArguments rejects an empty argument, and a mistyped flag that pflag took for an argument.
func checkArguments(cmd *cobra.Command, args []string) error {
	for i, arg := range args {
		afterDashes := cmd.ArgsLenAtDash() >= 0 && i >= cmd.ArgsLenAtDash()
		switch {
		case arg == "":
			return errors.New("an argument is empty")
		case shell.LooksLikeFlag(arg) && !afterDashes:
			return fmt.Errorf("unknown flag %+q (%s)", arg, twoHyphens)
		}
	}
	return nil
}

const twoHyphens = "flags begin with two plain hyphens"

// explainFlagError adds advice to an error from parsing the flags.
func explainFlagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() != "" {
		err = fmt.Errorf("%w (%s)", err, twoHyphens)
	}
	return fmt.Errorf("%w: see %s --help", err, cmd.CommandPath())
}

// schedulerVariable is the environment variable that sets the default for --scheduler.
const schedulerVariable = "TINYKV_SCHEDULER"

// applySchedulerVariable changes the default of --scheduler, if the command has that flag.
func applySchedulerVariable(flags *pflag.FlagSet) error {
	flag, text := flags.Lookup(schedulerFlag), os.Getenv(schedulerVariable)
	if flag == nil || text == "" || flag.Changed {
		return nil
	}
	addrs := splitList(text)
	if slices.Contains(addrs, "") {
		return fmt.Errorf("%s=%q has an empty address: use HOST:PORT,HOST:PORT", schedulerVariable, text)
	}
	flag.Annotations = map[string][]string{schedulerVariable: addrs}
	return flag.Value.(pflag.SliceValue).Replace(addrs)
}

// nameSchedulerVariable adds the variable to an error that blames a flag or an address that the
// user didn't type.
func nameSchedulerVariable(cmd *cobra.Command, err error) error {
	flag := cmd.Flag(schedulerFlag)
	if flag == nil || flag.Annotations[schedulerVariable] == nil {
		return err
	}
	mentions := func(text string) bool { return strings.Contains(err.Error(), text) }
	if mentions("--"+schedulerFlag) || slices.ContainsFunc(flag.Annotations[schedulerVariable], mentions) {
		return fmt.Errorf("%w (%s sets --%s)", err, schedulerVariable, schedulerFlag)
	}
	return err
}

// prepareFlag adds what a flag has in common with the same kind of flag in other commands.
func prepareFlag(f *pflag.Flag) {
	if f.Name == schedulerFlag {
		f.Usage += "; also $" + schedulerVariable
	}
	if f.Value.Type() == "stringSlice" {
		f.Value = listValue{f.Value, f.Value.(pflag.SliceValue)}
		if f.DefValue == "[]" {
			f.DefValue = "" // pflag omits an empty default only for its own types
		}
	}
}

// listValue is a list flag that accepts the separators people type. On its own, pflag would keep
// the space in "a, b" and drop everything after a line end. No list's elements contain spaces.
type listValue struct {
	pflag.Value
	pflag.SliceValue
}

// Set implements pflag.Value.
func (l listValue) Set(text string) error { return l.Value.Set(strings.Join(splitList(text), ",")) }

var listSeparator = regexp.MustCompile(`\s*[,;，]\s*|\s+`)

func splitList(text string) []string { return listSeparator.Split(strings.TrimSpace(text), -1) }

// checkFlags rejects unexpanded paths, empty values, and values that look like flags. The last two
// usually come from an unset variable, with or without quotes. If they were accepted, a store meant
// for a cluster would start as a standalone store, or a process would run without TLS.
func checkFlags(flags *pflag.FlagSet) error {
	err := tilde.CheckFlags(flags)
	flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, isList := f.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		isEmpty := len(values) == 0 || slices.Contains(values, "")
		if isEmpty && !slices.Contains(mayBeEmpty, f.Name) {
			err = errors.Join(err, fmt.Errorf("--%s has an empty value: give it one, or leave it out", f.Name))
		}
		if i := slices.IndexFunc(values, shell.LooksLikeFlag); i >= 0 {
			err = errors.Join(err, fmt.Errorf("--%s needs a value, but %s looks like a flag (if it is a path, put ./ "+
				"before it)", f.Name, values[i]))
		}
	})
	return err
}
