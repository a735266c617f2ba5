// Handouts show sessions in the database's interactive shell, which is started by make play. The
// check in this file types each session into the shell and compares the output with the handout.

package proof

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/workspace"
)

// prompt is the shell's prompt.
const prompt = "tinykv> "

// A session that must run faster than a person can type pipes in the commands between these two
// lines.
const pipeBegins, pipeEnds = "$ make play <<END\n", "\nEND\n"

// session is a handout block that shows make play.
type session struct {
	block
	badger  bool   // the session runs on the badger engine
	with    string // optimizations to turn on
	mistake string // the name of a mutant, or ""

	pause time.Duration // before each command
}

// sessions returns the sessions in a handout.
func (p *prover) sessions(s course.Stage) (list []session) {
	blocks, _ := parseHandout(string(p.Reference[s.Handout]))
	for _, b := range blocks {
		words := strings.Fields(b.info)
		if len(words) == 0 || words[0] != "console" {
			continue
		}
		shown := session{block: b, badger: slices.Contains(words, "badger")}
		for _, word := range words {
			if names, ok := strings.CutPrefix(word, "with="); ok {
				shown.with = names
			}
			if name, ok := strings.CutPrefix(word, "mistake="); ok {
				shown.mistake = name
			}
		}
		list = append(list, shown)
	}
	return list
}

// playground is the workspace in which the sessions run. A session may show the effect of a mistake
// in the code. The workspace's program contains all these mistakes, so they don't need separate
// builds. An environment variable turns one of them on.
type playground struct {
	dir      string
	mistakes []mutant.Entry
}

// newPlayground creates the workspace. The caller reports any error as a problem with the course.
func (p *prover) newPlayground(ctx context.Context) (_ *playground, problem error) {
	g := &playground{dir: filepath.Join(p.dir, "workspace-play")}
	for _, s := range p.Stages {
		mutants, err := mutant.Load(p.root, mutant.Mutants, s)
		if err != nil {
			return nil, err
		}
		for _, shown := range p.sessions(s) {
			i := slices.IndexFunc(mutants, func(m mutant.Entry) bool { return m.Name == shown.mistake })
			switch {
			case i >= 0:
				g.mistakes = append(g.mistakes, mutants[i])
			case shown.mistake != "":
				return nil, fmt.Errorf("%s:%d: stage %s has no mutant %s", s.Handout, shown.line, s.ID, shown.mistake)
			}
		}
	}

	// The workspace is created from a reference that contains the mistakes, so solving a stage
	// there also brings in that stage's mistakes.
	changes, err := mutant.Combine(p.Reference, g.mistakes)
	if err != nil {
		return nil, err
	}
	root := filepath.Join(p.dir, "reference-play")
	if err := changes.Over(p.Reference).WriteTo(root); err != nil {
		return nil, err
	}
	tree, err := workspace.FindFor(root, p.Table)
	if err != nil {
		return nil, err
	}
	return g, tree.Create(ctx, g.dir, p.setup(p.Stages[0]), func(string, ...any) {})
}

// checkPlay solves the stage in a workspace shared by all stages and types the handout's sessions
// into make play. The handout needs at least two sessions: one with correct code and one that shows
// the effect of a mistake.
func checkPlay(ctx context.Context, p *prover, s course.Stage) (problems []string, err error) {
	if !s.InDatabase() {
		return nil, nil // the stage's code is not part of the database
	}
	if p.playground == nil {
		if p.playground, err = p.newPlayground(ctx); err != nil {
			return []string{err.Error()}, ctx.Err()
		}
	}
	if err := p.solve(p.playground.dir, s); err != nil {
		return []string{err.Error()}, nil
	}
	// This builds the program, which the sessions then run concurrently.
	const succeeds = true
	if problem := runBlock(ctx, p.playground.dir, "echo put a 1 | make play STORES=1", succeeds); problem != "" {
		return []string{problem}, nil
	}

	sessions := p.sessions(s)
	for _, withMistake := range []bool{false, true} { // the handout needs a session of each kind
		isOfKind := func(shown session) bool { return (shown.mistake != "") == withMistake }
		if !slices.ContainsFunc(sessions, isOfKind) {
			problems = append(problems, s.Handout+" needs a session with make play, and one with a mistake in the code")
			break
		}
	}

	if p.Pause > 0 {
		for _, slow := range p.sessions(s) {
			slow.pause = p.Pause
			sessions = append(sessions, slow)
		}
	}

	found := make([]string, len(sessions)) // each session's problem, or ""
	var playing sync.WaitGroup
	for i, shown := range sessions {
		playing.Go(func() { found[i] = p.playground.play(ctx, shown) })
	}
	playing.Wait()
	for i, problem := range found {
		if problem != "" {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", s.Handout, sessions[i].line, problem))
		}
	}
	return problems, ctx.Err()
}

// play types a session into the program built by make play and returns a problem if the output
// differs.
func (g *playground) play(ctx context.Context, shown session) string {
	var typed, expected []string
	text, isPiped := strings.CutPrefix(shown.text, pipeBegins)
	if isPiped {
		commands, output, _ := strings.Cut(text, pipeEnds)
		typed, text = []string{commands}, output
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if command, ok := strings.CutPrefix(line, prompt); ok {
			if shown.pause > 0 {
				typed = append(typed, fmt.Sprint("sleep ", shown.pause))
				expected = append(expected, "OK")
			}
			typed = append(typed, command)
		} else {
			expected = append(expected, line)
		}
	}

	script := "./bin/tinykv play --without segmented-log" // as in a workspace's Makefile
	if shown.with != "" {
		script += " --with " + shown.with
	}
	if shown.badger {
		script += " --engine badger"
	}
	if shown.mistake != "" {
		i := slices.IndexFunc(g.mistakes, func(m mutant.Entry) bool { return m.Name == shown.mistake })
		script = mutant.Selection(i) + " " + script
	}

	output, err := runScript(ctx, g.dir, script, strings.Join(typed, "\n")+"\n")
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) { // a command in the session may fail
		return fmt.Sprintf("%v:\n%s", err, tail(output))
	}
	if missing := unmatched(strings.Split(string(output), "\n"), expected); missing != "" {
		return fmt.Sprintf("%s does not print %q with pauses of %v:\n%s", script, missing, shown.pause, tail(output))
	}
	return ""
}

// unmatched returns the first expected line missing from the output, or "". The expected lines must
// be consecutive, except that a "…" line stands for any number of lines. The output may have extra
// lines before the first expected line and after the last.
func unmatched(output, expected []string) string {
	maySkip := true
	for _, want := range expected {
		if want == "…" {
			maySkip = true
			continue
		}
		at := slices.IndexFunc(output, func(line string) bool { return matches(line, want) })
		if at < 0 || (at > 0 && !maySkip) {
			return want
		}
		output = output[at+1:]
		maySkip = false
	}
	return ""
}

// matches reports whether an output line has the same words as the expected line. A "…" at the end
// of the expected line matches all remaining words.
func matches(line, want string) bool {
	got, words := strings.Fields(line), strings.Fields(want)
	// The handout shows a terminal, where an error begins with "error:". Here the shell reads from
	// a pipe, so an error begins with the input line number, as in "line 3:".
	isError := len(got) > 2 && got[0] == "line" && strings.HasSuffix(got[1], ":")
	if isError && !strings.HasPrefix(want, "line ") {
		got = append([]string{"error:"}, got[2:]...)
	}
	for i, word := range words {
		if word == "…" && i == len(words)-1 {
			return true
		}
		if i >= len(got) || !matchesWord(got[i], word) {
			return false
		}
	}
	return len(got) == len(words)
}

// matchesWord compares one word. "…" matches any word, and "<N" and ">N" match numbers below or
// above N.
func matchesWord(got, want string) bool {
	if want == "…" {
		return true
	}
	if want[0] != '<' && want[0] != '>' {
		return got == want
	}
	n, notNumber := strconv.Atoi(got)
	bound, notBound := strconv.Atoi(want[1:])
	if notNumber != nil || notBound != nil {
		return false
	}
	if want[0] == '<' {
		return n < bound
	}
	return n > bound
}
