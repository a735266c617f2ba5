// Tests of the Copy buttons.

package book

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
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

// A server doesn't return, so pasted lines after it would never run.
func TestNoBlockHasACommandAfterAServer(t *testing.T) {
	foreground := regexp.MustCompile(`(?m)^\S*tinykv (serve|scheduler) .*[^&\\]\n.`)
	tree := os.DirFS(treeRoot)
	for _, dir := range pageDirs {
		files, err := fs.Glob(tree, path.Join(dir, "*.md"))
		require.NoError(t, err)
		for _, file := range files {
			text, err := fs.ReadFile(tree, file)
			require.NoError(t, err)
			for _, match := range codeBlock.FindAllStringSubmatch(string(text), -1) {
				assert.NotRegexp(t, foreground, match[2], file)
			}
		}
	}
}

// The blocks come from the Markdown files of both languages, so the test covers a new block too.
func buttonsCopyWhatIsTypedInEachTranscript(t *testing.T, r *reader) {
	tree, checked := os.DirFS(treeRoot), 0
	for _, dir := range pageDirs {
		files, err := fs.Glob(tree, path.Join(dir, "*.md"))
		require.NoError(t, err)
		for _, file := range files {
			text, err := fs.ReadFile(tree, file)
			require.NoError(t, err)
			var copied map[string][]string
			for _, match := range codeBlock.FindAllStringSubmatch(string(text), -1) {
				language, block := match[1], match[2]
				if language != "console" && !strings.HasPrefix(block, "tinykv> ") {
					continue
				}
				if copied == nil {
					copied = r.copyAllOn(file)
				}
				require.NotEmpty(t, typedIn(block), "%s: nothing is typed in\n%s", file, block)
				assert.Equal(t, typedIn(block), copied[block], "%s:\n%s", file, block)
				checked++
			}
		}
	}
	assert.Positive(t, checked)
	t.Logf("%d transcripts", checked)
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
