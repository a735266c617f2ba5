// Package chart draws the pictures of package study as SVG: curves ([Plots]), bars ([Ladder],
// [Bars]), dots ([Gains]), and sequence diagrams side by side ([Sequences]).
//
// # Invariants
//
//  1. All pictures have one width, at which a phone can still show their text.
//  2. A picture has light and dark colours, and follows the reader's preference.
//  3. Coordinates are whole pixels, so that equal data gives equal bytes.
package chart
