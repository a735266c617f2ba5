// Package tilde refuses paths that a shell should have expanded: with a tilde, or with a variable.
//
// A shell replaces the tilde in "--data-dir ~/data" by the home directory, but it leaves the one in
// "--data-dir=~/data". No shell sees a configuration file. A program that took such a path would
// create a folder named ~ in the current directory, and "rm -r ~" would delete the home directory.
// The same holds for $HOME.
package tilde

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// variable matches a shell variable at the start of a path's element: $HOME or ${HOME}.
var variable = regexp.MustCompile(`(?:^|/)(\$\{?[A-Za-z_]\w*\}?)`)

// Check returns an error that says what to write instead, if path begins with a tilde, or one of
// its elements begins with a variable.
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

// CheckFlags calls Check for the value of each flag that is set.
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
