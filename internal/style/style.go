// Package style defines the look shared by all web pages: the book, the cluster page, and the page
// for a failed run. Each page includes the [CSS] style sheet before its own rules and takes its
// colours and fonts from that sheet's variables.
package style

import _ "embed"

// CSS is the shared style sheet, with light and dark colour schemes.
//
//go:embed base.css
var CSS string
