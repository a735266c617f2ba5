// Package style holds the look that all web pages share: the book, the page of a cluster, and the
// page of a failed run. Each page puts its own rules after CSS, and takes colours and fonts from
// its variables.
package style

import _ "embed"

// CSS is the shared style sheet, with a light and a dark set of colours.
//
//go:embed base.css
var CSS string
