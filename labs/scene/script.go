// Script: the text of a scene, and how it is played.

package scene

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Player runs the commands of one notation.
type Player interface {
	// Do runs a command and returns its messages. It panics if the run can't continue.
	Do(command string) []Message
	// State returns the state at the end of a step.
	State() State
	// Legend explains the looks of the boxes.
	Legend() []Box
}

// Script is a parsed scene. The package comment in doc.go describes the syntax.
type Script struct {
	Title, Player string
	Mutant        string // the wrong program as STAGE/NAME; may be empty
	Mistake       string // what the wrong program does

	steps []scriptStep
}

// scriptStep is a step as the script has it: a sentence and the commands below it.
type scriptStep struct {
	sentence string         // empty for the commands that prepare the first step
	branch   string         // "wrong", "right", or empty for a common step
	hide     *regexp.Regexp // matches the messages that the figure leaves out
	commands []string
}

// Parse parses a scene. The script of a test is a scene too: it has no title, and each of its
// commands is a step. Parse skips the indented lines with the expected output.
func Parse(text string) (Script, error) {
	// s.steps[0] has no sentence. It collects the commands that come before the first sentence.
	s := Script{Player: "raft", steps: []scriptStep{{}}}
	// The variable next is the step that is being parsed. Its fields branch and hide carry over to
	// later steps.
	next := scriptStep{hide: regexp.MustCompile(`Heartbeat|^Ready`)}
	for i, line := range strings.Split(text, "\n") {
		word, rest, _ := strings.Cut(line, " ")
		var err error
		switch word {
		case "":
		case "#":
			next.sentence = strings.TrimSpace(next.sentence + " " + rest)
		case ">":
			if s.Title == "" { // the script of a test: the command is its own sentence
				next.sentence = strings.TrimSpace(next.sentence + " " + line)
			}
			if next.sentence != "" { // the first command after a sentence begins a step
				s.steps = append(s.steps, next)
				next.sentence = ""
			}
			last := &s.steps[len(s.steps)-1]
			last.commands = append(last.commands, rest)
		case "title:":
			s.Title = rest
		case "player:":
			s.Player = rest
		case "hide:":
			next.hide, err = regexp.Compile(rest)
		case "wrong:":
			s.Mutant, s.Mistake, _ = strings.Cut(rest, " ")
			next.branch = "wrong"
		case "right:":
			next.branch = "right"
		default:
			err = fmt.Errorf("%q begins no line of a scene: see go doc ./labs/scene", word)
		}
		if err != nil {
			return s, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(s.steps) == 1 {
		return s, errors.New("the scene has no step: write # and a sentence, and below it > and a command")
	}
	return s, nil
}

// Play runs the common steps, and then the steps of the branch "wrong" or "right". If the player
// panics, that step is the last one.
func (s Script) Play(p Player, branch string) (steps []Step) {
	var step Step // the step that is running; after a panic it gets the state of the step before it
	defer func() {
		if failure := recover(); failure != nil {
			step.Failure = fmt.Sprint(failure)
			if len(steps) > 0 {
				step.State = steps[len(steps)-1].State
			}
			steps = append(steps, step)
		}
	}()
	for _, written := range s.steps {
		inOtherBranch := written.branch != "" && written.branch != branch
		if len(written.commands) == 0 || inOtherBranch {
			continue
		}
		step = Step{Number: len(steps) + 1, Sentence: cmp.Or(written.sentence, "The scene is being prepared.")}
		isShown := written.sentence != "" // the commands that prepare the scene are not shown
		for _, command := range written.commands {
			for _, m := range p.Do(command) {
				if isShown && !written.hide.MatchString(m.Text) {
					step.Messages = append(step.Messages, m)
				}
			}
		}
		step.State = p.State()
		if isShown {
			steps = append(steps, step)
		}
	}
	return steps
}

// Fork returns the steps of a figure with both branches, given the results of Play for each.
func (s Script) Fork(wrong, right []Step) []Step {
	common := 0                           // the number of steps before the fork
	for _, written := range s.steps[1:] { // s.steps[0] only prepares the scene
		if written.branch == "" {
			common++
		}
	}
	steps := append([]Step{}, right[:common]...)
	for _, step := range wrong[common:] {
		step.Program = "A wrong program: " + s.Mistake
		step.Wrong = true
		steps = append(steps, step)
	}
	for _, step := range right[common:] {
		step.Program = fmt.Sprintf("The correct program, again from step %d", common+1)
		steps = append(steps, step)
	}
	return steps
}
