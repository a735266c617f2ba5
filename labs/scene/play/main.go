package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"tinykv/internal/sys/memlimit"
	"tinykv/labs/scene"
	"tinykv/raft/rafttest"
)

// sceneTimeout stops a scene in which a student's code loops forever. A scene takes milliseconds.
const sceneTimeout = 20 * time.Second

// players has a constructor for each name allowed on a script's "player:" line.
var players = map[string]func() scene.Player{
	"raft":    newRaftPlayer,
	"logs":    func() scene.Player { return &storePlayer{showLogs: true} },
	"regions": func() scene.Player { return new(storePlayer) },
	"keys":    newClientPlayer,
	"6a":      func() scene.Player { return new(textbookRaft) },
	"6b":      newTextbookPercolator,
}

func main() {
	log.SetFlags(0)
	if len(os.Args) == 2 && os.Args[1] == "-serve" {
		serve()
		return
	}
	if len(os.Args) < 3 {
		log.Fatal("run make scenes STAGE=2ab in a workspace, or go run ./labs/cmd/labs scenes 2ab")
	}
	memlimit.Enforce(memlimit.DefaultMiB, nil)
	page := os.Args[1]
	status := 0
	differs := false
	var figures []scene.Figure
	for _, file := range os.Args[2:] {
		script, text, err := load(file)
		if err != nil {
			log.Fatal(err)
		}
		timer := time.AfterFunc(sceneTimeout, func() { log.Fatalf("%s hangs: your code seems to be looping", file) })
		// Only figures_test.go passes -wrong. It builds this program with mutants and reads the
		// steps of the "wrong" branch as JSON.
		if page == "-wrong" {
			_ = json.NewEncoder(os.Stdout).Encode(play(script, "wrong").Steps)
			return
		}
		var figure scene.Figure
		var ok bool
		if len(script.Moves) > 0 {
			figure, ok = replay(script)
		} else {
			figure, ok = playAndCheck(file, text, script)
			differs = differs || !ok
		}
		timer.Stop()
		if !ok {
			status = 1
		}
		figure.Name = nameToTakeOver(file, script)
		figures = append(figures, figure)
	}
	if err := os.WriteFile(page, scene.Page("scenes on your code", figures...), 0o644); err != nil {
		log.Fatal(err)
	}
	if differs {
		fmt.Println("\nA correct solution with another design may also differ. Only graded tests count.")
	}
	fmt.Println("\nOpen this page in a browser:", page)
	os.Exit(status)
}

// playAndCheck plays a scene and prints whether it went as expected.
func playAndCheck(file, text string, script scene.Script) (figure scene.Figure, ok bool) {
	figure, difference := check(file, text, play(script, "right"))
	if difference != "" {
		fmt.Printf("✗ %s differs at %s\n", figure.Title, indent(difference))
		return figure, false
	}
	fmt.Printf("✓ %s: %d steps\n", figure.Title, len(figure.Steps))
	return figure, true
}

// replay plays a saved run and prints whether the invariants held.
func replay(script scene.Script) (figure scene.Figure, ok bool) {
	game := newGame(script.Player)
	defer game.Close()
	run := scene.NewRun(script, game)
	skipped := run.Replay(script.Moves)
	figure = scene.Figure{Title: script.Title, Legend: game.Legend(), Steps: run.Steps, First: len(run.Steps) - 1}
	if last := run.Last(); last.Failure != "" {
		fmt.Printf("✗ %s fails at step %d: %s\n", figure.Title, last.Number, indent(last.Sentence+"\n"+last.Failure))
		return figure, false
	}
	fmt.Printf("✓ %s: %d moves, no invariant violated\n", figure.Title, len(script.Moves)-skipped)
	if skipped > 0 {
		fmt.Printf("    Skipped %d more that are not possible with this code.\n", skipped)
	}
	return figure, true
}

func indent(text string) string { return strings.ReplaceAll(text, "\n", "\n    ") }

// load reads and parses a script. It also returns the file's text.
func load(file string) (script scene.Script, text string, err error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return script, "", err
	}
	if script, err = scene.Parse(string(content)); err != nil {
		return script, "", fmt.Errorf("%s: %w", file, err)
	}
	if players[script.Player] == nil {
		err = fmt.Errorf("%s: there is no player %q: see go doc ./labs/scene/play", file, script.Player)
	} else if len(script.Moves) > 0 && newGame(script.Player) == nil {
		err = fmt.Errorf("%s: player %s has no moves: use commands instead", file, script.Player)
	}
	return script, scene.Clean(string(content)), err
}

// play runs a script's "wrong" or "right" branch on a new player.
func play(script scene.Script, branch string) scene.Figure {
	p := players[script.Player]()
	return scene.Figure{Title: script.Title, Legend: p.Legend(), Steps: script.Play(p, branch)}
}

// check compares a run with the expected result. For a scene, that is the figure in the file next
// to the script. For a Raft test script, it is the output listed below each command. check returns
// the figure to show and the first difference, or "" if there is none.
func check(file, text string, run scene.Figure) (scene.Figure, string) {
	picture, _ := os.ReadFile(pictureOf(file)) // a student's own script has none
	if reference, ok := scene.Read(picture); ok {
		return reference.Compare(run.Steps)
	}
	run.Title = cmp.Or(run.Title, filepath.Base(file))
	hasExpectedOutput := strings.Contains(text, "\n  ") // such lines are indented
	if hasExpectedOutput {
		// Each part is a command with its output.
		want := strings.Split("\n"+text, "\n> ")[1:]
		got := strings.Split("\n"+scene.Clean(rafttest.RunScript(text)), "\n> ")[1:]
		for i := range min(len(want), len(run.Steps)) {
			if want[i] != got[i] {
				run.Steps[i].Failure = fmt.Sprintf("expected: %s\ngot: %s", want[i], got[i])
			}
		}
	}
	for i, step := range run.Steps {
		if step.Failure != "" {
			run.First = i
			return run, fmt.Sprintf("step %d: %s\n%s", step.Number, step.Sentence, step.Failure)
		}
	}
	return run, ""
}

// pictureOf returns the path of a script's figure.
func pictureOf(script string) string { return strings.TrimSuffix(script, ".txt") + ".svg" }

// harness is a testing.TB for use outside a test, because packages storetest and scripttest need
// one. A failure causes a panic, which ends the scene.
type harness struct{ testing.TB }

func (harness) Helper()                           {}
func (harness) Cleanup(func())                    {}
func (harness) Name() string                      { return "scene" }
func (harness) Failed() bool                      { return false }
func (harness) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (harness) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func number(word string) uint64 {
	n, err := strconv.ParseUint(word, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("the script has %q where a number is expected", word))
	}
	return n
}

// parse returns a command's words and its options, which have the form --name or --name=value. An
// option without a value is set to "1".
func parse(command string) (words []string, options map[string]string) {
	options = map[string]string{}
	for word := range strings.FieldsSeq(command) {
		if option, ok := strings.CutPrefix(word, "--"); ok {
			name, value, _ := strings.Cut(option, "=")
			options[name] = cmp.Or(value, "1")
		} else {
			words = append(words, word)
		}
	}
	return words, options
}

// network collects a command's messages, and what the clients learn during it.
type network struct {
	sent []scene.Message
	news map[string][]string // by row: phrases for scene.Game's Changes
}

// tell records what a row has learned. A row shows only a client's latest results, so they can't be
// read from it afterwards.
func (n *network) tell(row, format string, args ...any) {
	if n.news == nil {
		n.news = map[string][]string{}
	}
	n.news[row] = append(n.news[row], fmt.Sprintf(format, args...))
}

// send records a message. fate is "lost" or "delayed", or empty if the message arrives.
func (n *network) send(from, to, text, fate string) {
	n.sent = append(n.sent, scene.Message{From: from, To: to, Text: text, Fate: fate})
}

// event records something that one row does by itself.
func (n *network) event(at, text string) { n.send(at, at, text, "") }

// sample returns a legend entry.
func sample(look scene.Look, meaning string) scene.Box {
	return scene.Box{Look: look, Colour: 1, Lines: []string{meaning}}
}
