// Handouts in the reader's language, and Markdown in a terminal.

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/charmbracelet/glamour"

	"tinykv/labs/course"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/translation"
	"tinykv/labs/internal/workspace"
)

// handout is the handout of a stage, or its translation.
type handout struct {
	file     string
	text     string
	words    hint.Language
	outdated bool // a translation whose English page has changed
}

// readHandout returns a stage's handout in the language of the locale, or else in English.
func readHandout(here *workspace.Tree, stage course.Stage) (handout, error) {
	tree := os.DirFS(here.Root)
	h := handout{file: translation.Path(stage.Handout, translation.Locale(os.Getenv))}
	if _, err := fs.Stat(tree, h.file); err != nil {
		h.file = stage.Handout
	}
	text, err := fs.ReadFile(tree, h.file)
	if errors.Is(err, fs.ErrNotExist) {
		return h, fmt.Errorf("the handout %s is missing", h.file)
	}
	if err != nil {
		return h, fmt.Errorf("read the handout: %w", err)
	}
	h.text = string(text)
	h.words = hint.LanguageOf(h.text)
	h.outdated = h.file != stage.Handout && translation.IsOutdated(tree, stage.Handout, text)
	return h, nil
}

func printMarkdown(w io.Writer, text string) error {
	rendered, err := renderMarkdown(w, text, hintWidth(w))
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, rendered)
	return err
}

// renderMarkdown formats Markdown if w is a terminal.
func renderMarkdown(w io.Writer, text string, columns int) (string, error) {
	if !isTerminal(w) {
		return text, nil
	}
	style := glamour.WithAutoStyle()
	if os.Getenv("NO_COLOR") != "" {
		style = glamour.WithStandardStyle("notty")
	}
	return formatMarkdown(text, style, columns)
}

// formatMarkdown returns Markdown as text for a terminal, in lines of at most the given width.
func formatMarkdown(text string, style glamour.TermRendererOption, columns int) (string, error) {
	renderer, err := glamour.NewTermRenderer(style, glamour.WithWordWrap(columns))
	if err != nil {
		return "", fmt.Errorf("prepare the terminal: %w", err)
	}
	formatted, err := renderer.Render(allowBreaks(text))
	return strings.ReplaceAll(formatted, softBreak, ""), err
}

// softBreak is white space that no page contains.
const softBreak = "\v"

// breakInChinese matches a place where a line of Chinese may end, between its two groups: after
// punctuation, or within a long run of characters.
var breakInChinese = regexp.MustCompile(`([，。；：、？！）]|\p{Han}{4})([\p{Han}\w（])`)

// allowBreaks puts soft breaks into Chinese text. The library glamour breaks lines only at white
// space, of which Chinese has none. It breaks the cells of a table anywhere, so these need none.
func allowBreaks(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "|") {
			line = breakInChinese.ReplaceAllString(line, "${1}"+softBreak+"${2}")
		}
		b.WriteString(line)
	}
	return b.String()
}
