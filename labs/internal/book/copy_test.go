// Tests of the Copy buttons.

package book

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// copyAll is JavaScript that presses each Copy button. It sets window.blocks to what the buttons of
// each code block have copied, keyed by the block's text.
const copyAll = `await (async () => {
	window.blocks = {};
	for (const frame of document.querySelectorAll(".turns, .code:not(.turns *)")) {
		const texts = blocks[[...frame.querySelectorAll("pre")].map((pre) => pre.textContent).join("")] = [];
		for (const button of frame.querySelectorAll("button")) {
			await button.onclick();
			texts.push(clipboardText);
		}
	}
	return true;
})()`

var (
	// codeBlock captures a Markdown code block's language and its text.
	codeBlock = regexp.MustCompile("(?ms)^```(\\w*)[^\n]*\n(.*?)^```$")
	// command matches a whole command in a transcript. It captures the terminal, and the command
	// with its here-document or its continuation lines.
	command = regexp.MustCompile(`(?m)^(\$|\w+)(?: \d)?\*?(?:>|\B) (.*<<END\n(?s:.*?)\nEND$|.*(?:\n +-> .*)*)`)
	arrow   = regexp.MustCompile(`\n +-> `)
)

// typedIn returns what is typed in each of a transcript's turns.
func typedIn(block string) (texts []string) {
	previous := ""
	for _, match := range command.FindAllStringSubmatch(block, -1) {
		terminal, typed := match[1], arrow.ReplaceAllString(match[2], "\n")
		if terminal == previous {
			texts[len(texts)-1] += "\n" + typed
		} else {
			texts = append(texts, typed)
		}
		previous = terminal
	}
	return texts
}

// codeBlocks returns the matches of codeBlock in the Markdown files of both languages, by file.
func codeBlocks(t *testing.T) map[string][][]string {
	tree, blocks := os.DirFS(treeRoot), map[string][][]string{}
	for _, dir := range pageDirs {
		files, err := fs.Glob(tree, path.Join(dir, "*.md"))
		require.NoError(t, err)
		for _, file := range files {
			text, err := fs.ReadFile(tree, file)
			require.NoError(t, err)
			blocks[file] = codeBlock.FindAllStringSubmatch(string(text), -1)
		}
	}
	return blocks
}

// A server doesn't return, so pasted lines after it would never run.
func TestNoBlockHasACommandAfterAServer(t *testing.T) {
	foreground := regexp.MustCompile(`(?m)^\S*tinykv (serve|scheduler) .*[^&\\]\n.`)
	for file, blocks := range codeBlocks(t) {
		for _, match := range blocks {
			assert.NotRegexp(t, foreground, match[2], file)
		}
	}
}

func buttonsCopyWhatIsTypedInEachTranscript(t *testing.T, r *reader) {
	transcripts := map[string][]string{}
	for file, blocks := range codeBlocks(t) {
		for _, match := range blocks {
			if language, block := match[1], match[2]; language == "console" || strings.HasPrefix(block, "tinykv> ") {
				require.NotEmpty(t, typedIn(block), "%s: nothing is typed in\n%s", file, block)
				transcripts[file] = append(transcripts[file], block)
			}
		}
	}
	require.NotEmpty(t, transcripts)
	for _, file := range sample(slices.Sorted(maps.Keys(transcripts)), 5) {
		copied := r.copyAllOn(file)
		for _, block := range transcripts[file] {
			assert.Equal(t, typedIn(block), copied[block], "%s:\n%s", file, block)
		}
	}
}

// copyAllOn opens the page of a Markdown file and returns the result of copyAll.
func (r *reader) copyAllOn(file string) (copied map[string][]string) {
	page := pageURL(original(file))
	if original(file) != file {
		page = "zh/" + page
	}
	r.Open(fmt.Sprint(r.url, "/", page), desktopWidth, windowHeight)
	r.Await(fakeClipboard)
	r.Await(copyAll)
	r.Eval(`blocks`, &copied)
	return copied
}

// Only a secure page has navigator.clipboard, and an instructor may serve the book over plain HTTP.
func buttonCopiesWithoutTheClipboardAPI(t *testing.T, r *reader) {
	r.Open(r.url+"/labs/handouts/5c.html", desktopWidth, windowHeight)
	r.Await(`delete Navigator.prototype.clipboard`)
	const paste = `(event) => { window.pasted = event.clipboardData.getData("text/plain"); }`
	r.Await(`addEventListener("copy", ` + paste + `) ?? true`)
	r.Await(`[...document.querySelectorAll(".code")].find((frame) => frame.textContent.includes("<<END")).id = "here"`)
	r.click("#here button")
	var pasted string
	r.Eval(`window.pasted ?? ""`, &pasted)
	assert.Regexp(t, `(?s)^make play <<END\n.*\nEND$`, pasted)
}
