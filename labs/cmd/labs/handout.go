// Handouts in the reader's language, and Markdown in a terminal.

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"tinykv/internal/screen"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/markdown"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/translation"
	"tinykv/labs/internal/workspace"
)

// handout is the handout for a stage or chapter, or its translation.
type handout struct {
	file     string
	text     string
	language string // the ISO 639-1 code of the text's language
	words    hint.Language
	outdated bool // a translation whose English page has changed
}

// handoutFile returns the path of an English page's translation into the locale's language, or the
// path of the English page if there is none.
func handoutFile(here *workspace.Tree, english string) string {
	translated := translation.Path(english, translation.Locale(os.Getenv))
	if _, err := fs.Stat(os.DirFS(here.Root), translated); err != nil {
		return english
	}
	return translated
}

// readHandout reads the file chosen by handoutFile.
func readHandout(here *workspace.Tree, english string) (handout, error) {
	tree := os.DirFS(here.Root)
	h := handout{file: handoutFile(here, english), language: "en"}
	if h.file != english {
		h.language = translation.Locale(os.Getenv)
	}
	text, err := fs.ReadFile(tree, h.file)
	if errors.Is(err, fs.ErrNotExist) {
		return h, fmt.Errorf("the handout %s is missing", h.file)
	}
	if err != nil {
		return h, fmt.Errorf("read the handout: %w", err)
	}
	h.text = string(overlay.WithLF(text))
	h.words = hint.LanguageOf(h.text)
	h.outdated = h.file != english && translation.IsOutdated(tree, english, text)
	return h, nil
}

func printMarkdown(w io.Writer, text string) error {
	_, err := io.WriteString(screen.Unwrap(w), renderMarkdown(w, handoutDir, text))
	return err
}

// handoutDir is the directory that links in handouts and hints are relative to.
const handoutDir = "labs/handouts"

// renderMarkdown formats Markdown if w is a terminal. Links in the text are relative to dir.
func renderMarkdown(w io.Writer, dir, text string) string {
	if !screen.IsTerminal(w) {
		return text
	}
	opts := markdown.Options{Columns: screen.Columns(w), Colour: canMoveCursor(w), Dir: dir}
	return markdown.Format(text, opts)
}
