// A figure as a still picture, as a part of a page, and as a page of its own.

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

	// CSS is what a page with figures needs after the rules of package style.
	CSS = drawingStyle + pageStyle + boardStyle
	// JS lets the reader step through the figures of a page, and take over. It must run after the
	// browser has loaded the figures.
	JS = pageScript + programScript + boardScript
)

// HTML returns the figure with all its steps, and the buttons that choose one.
func (f Figure) HTML() string {
	if f.Challenge.Goal != "" {
		return f.challengeHTML()
	}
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
	c.add(`<figure class="scene" tabindex="0" data-first="%v" data-name="%v">`, f.First, f.Name)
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

// notice is the element in which board.js says that it is loading, or why it can't continue.
const notice = `<p class="notice" role="status"></p>`

// playArea returns the elements that board.js fills. The board may be empty.
func playArea(board string) string {
	return `<div class="play">` + board + `</div>` + notice +
		`<div class="correct"></div><p class="spoken news" aria-live="polite"></p>`
}

// panelTag begins a panel. The label describes the panel in words, for screen readers.
const panelTag = `<svg class="panel" viewBox="0 0 %v %v" role="img" aria-label="%v">`

// statePanel returns the state of step i as an element of a page.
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

// messagePanel returns the messages of step i as an element of a page.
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

// branch returns the CSS class for the sentence and the button of a step.
func (s Step) branch() string {
	switch {
	case s.Wrong:
		return "wrong"
	case s.Program != "":
		return "right"
	}
	return "common"
}

// Page returns a page with these figures, which needs no other file. To take over, a reader also
// needs the module beside the page: NAME.js for NAME.html.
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

// NeedsModule reports whether the reader can take over a figure of a page.
func NeedsModule(page []byte) bool { return bytes.Contains(page, []byte(notice)) }

// Story returns the sentences as lines of text. The name of a program comes before its first step.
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

// withFullStop ends a text with the full stop of its language.
func withFullStop(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Han, r) }) {
		return text + "。"
	}
	return text + "."
}

// SVG returns a still picture: the last step with messages, and the story. The picture also
// contains the whole figure as data, for Read.
func (f Figure) SVG() []byte {
	const margin = 18.0
	const width = 2*panelWidth + 3*margin
	shown := 0 // the index of the last step with messages
	for i, step := range f.Steps {
		if len(step.Messages) > 0 {
			shown = i
		}
	}

	// Draw the heading, and below it the two panels side by side.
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
		const room = (width - 3*margin) * .9 // the story has a larger font than wrap assumes
		for _, line := range wrap(sentence, room) {
			y += 17
			c.text(class, margin+indent, y, line)
			indent = 16
		}
		y += 3
	}

	// Now the height is known, so the head of the picture can be written.
	var svg canvas
	svg.add(`<svg xmlns="http://www.w3.org/2000/svg" class="panel" width="%v" height="%v" viewBox="0 0 %v %v">`+"\n",
		width, y+margin, width, y+margin)
	svg.WriteString("<style>" + stillStyle() + "</style>\n")
	svg.rect("behind", 0, 0, width, y+margin)

	// The data has one line for each step.
	data, _ := json.Marshal(f) // can't fail; it escapes <, > and &, so the result is valid in XML
	data = bytes.ReplaceAll(data, []byte(`{"Number"`), []byte("\n"+`{"Number"`))
	return slices.Concat([]byte(svg.String()+c.String()+"\n<metadata>"), data, []byte("</metadata></svg>\n"))
}

// Patterns in a style sheet.
var (
	// definition matches "--text: #1b2430;". Its groups are the name and the value.
	definition = regexp.MustCompile(`(--[\w-]+): ([^;]+);`)
	// drawingRule matches a line of drawing.css that has rules, and defines no variables.
	drawingRule = regexp.MustCompile(`(?m)^\..*`)
)

// stillStyle returns the style sheet of a still picture. Only browsers know CSS variables, so the
// rules have the light colours in their place. For browsers they follow again, with the dark ones.
func stillStyle() string {
	// A variable's first definition is the light one, and its last definition the dark one. Among
	// equal patterns a Replacer prefers the first.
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

// Read returns the figure in a picture that SVG has made. ok is false for any other picture.
func Read(svg []byte) (f Figure, ok bool) {
	_, data, _ := bytes.Cut(svg, []byte("<metadata>"))
	data, _, _ = bytes.Cut(data, []byte("</metadata>"))
	err := json.Unmarshal(data, &f)
	return f, err == nil && len(f.Steps) > 0
}
