// Package screen fits text to the user's terminal, which often has only 80 columns and 24 rows.
//
//	again: make project2ab RUN=TestFigure8    a command is never broken
//	got:   a text that is too long for one    a further line is indented
//	         line continues here
//
// Invariants:
//
//  1. A line that fits is left unchanged, as is output to a pipe or a file.
//  2. A line breaks at whitespace or next to a Chinese character. A word wider than a line also
//     breaks after a comma.
//  3. A command stays on one line so that the reader can copy it. If a command or word is wider
//     than the terminal, the terminal wraps it.
//  4. A Chinese character takes two columns, and a colour takes none.
//
// What it leaves out: the other Unicode line breaking rules (UAX #14), which would break a path at
// its slashes and a flag at its hyphens.
package screen
