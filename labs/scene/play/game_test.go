// Tests of the moves that the players offer, and of the challenges.

package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"html"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/scene"
)

var (
	runs      = flag.Int("runs", 3, "random sequences of moves for each player")
	firstSeed = flag.Int("first", 1, "the seed of the first sequence")
)

const movesPerRun = 50

// challenges returns the paths of all challenges.
func challenges(t *testing.T) []string {
	files, err := filepath.Glob(filepath.Join(root, "labs/handouts/challenges/*.txt"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files
}

func textOfFile(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// moveButton matches a button on a board and captures the move's id.
var moveButton = regexp.MustCompile(`data-move="([^"]*)"`)

func offeredBy(response scene.Response) (ids []string) {
	for _, button := range moveButton.FindAllStringSubmatch(response.HTML, -1) {
		ids = append(ids, html.UnescapeString(button[1]))
	}
	return ids
}

// startsOf returns a request for each step of the correct program at which the reader can take over
// from a player.
func startsOf(t *testing.T, player string) (starts []scene.Request) {
	for _, file := range slices.Concat(scripts(t, "*"), challenges(t)) {
		if script := mustLoad(t, file); script.Player == player {
			for _, step := range play(script, "right").Steps {
				starts = append(starts, scene.Request{Script: textOfFile(t, file), Start: fmt.Sprint(step.Number)})
			}
		}
	}
	return starts
}

// chooseMove picks a random move. Most buttons are faults, so with a uniform choice few runs would
// commit anything. Half of the moves therefore only make progress.
func chooseMove(random *rand.Rand, ids []string) string {
	progress := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !makesProgress.MatchString(id) })
	if len(progress) > 0 && random.IntN(2) == 0 {
		ids = progress
	}
	return ids[random.IntN(len(ids))]
}

var (
	makesProgress = regexp.MustCompile(`^(settle|restart|heal|tick|write)|_Step$|_(prewrite|lock|commit)_`)
	// fitsAddress matches the characters that board.js accepts in a move.
	fitsAddress = regexp.MustCompile(`^[\w+~=?-]+$`)
)

func TestRandomMovesBreakNoInvariant(t *testing.T) {
	for _, player := range []string{"raft", "logs", "regions", "keys"} {
		t.Run(player, func(t *testing.T) {
			starts := startsOf(t, player)
			moves := 0
			for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
				moves += playRandomMoves(t, starts, seed)
			}
			t.Logf("%d sequences from %d steps, %d moves", *runs, len(starts), moves)
		})
	}
}

// playRandomMoves presses buttons as a page does and returns how many it pressed.
func playRandomMoves(t *testing.T, starts []scene.Request, seed int) int {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	req := starts[random.IntN(len(starts))]
	session := scene.Session{NewGame: newGame}
	defer session.Close()
	for {
		response := session.Answer(req)
		story := fmt.Sprintf("%s\ngo test ./labs/scene/play -run %s -runs 1 -first %d", response.Saved, t.Name(), seed)
		require.Empty(t, response.Error, story)
		for _, problem := range []string{"can't continue", "An invariant is violated"} {
			_, detail, found := strings.Cut(response.HTML, problem)
			require.False(t, found, "%s%.300s\n%s", problem, detail, story)
		}
		ids := offeredBy(response)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(ids))), len(ids), "equal ids after\n%s", story)
		if len(ids) == 0 || len(req.Moves) == movesPerRun {
			require.Equal(t, response, answer(req), "the address gives another board after\n%s", story)
			return len(req.Moves)
		}
		id := chooseMove(random, ids)
		require.Regexp(t, fitsAddress, id, story)
		req.Moves = append(req.Moves, id)
	}
}

// answer returns the correct program's response to a request.
func answer(req scene.Request) scene.Response {
	session := scene.Session{NewGame: newGame}
	defer session.Close()
	return session.Answer(req)
}

// answerOn returns the response of a mutant, or of the correct program if mutant is "".
func answerOn(t *testing.T, mutant string, req scene.Request) (response scene.Response) {
	if mutant == "" {
		return answer(req)
	}
	input, err := json.Marshal(req)
	require.NoError(t, err)
	program := wrongProgram(t, mutant, "-serve")
	program.Stdin = bytes.NewReader(input)
	output, err := program.Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(output, &response))
	return response
}

// eachChallenge runs a subtest with the request that solves the challenge.
func eachChallenge(t *testing.T, test func(t *testing.T, script scene.Script, solution scene.Request)) {
	for _, file := range challenges(t) {
		t.Run(scene.NameOf(file), func(t *testing.T) {
			script := mustLoad(t, file)
			c := script.Challenge
			test(t, script, scene.Request{Script: textOfFile(t, file), Start: c.Start(), Moves: c.Moves})
		})
	}
}

func TestSolutionWinsWithItsLastMove(t *testing.T) {
	eachChallenge(t, func(t *testing.T, script scene.Script, req scene.Request) {
		solution := req.Moves
		for n := range len(solution) + 1 {
			req.Moves = solution[:n]
			response := answerOn(t, script.Mutant, req)
			require.Equal(t, n == len(solution), response.Won, "after %d moves", n)
			if !response.Won {
				require.Contains(t, offeredBy(response), solution[n], "after %d moves", n)
				hidden := fmt.Sprintf(`class="extra" data-move="%s"`, solution[n])
				assert.NotContains(t, response.HTML, hidden, "the line offer: hides a move of the solution")
			}
		}
	})
}

func TestCorrectProgramResistsTheSolution(t *testing.T) {
	eachChallenge(t, func(t *testing.T, script scene.Script, req scene.Request) {
		recording := answerOn(t, script.Mutant, req).Compare
		require.Equal(t, script.Mutant != "", recording != nil, "only a buggy program's run is compared")
		if recording != nil {
			response := answer(scene.Request{Script: req.Script, Start: req.Start, Compare: recording})
			assert.False(t, response.Won)
			assert.Contains(t, response.HTML, "is the first with a different result")
			assert.Contains(t, response.HTML, "In your run: ")
		}
	})
}

// The client's row shows only its last two requests, so the false ok doesn't change any row.
func TestComparisonFindsADifferenceThatOnlyAnAnswerShows(t *testing.T) {
	file := filepath.Join(root, "labs/handouts/challenges/2bb-false-ok.txt")
	moves := strings.Fields("write_1_a drop timeout_2 settle write_2_a write_2_a settle")
	req := scene.Request{Script: textOfFile(t, file), Start: "1w", Moves: moves}
	req.Compare = answerOn(t, mustLoad(t, file).Mutant, req).Compare
	req.Moves = nil
	assert.Contains(t, answer(req).HTML, "Move 7 is the first with a different result")
}

// A challenge's first board is drawn by the correct program from the data in its picture.
func TestChallengeBeginsWithTheBoardThatItsPageShows(t *testing.T) {
	eachChallenge(t, func(t *testing.T, script scene.Script, req scene.Request) {
		req.Moves = nil
		_, name, _ := strings.Cut(t.Name(), "/")
		figure, ok := scene.Read([]byte(textOfFile(t, filepath.Join(root, "labs/handouts/challenges", name+".svg"))))
		require.True(t, ok)
		assert.Contains(t, figure.HTML(), answerOn(t, script.Mutant, req).HTML)
	})
}

// The mutant and the correct program stand in for a student's code before and after a fix.
func TestSavedRunFailsUntilTheMistakeIsFixed(t *testing.T) {
	eachChallenge(t, func(t *testing.T, script scene.Script, req scene.Request) {
		file := filepath.Join(t.TempDir(), "run.txt")
		require.NoError(t, os.WriteFile(file, []byte(answerOn(t, script.Mutant, req).Saved), 0o644))
		_, ok := replay(mustLoad(t, file))
		assert.True(t, ok)
		if script.Mutant != "" {
			output, err := wrongProgram(t, script.Mutant, file+".html", file).Output()
			assert.Error(t, err)
			assert.Contains(t, string(output), "An invariant is violated")
		}
	})
}

func TestChallengeIsListedAndLinkedFromItsHandout(t *testing.T) {
	list := textOfFile(t, filepath.Join(root, "doc/architecture/challenges.md"))
	for _, file := range challenges(t) {
		stage, _, _ := strings.Cut(scene.NameOf(file), "-")
		handout := textOfFile(t, filepath.Join(root, "labs/handouts", stage+".md"))
		link := "[" + mustLoad(t, file).Title + "](../../doc/architecture/challenges.md#"
		assert.True(t, strings.Contains(handout, link), "handout %s lacks %s", stage, link)
		assert.True(t, strings.Contains(list, scene.NameOf(file)+".svg"), "the list lacks %s", file)
	}
}

// A node that is down has no RawNode, so campaigning dereferences a nil pointer.
func TestRuntimeErrorNamesItsLine(t *testing.T) {
	response := answer(scene.Request{Script: "title: t\n# One.\n> cluster 1\n> crash 1\n> campaign 1", Start: "1"})
	assert.Regexp(t, `nil pointer dereference, at \S*raft/\S+\.go:\d+`, response.HTML)
}

// After the restart, the merged region has no leader to tell the scheduler about the merge.
func TestRegionThatWasMergedAwayGetsNoOrder(t *testing.T) {
	const script = `title: t
player: regions
> cluster 3 --extra=1 --regions=3
> elect 1
# One.
> report 1
> merge 1 2 1
> settle
> tick 1 3
> crash 1
> restart 1
> balance 1`
	response := answer(scene.Request{Script: script, Start: "1"})
	require.Empty(t, response.Error)
	assert.False(t, strings.Contains(response.HTML, "can't continue"), "the player has panicked")
}

func TestSplitAfterAMergeTakesANewID(t *testing.T) {
	const script = `title: t
player: regions
> cluster 3 --regions=2
> elect 1
# One.
> merge 1 2 1
> settle
> tick 1 3
> split 1 1 g
> settle`
	response := answer(scene.Request{Script: script, Start: "1"})
	require.Empty(t, response.Error)
	assert.True(t, strings.Contains(strings.ToLower(response.HTML), "region 3"), "the board has no region 3")
}

func TestRequestOutsideTheOfferedMovesIsRefused(t *testing.T) {
	const script = "title: t\n# One.\n> cluster 3"
	tooMany := slices.Repeat([]string{"campaign_1"}, scene.MaxMoves+1)
	for _, c := range []struct {
		start string
		moves []string
		want  string
	}{
		{"0", nil, "no such step"},
		{"2", nil, "no such step"},
		{"99999999999999999999", nil, "no such step"},
		{"1", []string{"tick_all_999999999"}, "move 1 is not possible"},
		{"1", []string{"crash_1", "campaign_1"}, "move 2 is not possible"},
		{"1", tooMany, "at most 200 moves"},
	} {
		assert.Contains(t, answer(scene.Request{Script: script, Start: c.start, Moves: c.moves}).Error, c.want)
	}
}
