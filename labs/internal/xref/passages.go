// Passages: the parts of a file in which a name from the code may occur.

package xref

import (
	"bytes"
	"go/scanner"
	"go/token"
	"path"
	"regexp"
	"strings"
)

// kind says what a passage is.
type kind int

const (
	identifier kind = iota // an identifier in a Go file
	literal                // a string in a Go file
	prose                  // a comment, a description, or the text of a page
	inline                 // text between backticks on a page
	block                  // a line in a page's fenced block or in a script
	edit                   // the old or new text of an edit in a TOML file (see package mutant)
)

// passage is a part of a file.
type passage struct {
	kind   kind
	offset int // in bytes
	text   string
}

// passages splits a file into passages. It returns nil if the file type is unknown.
func passages(file string, text []byte) []passage {
	switch {
	case path.Ext(file) == ".go":
		return goPassages(text)
	case path.Ext(file) == ".md":
		// The three groups in markdownParts are a block, inline code and a link target.
		return split(string(text), markdownParts, prose, block, inline, skipped)
	case path.Ext(file) == ".toml" && strings.HasPrefix(file, "labs/"):
		return split(string(text), tomlParts, prose, edit)
	case path.Base(file) == "Makefile" || path.Dir(file) == ".ci":
		return []passage{{kind: block, offset: 0, text: string(text)}}
	}
	return nil
}

// skipped is the kind for parts that split omits.
const skipped kind = -1

var (
	// markdownParts matches the contents of a fenced block, inline code, or a link target.
	markdownParts = regexp.MustCompile("(?m)^ *```.*\n((?s).*?)^ *```|`([^`\n]+)`|(\\]\\([^)]*\\))")
	// tomlParts matches an edit's "old = ..." or "new = ..." line. It captures the value, which may
	// span several lines if it is triple-quoted.
	tomlParts = regexp.MustCompile(`(?m)^ *(?:old|new) = ('''(?s:.*?)'''|"""(?s:.*?)"""|.*)`)
)

// split divides text into passages at the matches of pattern. Text between matches has kind rest.
// Within a match, the first group has kind groups[0], and so on.
func split(text string, pattern *regexp.Regexp, rest kind, groups ...kind) (list []passage) {
	end := 0 // the end of the previous match
	for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
		list = append(list, passage{rest, end, text[end:match[0]]})
		for i, k := range groups {
			// match holds two offsets for the whole match, then two per group. They are negative
			// for a group that didn't match.
			from, to := match[2*i+2], match[2*i+3]
			if from >= 0 && k != skipped {
				list = append(list, passage{k, from, text[from:to]})
			}
		}
		end = match[1]
	}
	return append(list, passage{rest, end, text[end:]})
}

// goPassages returns the identifiers, strings and comments in a Go file.
func goPassages(text []byte) (list []passage) {
	file := token.NewFileSet().AddFile("", -1, len(text))
	var s scanner.Scanner
	s.Init(file, text, nil, scanner.ScanComments)
	for {
		pos, tok, lit := s.Scan()
		switch tok {
		case token.EOF:
			return list
		case token.IDENT:
			list = append(list, passage{identifier, file.Offset(pos), lit})
		case token.STRING:
			list = append(list, passage{literal, file.Offset(pos), lit})
		case token.COMMENT:
			list = append(list, passage{prose, file.Offset(pos), lit})
		}
	}
}

// word is a run of identifier characters.
type word struct {
	offset int // in the file
	text   string
}

// words returns the words in a passage. In a string, "\n" and "%s" are not part of a word.
func (p passage) words() (list []word) {
	hasEscapes := p.kind == literal || p.kind == edit
	i := 0
	for i < len(p.text) {
		switch b := p.text[i]; {
		case hasEscapes && (b == '\\' || b == '%'):
			i += 2 // skip the next character too
		case isWordByte(b):
			start := i
			for i < len(p.text) && isWordByte(p.text[i]) {
				i++
			}
			list = append(list, word{p.offset + start, p.text[start:i]})
		default:
			i++
		}
	}
	return list
}

func isWordByte(b byte) bool { return isLower(b) || isUpper(b) || '0' <= b && b <= '9' || b == '_' }
func isLower(b byte) bool    { return 'a' <= b && b <= 'z' }
func isUpper(b byte) bool    { return 'A' <= b && b <= 'Z' }

// isCamelCase reports whether a word must be a name rather than English: it has an uppercase letter
// directly after a lowercase one, starts with a letter, and has no underscores.
func isCamelCase(word string) bool {
	for i := 1; i < len(word); i++ {
		if isLower(word[i-1]) && isUpper(word[i]) {
			return !strings.Contains(word, "_") && (isLower(word[0]) || isUpper(word[0]))
		}
	}
	return false
}

// qualified matches a qualifier and its dot at the end of a text: "raft.", "(*Replica).".
var qualified = regexp.MustCompile(`(\w+)\)?\.$`)

// qualifier returns the package, type or variable that qualifies a word, given the text before that
// word. It returns "" if there is none.
func qualifier(before []byte) string {
	if match := qualified.FindSubmatch(before); match != nil {
		return string(match[1])
	}
	return ""
}

// lineUpTo returns the text from the start of the line up to offset.
func lineUpTo(text []byte, offset int) []byte {
	return text[bytes.LastIndexByte(text[:offset], '\n')+1 : offset]
}

// lineOf returns the number of the line containing offset. The first line is 1.
func lineOf(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
