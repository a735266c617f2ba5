// Game and Run: the reader continues a scene with moves.

package scene

import (
	"fmt"
	"slices"
	"strings"
)

// Game is a player whose scenes the reader can take over.
type Game interface {
	Player
	// Moves returns the moves that are possible now. On correct code, Do accepts each of them, and
	// no sequence of them breaks an invariant.
	Moves() []Move
	// Violations returns the first violation of each invariant that the run has broken.
	Violations() []Violation
	// Changes returns what a move has done to a row, as phrases such as "commits 3/2". The messages
	// are those of the move.
	Changes(old, now Row, messages []Message) []string
	// Close releases the game's goroutines.
	Close()
}

// Move is a command that a board offers as a button. The button is on a message in flight, on the
// card of a row, or else above the cards. The first move on a message delivers it, if it can
// arrive.
type Move struct {
	Flight   Flight `json:",omitzero"`
	Row      string `json:",omitzero"`
	Label    string // the text of the button
	Sentence string // what the move does, for the reader
	Command  string
}

// inAddress removes the characters of a command that an address would have to escape.
var inAddress = strings.NewReplacer(" ", "_", "->", "-", "--", "", ":", "", "#", "")

// MoveID returns the name of a command in the address of a page, such as deliver_1-2_Vote_1.
func MoveID(command string) string { return inAddress.Replace(command) }

// Violation is a broken invariant.
type Violation struct {
	Invariant string
	Text      string // how the run has broken it
	Allowed   bool   // correct code doesn't promise it: snapshot isolation allows write skew
}

// String returns the violation as a sentence.
func (v Violation) String() string {
	if v.Allowed {
		return fmt.Sprintf("An anomaly (%s): %s.", v.Invariant, v.Text)
	}
	return fmt.Sprintf("An invariant is violated (%s): %s.", v.Invariant, v.Text)
}

// Run is a scene up to some step, and the moves after it.
type Run struct {
	Steps      []Step // the steps of the script, and then one step for each move
	Offered    []Move // the moves that are possible now; none after a panic
	Violations []Violation

	game   Game
	slots  []slot // the messages in flight
	chosen int    // the slot of the message that the last move was about, or -1
}

// NewRun plays the common steps of a script, and the steps of its branch "right".
func NewRun(s Script, g Game) *Run {
	r := &Run{Steps: s.Play(g, "right"), game: g, chosen: -1}
	if r.Last().Failure == "" {
		defer r.catch()
		r.inspect()
	}
	return r
}

// Last returns the newest step.
func (r *Run) Last() *Step { return &r.Steps[len(r.Steps)-1] }

// find returns the offered move with a MoveID.
func (r *Run) find(id string) (m Move, ok bool) {
	i := slices.IndexFunc(r.Offered, func(m Move) bool { return MoveID(m.Command) == id })
	if i < 0 {
		return Move{}, false
	}
	return r.Offered[i], true
}

// addStep adds a step that has changed nothing so far.
func (r *Run) addStep(sentence string) {
	r.Steps = append(r.Steps, Step{Number: len(r.Steps) + 1, Sentence: sentence, State: r.Last().State})
}

// Make makes one of the offered moves. A panic of the code becomes the step's Failure.
func (r *Run) Make(m Move) {
	r.addStep(m.Sentence)
	r.chosen = slices.IndexFunc(r.slots, func(s slot) bool { return !s.isFree() && s.Flight == m.Flight })
	defer r.catch()
	sent := r.game.Do(m.Command)
	isReady := func(m Message) bool { return strings.HasPrefix(m.Text, "Ready") }
	last := r.Last()
	last.Messages = slices.DeleteFunc(sent, isReady)
	last.State = r.game.State()
	r.inspect()
	last.Outcome = r.outcome(m)
	if len(last.Messages) > maxArrows {
		isHidden := func(m Message) bool { return hiddenByDefault.MatchString(m.Text) }
		last.Messages = slices.DeleteFunc(last.Messages, isHidden)
	}
}

// try makes a move that was recorded on another program. If this program doesn't offer the move,
// try adds a step that says so.
func (r *Run) try(command string) (possible bool) {
	m, possible := r.find(MoveID(command))
	if possible {
		r.Make(m)
	} else {
		r.addStep(fmt.Sprintf("The move %q is not possible with this code, so it is skipped.", command))
	}
	return possible
}

// Replay tries the moves of a saved run, and returns how many of them were not possible. It stops
// at a panic or a broken invariant, which is then the Failure of the last step.
func (r *Run) Replay(commands []string) (skipped int) {
	for _, command := range commands {
		if r.Last().Failure != "" {
			break
		}
		if !r.try(command) {
			skipped++
		}
		for _, v := range r.Violations {
			if !v.Allowed {
				r.fail(v.String())
			}
		}
	}
	return skipped
}

func (r *Run) inspect() {
	r.Violations = r.game.Violations()
	r.Offered = r.game.Moves()
	r.slots = place(r.slots, r.chosen, r.Offered)
}

// catch is deferred. It ends the run if the code has panicked.
func (r *Run) catch() {
	if failure := recover(); failure != nil {
		r.fail("panic: " + DescribePanic(failure))
	}
}

func (r *Run) fail(why string) {
	r.Last().Failure = strings.TrimSpace(r.Last().Failure + "\n" + why)
	r.Offered, r.slots = nil, nil
}

// reached returns the violation that is the goal of a challenge, if the run has caused it.
func (r *Run) reached(c Challenge) (v Violation, ok bool) {
	i := slices.IndexFunc(r.Violations, func(v Violation) bool { return v.Invariant == c.Invariant })
	if i < 0 {
		return Violation{}, false
	}
	return r.Violations[i], true
}
