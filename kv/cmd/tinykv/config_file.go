// The configuration file for the "serve" and "scheduler" commands. It is written in TOML, and each
// setting is named after a flag.
//
//	data-dir = "/var/lib/tinykv"
//	scheduler = "10.0.0.9:2379"
//	addr = "10.0.0.1:20160"
//
//	[labels]
//	zone = "eu1"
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
	"github.com/spf13/pflag"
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
			return fmt.Errorf("%s: unknown setting %q: settings are named after the flags and belong to no "+
				"[section]; see %s --help", path, name, cmd.CommandPath())
		}
		if flag.Changed {
			continue
		}
		if err := applySetting(cmd.Flags(), flag, settings[name]); err != nil {
			return fmt.Errorf("%s: %s: %w", path, name, err)
		}
	}
	if err := checkFlags(cmd.Flags()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// applySetting sets a flag to a TOML value. A flag that takes KEY=VALUE pairs also accepts a table.
func applySetting(flags *pflag.FlagSet, flag *pflag.Flag, value any) error {
	takesPairs := flag.Value.Type() == new(labels).Type()
	table, isTable := value.(map[string]any)
	if !takesPairs || !isTable {
		text, err := settingText(value, takesPairs || flag.Value.Type() == "stringSlice")
		if err != nil {
			return err
		}
		return flags.Set(flag.Name, text)
	}
	for _, key := range slices.Sorted(maps.Keys(table)) {
		if flags.Lookup(key) != nil { // in TOML, a table extends to the next header
			return fmt.Errorf("%s is a setting of its own: move %[1]s above [%s]", key, flag.Name)
		}
		text, err := settingText(table[key], false)
		if err == nil {
			err = flags.Set(flag.Name, key+"="+text) // adds to the pairs that are already set
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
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
	case map[string]any, []map[string]any:
		return "", errors.New("it takes a value, not a table")
	}
	return "", errors.New("use a whole number, true, false, or text in quotes")
}
