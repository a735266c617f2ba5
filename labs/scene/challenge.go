// Challenge: a one-step scene from which the reader must break an invariant.

package scene

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Challenge is a goal for the reader. Any run that breaks the invariant wins.
type Challenge struct {
	Mistake    string // what the buggy program does; empty if the reader plays on the correct one
	Invariant  string // see Violation
	Goal       string
	Harm       string      `json:",omitzero"` // what any win means; if empty, the violation's text is used
	Offer      string      `json:",omitzero"` // a pattern matching the labels of the moves shown initially
	Milestones []Milestone `json:",omitzero"`
	Hint       string
	Solution   string   // one way to win, in words
	Moves      []string // that solution, as in Request.Moves
	Lesson     string   // how the correct program prevents it
}

// Milestone is a step towards a distant goal. Winning doesn't depend on it.
type Milestone struct {
	Text    string
	Pattern string // matches the Outcome of a move that passes the milestone
}

// milestonesPassed returns how many milestones the steps have passed, in order.
func (c Challenge) milestonesPassed(steps []Step) (passed int) {
	for _, step := range steps {
		if passed < len(c.Milestones) && regexp.MustCompile(c.Milestones[passed].Pattern).MatchString(step.Outcome) {
			passed++
		}
	}
	return passed
}

// Start returns the value of Request.Start for the challenge.
func (c Challenge) Start() string { return Step{Number: 1, Wrong: c.Mistake != ""}.start() }

// challengeStory returns the mistake, the situation and the goal, each prefixed with a label and a
// colon.
func (f Figure) challengeStory() []string {
	mistake := "Mistake: None. This is the correct program."
	if f.Challenge.Mistake != "" {
		mistake = "Mistake: " + f.Challenge.Mistake
	}
	return []string{mistake, "Start: " + f.Steps[0].Sentence, "Goal: " + f.Challenge.Goal}
}

// challengeHTML returns a challenge with its initial board, ready for the first move.
func (f Figure) challengeHTML() string {
	var c canvas
	c.add(`<figure class="scene challenge" tabindex="-1" aria-label="%v" id="%v" `, f.Title, f.Name)
	c.add(`data-name="%v" data-start="%v" `, f.Name, f.Challenge.Start())
	c.WriteString(f.translation.attribute())
	c.add(` data-next="%v" data-next-text="%v">`, f.Next.URL, f.Next.Text)
	c.add(`<p class="goal"><b>%v</b> <small>Our solution takes %v moves.</small></p><dl>`,
		f.Challenge.Goal, len(f.Challenge.Moves))
	story := f.challengeStory()
	for _, line := range story[:len(story)-1] { // the goal is above them
		name, text, _ := strings.Cut(line, ": ")
		c.add(`<dt>%v</dt><dd>%v</dd>`, name, text)
	}
	start := &Run{Steps: f.Steps, Offered: f.Offered, slots: place(nil, -1, f.Offered)}
	c.WriteString(`</dl>` + playArea(board{Run: start, legend: f.Legend, challenge: f.Challenge}.html()))
	c.add(`<details><summary>Hint</summary><p>%v</p></details>`, f.Challenge.Hint)
	c.add(`<details><summary>Solution</summary><p>%v</p>`, f.Challenge.Solution)
	c.add(`<button class="solve" data-moves="%v">Step through these %v moves</button></details></figure>`,
		strings.Join(f.Challenge.Moves, ","), len(f.Challenge.Moves))
	return c.String()
}

// compare replays the moves from a buggy program's run on the correct program. The figure opens at
// the first move after which the two differ, and highlights the differences.
func compare(correct *Run, c Challenge, wrong *Recording) Figure {
	f := Figure{Legend: correct.game.Legend(), marks: "differs from your run"}
	resists := false
	for i, command := range wrong.Commands {
		possible := correct.try(command)
		step, other := *correct.Last(), wrong.Steps[i]
		step.Number = i + 1
		step.against = &other.State
		if !possible {
			step.Sentence = "This move is not possible here: “" + other.Sentence + "”"
		}
		wins := i == len(wrong.Commands)-1 // this move differs at least in a response, which the rows might not show
		differs := wins || !possible || !slices.EqualFunc(step.Rows, other.Rows, Row.equal)
		switch {
		case resists:
			step.Program = fmt.Sprintf("Move %d on the correct program", step.Number)
		case differs:
			resists = true
			f.First = i
			step.Program = fmt.Sprintf("Move %d is the first with a different result", step.Number)
			if step.Outcome != other.Outcome {
				step.Outcome = join([]string{step.Outcome, "In your run: " + other.Outcome}, " ")
			}
		}
		f.Steps = append(f.Steps, step)
	}
	f.Title = "The correct program withstands the same moves"
	if correct.Verdict(c) != "" {
		f.Title = "The same moves break the correct program, too. Please report this run"
	}
	return f
}
