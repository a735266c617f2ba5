// Package markdown formats the course's pages for a terminal. The library goldmark parses a page,
// and package screen breaks its lines.
//
// Invariants:
//
//  1. A diagram is never changed. A diagram is a block of code that names no language, or an
//     indented part of a Go comment. Its author must keep it within 78 columns.
//  2. Everything else is wrapped at words: prose, tables, Go code with its comments, and the output
//     of a session. A command stays whole.
//  3. A link shows its text. It shows its target only if the reader can open that: a URL, or the
//     path of another page.
//  4. The text has the terminal's own colour. Emphasis uses only bold, italic and the terminal's
//     own palette, so it is legible on a light and on a dark background.
//
// What it leaves out: HTML and pictures, of which only the text remains.
package markdown
