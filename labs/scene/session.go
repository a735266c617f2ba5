// Session: the requests that a page sends to the program the reader is playing in.

package scene

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MaxMoves limits the length of a run, and thus the work that a URL can trigger.
const MaxMoves = 200

// wrongSuffix marks a mutant's step in Request.Start.
const wrongSuffix = "w"

// Request describes a whole run, so undo, reset and shared URLs don't need their own request types.
// Start and Moves come from a URL and are untrusted.
type Request struct {
	Script string   // the text of the scene
	Start  string   // the step where the reader took over: "3", or "5w" in the "wrong" branch
	Moves  []string // see MoveID

	Translation Translation // for the response's HTML; may be nil

	// Crash describes how the last move killed the program, for example with an infinite loop. The
	// move is not repeated, and Crash is shown as its result.
	Crash string
	// Compare asks the correct program for its version of a run that won a challenge.
	Compare *Recording
}

// Response is the result of a Request.
type Response struct {
	Error string // why the request was rejected; if set, the other fields are empty
	HTML  string // the board, or the figure for Request.Compare
	Won   bool   // the run has reached its challenge's goal
	Saved string // the run as a script

	// Compare is set if the run won against a mutant. The page passes it to the correct program.
	Compare *Recording
}

// Recording is the reader's part of a run: each move's command and step.
type Recording struct {
	Commands []string
	Steps    []Step
}

// Session handles the requests from one page. It keeps the last run, so adding a move costs only
// that move.
type Session struct {
	// NewGame returns a game for a script's "player:" line, or nil if there is none.
	NewGame func(player string) Game

	played   Request  // the request that produced run
	commands []string // the commands for played.Moves
	script   Script   // the scene up to played.Start
	run      *Run
}

// Answer plays the run that a request describes. The game receives only commands that it has
// offered.
func (s *Session) Answer(req Request) Response {
	if err := s.play(req); err != nil {
		return Response{Error: err.Error()}
	}
	if req.Compare != nil {
		defer s.Close() // the run no longer matches s.played
		figure := compare(s.run, s.script.Challenge, req.Compare).Translate(req.Translation)
		return Response{HTML: figure.HTML(), Won: s.run.Verdict(s.script.Challenge) != ""}
	}

	b := board{Run: s.run, legend: s.run.game.Legend(), challenge: s.script.Challenge, moves: len(req.Moves)}
	isWrong := strings.HasSuffix(req.Start, wrongSuffix)
	if isWrong && !s.script.IsChallenge() {
		b.mistake = s.script.Mistake
	}
	response := Response{HTML: req.Translation.apply(b.html()), Saved: s.script.withMoves(s.commands)}
	response.Won = s.run.Verdict(s.script.Challenge) != ""
	if response.Won && isWrong {
		response.Compare = &Recording{Commands: s.commands, Steps: s.run.Steps[len(s.run.Steps)-b.moves:]}
	}
	return response
}

// play advances s.run to the end of the requested run.
func (s *Session) play(req Request) error {
	if len(req.Moves) > MaxMoves {
		return fmt.Errorf("a run can have at most %d moves", MaxMoves)
	}
	if !s.leadsTo(req) {
		if err := s.begin(req); err != nil {
			return err
		}
	}
	for i := len(s.played.Moves); i < len(req.Moves); i++ {
		m, ok := s.run.find(req.Moves[i])
		if !ok {
			return fmt.Errorf("move %d is not possible in this run", i+1)
		}
		if req.Crash != "" && i == len(req.Moves)-1 {
			s.run.addStep(m.Sentence)
			s.run.fail(req.Crash)
		} else {
			s.run.Make(m)
		}
		s.played.Moves = append(s.played.Moves, req.Moves[i])
		s.commands = append(s.commands, m.Command)
	}
	return nil
}

// leadsTo reports whether a request continues the current run.
func (s *Session) leadsTo(req Request) bool {
	sameStart := s.run != nil && req.Script == s.played.Script && req.Start == s.played.Start
	done := len(s.played.Moves)
	return sameStart && done <= len(req.Moves) && slices.Equal(req.Moves[:done], s.played.Moves)
}

// begin plays the request's scene up to the step where the reader takes over.
func (s *Session) begin(req Request) error {
	s.Close()
	script, err := Parse(req.Script)
	if err != nil {
		return err
	}
	branch := "right"
	digits, isWrong := strings.CutSuffix(req.Start, wrongSuffix)
	if isWrong {
		branch = "wrong"
	}
	number, _ := strconv.Atoi(digits) // on error, no step has this number
	script, ok := script.until(branch, number)
	if !ok {
		return errors.New("the scene has no such step")
	}
	game := s.NewGame(script.Player)
	if game == nil {
		return errors.New("this scene can only be watched")
	}
	s.played = Request{Script: req.Script, Start: req.Start}
	s.commands = nil
	s.script = script
	s.run = NewRun(script, game)
	s.run.Replay(script.Moves)
	return nil
}

// Close ends the current run. The next request begins a new one.
func (s *Session) Close() {
	if s.run != nil {
		s.run.game.Close()
		s.run = nil
	}
}
