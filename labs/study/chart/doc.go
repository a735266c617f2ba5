// Package chart draws the pictures for package study as SVG: curves ([Plots]), bars ([Ladder],
// [Bars]), dots ([Gains]), latencies ([Timeline], [Distribution]), and side-by-side sequence
// diagrams ([Sequences]). The latencies also have a text form for terminals.
//
// # Invariants
//
//  1. All pictures have the same width, at which their text is still legible on a phone.
//  2. A picture has light and dark colours and follows the reader's preference.
//  3. Coordinates are whole pixels, so the same data produces the same bytes.
package chart
