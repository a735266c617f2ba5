// Rendering a figure as a still picture, as part of a page, and as a standalone page.

package scene

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"tinykv/internal/style"
)

var (
	//go:embed drawing.css
	drawingStyle string
	//go:embed page.css
	pageStyle string
	//go:embed board.css
	boardStyle string
	//go:embed page.js
	pageScript string
	//go:embed program.js
	programScript string
	//go:embed board.js
	boardScript string

	// CSS holds the rules that a page with figures needs after those from package style.
	CSS = drawingStyle + pageStyle + boardStyle
	// JS lets the reader step through the figures on a page and take over. It must run after the
	// browser has loaded the figures.
	JS = pageScript + programScript + boardScript
)

// HTML returns the figure with all its steps and the buttons for selecting one.
func (f Figure) HTML() string {
	if f.Challenge.Goal != "" {
		return f.translation.apply(f.challengeHTML())
	}
	return f.translation.apply(f.stepsHTML())
}

func (f Figure) stepsHTML() string {
	l := newLayout(f)
	var frames, sentences, buttons canvas
	for i, step := range f.Steps {
		frames.add(`<div class="frame" data-start="%v">`, step.start())
		frames.WriteString(l.statePanel(i) + l.messagePanel(i) + `</div>`)

		branch := step.branch()
		sentences.add(`<p class="%v"><b>%v</b><span>%v</span><code>%v</code></p>`,
			branch, step.Program, join([]string{step.Sentence, step.Outcome}, " "), step.Failure)
		buttons.add(`<button class="%v" style="grid-column:%v" aria-label="Step %v. %v">%v</button>`,
			branch, step.Number, step.Number, step.Program, step.Number)
	}
	var c canvas
	c.add(`<figure class="scene" tabindex="0" data-first="%v" data-name="%v" `, f.First, f.Name)
	c.WriteString(f.translation.attribute() + `>`)
	c.add(`<figcaption>%v</figcaption>`, f.Title)
	if f.Name != "" {
		c.add(`<button class="take" title="Continue from this step with your own moves">Take over</button>`)
	}
	c.WriteString(`<div class="frames">` + frames.String() + `</div><div class="controls">` +
		`<div class="sentences" aria-live="polite">` + sentences.String() + `</div>` +
		`<button class="back">← Back</button><div class="steps">` + buttons.String() + `</div>` +
		`<button class="next">Next →</button></div>`)
	if f.Name != "" {
		c.WriteString(playArea(""))
	}
	return c.String() + `</figure>`
}

// notice is the element where board.js reports that it is loading or why it can't continue.
const notice = `<p class="notice" role="status"></p>`

// playArea returns the elements that board.js fills in. board may be empty.
func playArea(board string) string {
	return `<div class="play">` + board + `</div>` + notice +
		`<div class="correct"></div><p class="spoken news" aria-live="polite"></p>`
}

// panelTag is a panel's opening tag. The label describes the panel for screen readers.
const panelTag = `<svg class="panel" viewBox="0 0 %v %v" role="img" aria-label="%v">`

// statePanel returns the state at step i as a page element.
func (l *layout) statePanel(i int) string {
	var rows []string
	for _, r := range l.Steps[i].Rows {
		rows = append(rows, r.Name+": "+l.describe(r, Row{}))
	}
	var tag, content canvas
	height := l.state(&content, i)
	tag.add(panelTag, panelWidth, height, strings.Join(rows, ". "))
	return tag.String() + content.String() + `</svg>`
}

// messagePanel returns the messages in step i as a page element.
func (l *layout) messagePanel(i int) string {
	var sent []string
	for _, m := range l.Steps[i].Messages {
		sent = append(sent, fmt.Sprintf("%s to %s: %s %s", m.From, m.To, m.Text, m.Fate))
	}
	var c canvas
	c.add(panelTag, panelWidth, l.arrowsHeight, "Messages. "+strings.Join(sent, ". "))
	l.messages(&c, i, l.arrowsHeight)
	return c.String() + `</svg>`
}

// start returns the value of Request.Start for a reader who takes over at this step.
func (s Step) start() string {
	runsOnMutant := s.Wrong && s.against == nil // a student's step is compared with the reference's
	if runsOnMutant {
		return fmt.Sprint(s.Number, wrongSuffix)
	}
	return fmt.Sprint(s.Number)
}

// branch returns the CSS class for a step's sentence and button.
func (s Step) branch() string {
	switch {
	case s.Wrong:
		return "wrong"
	case s.Program != "":
		return "right"
	}
	return "common"
}

// Page returns a self-contained page with the given figures. To take over, a reader also needs the
// module next to the page: NAME.js for NAME.html.
func Page(title string, figures ...Figure) []byte {
	var c canvas
	c.add(`<!doctype html><html lang="en"><meta charset="utf-8"><link rel="icon" href="data:,">`+
		`<meta name="viewport" content="width=device-width, initial-scale=1"><title>%v</title>`, title)
	c.WriteString("<style>" + style.CSS + CSS + "main { max-width: 54rem; margin: auto; padding: 0 1.2rem; }</style>")
	c.add(`<header><b class="brand">TinyKV</b>%v</header><main>`, title)
	for _, f := range figures {
		c.WriteString(f.HTML())
	}
	c.WriteString("</main><script>" + JS + "</script></html>\n")
	return []byte(c.String())
}

// NeedsModule reports whether the page has a figure that the reader can take over.
func NeedsModule(page []byte) bool { return bytes.Contains(page, []byte(notice)) }

// Story returns the sentences as lines of text. Each program's name precedes its first step.
func (f Figure) Story() (lines []string) {
	if f.Challenge.Goal != "" {
		return f.challengeStory()
	}
	for i, step := range f.Steps {
		if i > 0 && step.Program != f.Steps[i-1].Program {
			lines = append(lines, withFullStop(step.Program))
		}
		lines = append(lines, fmt.Sprintf("%d. %s", step.Number, step.Sentence))
	}
	return lines
}

// withFullStop appends the appropriate full stop for the text's language.
func withFullStop(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Han, r) }) {
		return text + "。"
	}
	return text + "."
}

// SVG returns a still picture showing the story and the last step that has messages. The picture
// also embeds the whole figure as data for Read.
func (f Figure) SVG() []byte {
	const margin = 18.0
	const width = 2*panelWidth + 3*margin
	shown := 0 // the index of the last step that has messages
	for i, step := range f.Steps {
		if len(step.Messages) > 0 {
			shown = i
		}
	}

	// Draw the heading, with the two panels side by side below it.
	l := newLayout(f)
	var c canvas
	c.text("heading", margin, 28, f.Title)
	aside := fmt.Sprintf("step %d; make book shows each step", f.Steps[shown].Number)
	if f.Challenge.Goal != "" {
		aside = "make book lets you play"
	}
	c.text("aside end", width-margin, 28, aside)
	c.add("\n"+`<g transform="translate(%v 42)">`, margin)
	stateHeight := l.state(&c, shown)
	panelHeight := max(stateHeight, heightOfArrows(f.Steps[shown].Messages))
	c.add("</g>\n"+`<g transform="translate(%v 42)">`, panelWidth+2*margin)
	l.messages(&c, shown, panelHeight)
	c.add("</g>\n")

	// Draw the story below the panels.
	y := panelHeight + 52
	for _, sentence := range f.Story() {
		class := "story"
		indent := 0.0
		isProgramName := f.Challenge.Goal == "" && sentence[0] > '9' // a step begins with its number
		if isProgramName {
			class = "story name"
			y += 6
		}
		const room = (width - 3*margin) * .9 // the story uses a larger font than wrap assumes
		for _, line := range wrap(sentence, room) {
			y += 17
			c.text(class, margin+indent, y, line)
			indent = 16
		}
		y += 3
	}

	// Now that the height is known, write the picture's header.
	var svg canvas
	svg.add(`<svg xmlns="http://www.w3.org/2000/svg" class="panel" width="%v" height="%v" viewBox="0 0 %v %v">`+"\n",
		width, y+margin, width, y+margin)
	svg.WriteString("<style>" + stillStyle() + "</style>\n")
	svg.rect("behind", 0, 0, width, y+margin)

	// The data has one line per step.
	data, _ := json.Marshal(f) // can't fail; it escapes <, > and &, so the result is valid in XML
	data = bytes.ReplaceAll(data, []byte(`{"Number"`), []byte("\n"+`{"Number"`))
	return slices.Concat([]byte(svg.String()+c.String()+"\n<metadata>"), data, []byte("</metadata></svg>\n"))
}

// Patterns for matching parts of a style sheet.
var (
	// definition matches "--text: #1b2430;". Its groups are the name and the value.
	definition = regexp.MustCompile(`(--[\w-]+): ([^;]+);`)
	// drawingRule matches a line in drawing.css that contains rules and doesn't define any
	// variables.
	drawingRule = regexp.MustCompile(`(?m)^\..*`)
)

// stillStyle returns the style sheet for a still picture. Only browsers support CSS variables, so
// it replaces them with the light colours. It then repeats the rules with the dark colours, for
// browsers.
func stillStyle() string {
	// A variable's first definition is the light one, and its last is the dark one. Given identical
	// patterns, a Replacer uses the first.
	var light, dark []string
	for _, match := range definition.FindAllStringSubmatch(style.CSS+drawingStyle, -1) {
		pair := []string{"var(" + match[1] + ")", match[2]}
		light = slices.Concat(light, pair)
		dark = slices.Concat(pair, dark)
	}
	rules := strings.Join(drawingRule.FindAllString(drawingStyle, -1), " ")
	return strings.NewReplacer(light...).Replace(rules) +
		"\n@media (prefers-color-scheme: dark) { " + strings.NewReplacer(dark...).Replace(rules) + " }"
}

// Read returns the figure embedded in a picture produced by SVG. ok is false for any other picture.
func Read(svg []byte) (f Figure, ok bool) {
	_, data, _ := bytes.Cut(svg, []byte("<metadata>"))
	data, _, _ = bytes.Cut(data, []byte("</metadata>"))
	err := json.Unmarshal(data, &f)
	return f, err == nil && len(f.Steps) > 0
}
