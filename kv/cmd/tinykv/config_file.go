// The configuration file for the "serve" and "scheduler" commands. It is written in TOML, and each
// setting is named after a flag.
//
//	data-dir = "/var/lib/tinykv"
//	scheduler = "10.0.0.9:2379"
//	addr = "10.0.0.1:20160"
//
// The command line takes precedence.

package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"
)

// configFlag is the flag that names the file.
const configFlag = "config"

// applyConfig sets flags from the file at path, except those set on the command line. Any error is
// a single line.
func applyConfig(cmd *cobra.Command, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("cannot read the configuration: %w", err)
	}
	settings := map[string]any{}
	if _, err := toml.Decode(string(data), &settings); err != nil {
		var at toml.ParseError
		if errors.As(err, &at) {
			return fmt.Errorf("%s, line %d: %s", path, at.Position.Line, at.Message)
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		flag := cmd.Flags().Lookup(name)
		onlyForCommandLine := name == configFlag || name == "help"
		if flag == nil || onlyForCommandLine {
			return fmt.Errorf("%s: unknown setting %q: settings are named after the flags; see %s --help",
				path, name, cmd.CommandPath())
		}
		if flag.Changed {
			continue
		}
		listAllowed := flag.Value.Type() == "stringSlice"
		text, err := settingText(settings[name], listAllowed)
		if err == nil {
			err = cmd.Flags().Set(name, text)
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", path, name, err)
		}
	}
	if err := checkFlags(cmd.Flags()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// settingText formats a TOML value as a command-line argument.
func settingText(value any, listAllowed bool) (string, error) {
	switch v := value.(type) {
	case string:
		return v, nil
	case int64, bool:
		return fmt.Sprint(v), nil
	case []any:
		if !listAllowed {
			return "", errors.New("it takes one value, not a list")
		}
		var parts []string
		for _, element := range v {
			text, err := settingText(element, false) // no nested lists
			if err != nil {
				return "", err
			}
			parts = append(parts, text)
		}
		return strings.Join(parts, ","), nil
	}
	return "", fmt.Errorf("it can't be a %T", value)
}
