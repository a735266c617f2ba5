// Package translation finds a page's translation and reports whether it is up to date.
//
// The Chinese translation of README.md is README.zh.md. Its first line says which version of the
// English page it is based on:
//
//	<!-- translated from README.md, version ce0e3b88092e -->
package translation

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"tinykv/labs/internal/overlay"
)

// Locale returns the language of the user's locale as an ISO 639-1 code: "zh" for zh_CN.UTF-8. The
// variables follow POSIX precedence (Base Definitions, section 8.2). With no locale, or in the C
// locale, the result isn't a language code.
func Locale(getenv func(string) string) string {
	locale := cmp.Or(getenv("LC_ALL"), getenv("LC_MESSAGES"), getenv("LANG"))
	if end := strings.IndexAny(locale, "_-.@"); end >= 0 {
		return locale[:end]
	}
	return locale
}

// Path returns the path of a page's translation into a language, if there is one.
func Path(page, language string) string {
	return strings.TrimSuffix(page, ".md") + "." + language + ".md"
}

// Version returns the first 12 digits of git's hash of text. Given this hash, git diff can show
// what has changed since a recorded version.
func Version(text []byte) string {
	blob := fmt.Appendf(nil, "blob %d\x00%s", len(text), text)
	name := fmt.Sprintf("%x", sha1.Sum(blob))
	return name[:12]
}

// firstLine matches the line shown in the package comment. Its group captures the version.
var firstLine = regexp.MustCompile(`^<!-- translated from \S+, version ([0-9a-f]{12}) -->`)

// Followed returns the version that a translation is based on, or "" if it doesn't name one.
func Followed(translation []byte) string {
	if match := firstLine.FindSubmatch(translation); match != nil {
		return string(match[1])
	}
	return ""
}

// IsOutdated reports whether an English page in the tree has changed since it was translated.
func IsOutdated(tree fs.FS, page string, translation []byte) bool {
	text, err := fs.ReadFile(tree, page)
	return err != nil || Followed(translation) != Version(overlay.WithLF(text))
}
