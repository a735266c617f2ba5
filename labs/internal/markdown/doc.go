// Package markdown formats the course's pages for a terminal. The goldmark library parses a page,
// and package screen wraps its lines.
//
// Invariants:
//
//  1. A diagram is never changed. A diagram is a code block with no language, or an indented part
//     of a Go comment. Its author must keep it within 78 columns.
//  2. Everything else is word-wrapped: prose, tables, Go code and its comments, and session output.
//     A command is never split.
//  3. A link shows its text. It shows its target only if the reader can open it: a URL or the path
//     to another page.
//  4. Text is in the terminal's default colour. Emphasis uses only bold, italic and the terminal's
//     own palette, so it is legible on both light and dark backgrounds.
//
// What it leaves out: HTML and images, which are reduced to their text.
package markdown
