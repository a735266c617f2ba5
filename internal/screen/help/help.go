// Package help wraps a program's --help output to the terminal width.
package help

import (
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tinykv/internal/screen"
)

// maxColumns caps the width of help text on a wide terminal.
const maxColumns = 100

// Columns returns the width of help text on standard output.
func Columns() int { return min(screen.Columns(os.Stdout), maxColumns) }

// Wrap edits cobra's default templates for a command and its subcommands so that the description
// and flags are wrapped to columns().
func Wrap(command *cobra.Command, columns func() int) {
	cobra.AddTemplateFunc("prose", func(text string) string { return prose(text, columns()) })
	cobra.AddTemplateFunc("fit", func(text string) string { return screen.Fit(text, columns()) })
	cobra.AddTemplateFunc("fitFlags", func(flags *pflag.FlagSet) string { return flags.FlagUsagesWrapped(columns()) })
	command.SetHelpTemplate(strings.NewReplacer(
		"{{. | trimTrailingWhitespaces}}", "{{prose .}}",
		"{{.UsageString}}", "{{fit .UsageString}}",
	).Replace(command.HelpTemplate()))
	command.SetUsageTemplate(strings.ReplaceAll(command.UsageTemplate(),
		"Flags.FlagUsages | trimTrailingWhitespaces", "Flags | fitFlags | trimTrailingWhitespaces"))
}

// prose wraps the paragraphs in text. Indented paragraphs, such as examples, keep their line
// breaks.
func prose(text string, columns int) string {
	var out []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if !strings.HasPrefix(paragraph, " ") {
			paragraph = strings.Join(strings.Fields(paragraph), " ")
		}
		out = append(out, screen.Fit(paragraph, columns))
	}
	return strings.Join(out, "\n\n")
}
