// Transcripts: code blocks that mix prompts, typed text and output.

package book

import (
	"fmt"
	"html"
	"regexp"
	"strings"
)

var (
	// prompt matches a prompt at the start of a line, such as "$ ", "two> " or "mysql 2> ". It
	// captures the terminal's name, which is empty for "$ ". A number is a session within one
	// terminal, and an asterisk is an open transaction.
	prompt = regexp.MustCompile(`(?m)^(?:\$|(\w+)(?: \d+)?\*?>) `)
	// continuationPrompt matches the prompt for the rest of an SQL statement.
	continuationPrompt = regexp.MustCompile(`^ +-> `)
	// hereDocument matches the start of a here-document. It captures the word that ends it.
	hereDocument = regexp.MustCompile(`(?:^|[^<])<<-? *['"]?(\w+)`)
)

// isTranscript reports whether a code block in the given language shows a terminal session.
func isTranscript(code, language string) bool {
	return (language == "console" || language == "") && prompt.MatchString(code)
}

// transcript returns a session as HTML. Each typed line is a kbd element that names its terminal,
// so that script.js can copy it without the prompts and the output. A dialogue between terminals
// has a block for each turn, because its result depends on their order.
func transcript(code string) string {
	var turns []string      // the finished ones
	var out strings.Builder // the current turn
	var hasPrompt bool      // an earlier line had one
	var terminal string
	var endWord string // ends the open here-document, if there is one
	var isTyped bool   // of the latest line
	var isContinued bool
	for line := range strings.Lines(code) {
		line = strings.TrimSuffix(line, "\n")
		shown := "" // the line's prompt
		switch match := prompt.FindStringSubmatch(line); {
		case endWord != "":
			if strings.TrimSpace(line) == endWord {
				endWord = ""
			}
		case isContinued:
		case match != nil:
			if hasPrompt && match[1] != terminal {
				turns = append(turns, out.String())
				out.Reset()
			}
			hasPrompt = true
			shown, terminal = match[0], match[1]
			isTyped = true
		default:
			shown = continuationPrompt.FindString(line)
			isTyped = isTyped && shown != ""
		}
		if !isTyped {
			out.WriteString(html.EscapeString(line) + "\n")
			continue
		}
		fmt.Fprintf(&out, `<span class="prompt">%s</span><kbd data-terminal="%s">%s</kbd>`+"\n",
			html.EscapeString(shown), terminal, html.EscapeString(line[len(shown):]))

		isCommand := terminal == "" && endWord == "" // only the system shell continues a line in these ways
		isContinued = isCommand && strings.HasSuffix(line, `\`)
		if match := hereDocument.FindStringSubmatch(line); isCommand && match != nil {
			endWord = match[1]
		}
	}
	blocks := "<pre>" + strings.Join(append(turns, out.String()), "</pre><pre>") + "</pre>"
	if len(turns) > 0 {
		return `<div class="turns">` + blocks + `</div>`
	}
	return blocks
}
