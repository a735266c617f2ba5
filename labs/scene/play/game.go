// Code shared by the players that implement scene.Game, and how a page reaches them.

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"tinykv/labs/scene"
)

// serve responds to each scene.Request on standard input with a scene.Response. Both are JSON.
func serve() {
	requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr // a student's output must not be mixed with the responses
	session := scene.Session{NewGame: newGame}
	for requests.More() {
		var req scene.Request
		must(requests.Decode(&req))
		must(responses.Encode(session.Answer(req)))
	}
}

// newGame returns a new player, or nil if no player with that name offers moves.
func newGame(player string) scene.Game {
	if players[player] == nil {
		return nil
	}
	game, _ := players[player]().(scene.Game)
	return game
}

// nameToTakeOver returns the value for Figure.Name. A test script has no title. It may fabricate
// logs and messages, so the invariants don't apply to it.
func nameToTakeOver(file string, script scene.Script) string {
	if script.Title == "" || newGame(script.Player) == nil {
		return ""
	}
	return scene.NameOf(file)
}

// menu collects the moves that a player offers.
type menu struct {
	moves  []scene.Move
	row    string
	flight scene.Flight
}

// about starts the moves for a row, or for the whole scene if the name is empty.
func (m *menu) about(row string) { m.row, m.flight = row, scene.Flight{} }

// aboutMessage starts the moves for a message in flight.
func (m *menu) aboutMessage(f scene.Flight) {
	f.Serial = len(m.moves)
	m.row, m.flight = "", f
}

// offer adds a move. format and args produce the move's sentence.
func (m *menu) offer(label, command, format string, args ...any) {
	sentence := fmt.Sprintf(format, args...)
	move := scene.Move{Flight: m.flight, Row: m.row, Label: label, Sentence: sentence, Command: command}
	m.moves = append(m.moves, move)
}

// message describes the current message for use in a sentence.
func (m *menu) message() string {
	return fmt.Sprintf("“%s” from %s to %s", m.flight.Name, m.flight.From, m.flight.To)
}

// line joins words into a command.
func line(words ...any) string {
	text := fmt.Sprintln(words...)
	return text[:len(text)-1]
}

// violations keeps the first violation of each invariant.
type violations struct{ found []scene.Violation }

// Violations implements scene.Game.
func (v *violations) Violations() []scene.Violation { return v.found }

func (v *violations) violate(invariant, format string, args ...any) {
	v.record(scene.Violation{Invariant: invariant, Text: fmt.Sprintf(format, args...)})
}

func (v *violations) record(next scene.Violation) {
	if !slices.ContainsFunc(v.found, func(old scene.Violation) bool { return old.Invariant == next.Invariant }) {
		v.found = append(v.found, next)
	}
}
