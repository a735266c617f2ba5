// Package tilde rejects paths with a tilde or variable that a shell should have expanded.
//
// A shell replaces the tilde in "--data-dir ~/data" with the home directory, but not the one in
// "--data-dir=~/data". Configuration files never pass through a shell. A program that accepted such
// a path would create a directory named ~ in the current directory, and "rm -r ~" would delete the
// home directory. The same applies to $HOME.
package tilde

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// variable matches a shell variable at the start of a path element: $HOME or ${HOME}.
var variable = regexp.MustCompile(`(?:^|/)(\$\{?[A-Za-z_]\w*\}?)`)

// Check returns an error if path begins with a tilde or any of its elements begins with a variable.
// The error says what to write instead.
func Check(path string) error {
	if match := variable.FindStringSubmatch(path); match != nil {
		return fmt.Errorf("%s in %s was not expanded by a shell: write its value instead", match[1], path)
	}
	if !strings.HasPrefix(path, "~") {
		return nil
	}
	instead := "the full path"
	inHome := path == "~" || strings.HasPrefix(path, "~/")
	if home, err := os.UserHomeDir(); err == nil && inHome {
		instead = home + path[1:]
	}
	return fmt.Errorf("the ~ in %s is treated as part of a name, not as your home directory: write %s", path, instead)
}

// CheckFlags calls Check on the value of each flag that is set.
func CheckFlags(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, isList := f.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		for _, value := range values {
			err = errors.Join(err, Check(value))
		}
	})
	return err
}
