// Tests of what a board says and shows after a move.

package main

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/scene"
)

// boardAfter returns a challenge's board after playing moves on the correct program.
func boardAfter(t *testing.T, challenge, moves string) string {
	script := textOfFile(t, filepath.Join(root, "labs/handouts/challenges", challenge+".txt"))
	response := answer(scene.Request{Script: script, Start: "1", Moves: strings.Fields(moves)})
	require.Empty(t, response.Error)
	return response.HTML
}

// boardOfSolution returns a challenge's board after playing the first n moves of its solution on
// its mutant.
func boardOfSolution(t *testing.T, challenge string, n int) string {
	file := filepath.Join(root, "labs/handouts/challenges", challenge+".txt")
	script := mustLoad(t, file)
	c := script.Challenge
	req := scene.Request{Script: textOfFile(t, file), Start: c.Start(), Moves: c.Moves[:n]}
	return answerOn(t, script.Mutant, req).HTML
}

// find returns the first capture group of pattern in board.
func find(t *testing.T, board, pattern string) string {
	match := regexp.MustCompile(pattern).FindStringSubmatch(board)
	require.NotNil(t, match, "the board lacks %s", pattern)
	return html.UnescapeString(match[1])
}

const outcomePattern = `class="result">([^<]*)`

func TestMoveSaysWhatCameOfIt(t *testing.T) {
	const granted = "deliver_5-4_Vote_1 duplicate_4-5_VoteResp_1"
	for _, c := range []struct{ challenge, moves, want string }{
		{"2ac-forgotten-vote", "crash_2", "Node 2 is down."},
		{"2ac-forgotten-vote", "crash_2 restart_2", "Node 2 is up again, and remembers its vote for node 1."},
		{"2ac-forgotten-vote", "deliver_3-2_Vote_1",
			"Node 2 sends “Vote refused” to node 3, because it has voted for node 1."},
		{"2ac-forgotten-vote", "drop_3-2_Vote_1", "The message from node 3 to node 2 is lost."},
		{"2aa-counted-twice", "deliver_5-4_Vote_1",
			"Node 4 moves on to term 2, votes for node 5, and sends “Vote granted” to node 5."},
		{"2aa-counted-twice", granted, "One more “Vote granted” is in flight."},
		{"2aa-counted-twice", granted + " deliver_4-5_VoteResp_1", "Node 5 has 2 of the 3 votes it needs."},
		{"2aa-counted-twice", granted + " deliver_4-5_VoteResp_1 deliver_4-5_VoteResp_1", "Nothing changes."},
		{"2aa-short-log", "write_1 settle", "Node 1 commits 3/2. Node 2 appends 3/2. The same goes for node 3."},
		{"2aa-short-log", "campaign_3 deliver_3-2_Vote_1 deliver_2-3_VoteResp_1",
			"Node 3 becomes leader of term 3, appends 3/3, and sends “Append” to nodes 1 and 2."},
		{"2aa-short-log", "read_1 settle", "Node 1 reports “read 1 is confirmed at index 2”."},
		{"2bc-stale-read", "crash_2 restart_2", "Store 2 is up again."},
		{"2bc-stale-read", "get_1_a settle", "The client gets “1” from store 1 for “get a”."},
		{"2bc-stale-read", "get_1_a crash_1", "The client gives up on “get a”. Store 1 is down."},
		{"2aa-short-log", "crash_3 cut_3", "Node 3 is down, so that takes effect when it restarts."},
		{"3bb-wrong-region", "split_1_1_g settle", "Store 1 now has the keys before g in region 1, and gets " +
			"region 2 with the keys from g on. The same goes for stores 2 and 3."},
		{"4b-missing-update", "T1_Step T1_Step", "T1 reads n = 7, starts committing, and sends “prewrite” to key n."},
		{"4b-missing-update", "T1_Step T1_Step T1_Step expire", "Key n reports “the lock has expired”."},
	} {
		assert.Equal(t, c.want, find(t, boardAfter(t, c.challenge, c.moves), outcomePattern), c.moves)
	}
}

func TestWrongProgramsMoveSaysWhatWentWrong(t *testing.T) {
	for _, c := range []struct {
		challenge string
		moves     int
		want      string
	}{
		{"2ac-forgotten-vote", 2, "Node 2 is up again, and has forgotten its vote."},
		{"2ab-earlier-term", 19, "Node 1 commits 3/2"},
		{"2ba-lost-write", 5, "Store 2 is up again, and loses 6/6 and 7/6."},
		{"3bb-wrong-region", 9, "The client gets “1” from store 2 for “get k”."},
		{"4b-missing-update", 8, "Key n commits the value 8"},
	} {
		assert.Contains(t, find(t, boardOfSolution(t, c.challenge, c.moves), outcomePattern), c.want)
	}
}

func TestLossesNameTheStoreThatIsCutOff(t *testing.T) {
	board := boardAfter(t, "2bc-stale-read", "write_1_a cut_1 timeout_2 settle")
	assert.Contains(t, find(t, board, outcomePattern), "The messages to and from store 1 are lost.")
}

func TestReadAfterOverlappingWritesSaysWhyItIsNotStale(t *testing.T) {
	// Store 1 gets the acknowledgement of a=2 only after the client has sent a=3 to store 2.
	const moves = "write_1_a deliver_1-2_App_r1_1 timeout_2 deliver_2-3_Vote_r1_1 deliver_3-2_VoteResp_r1_1 " +
		"write_2_a deliver_2-1_AppResp_r1_1 cut_1 settle get_1_a"
	file := filepath.Join(root, "labs/handouts/challenges/2bc-stale-read.txt")
	script := mustLoad(t, file)
	req := scene.Request{Script: textOfFile(t, file), Start: script.Challenge.Start(), Moves: strings.Fields(moves)}
	response := answerOn(t, script.Mutant, req)
	require.False(t, response.Won)
	assert.Contains(t, find(t, response.HTML, outcomePattern), "“put a=2” and “put a=3” overlapped")
}

func TestEachAnswerIsInTheSentenceOfItsMove(t *testing.T) {
	answers := 0
	for _, file := range challenges(t) {
		script := mustLoad(t, file)
		for seed := *firstSeed; seed < *firstSeed+max(20, *runs); seed++ {
			h, moves := playChallenge(script, seed)
			first := len(h.Steps) - len(moves)
			for _, step := range h.Steps[first:] {
				var got []string // as the network saw them
				for _, m := range step.Messages {
					if m.To == "client" {
						got = append(got, fmt.Sprintf("gets “%s” from %s", m.Text, m.From))
					}
				}
				answers += len(got)
				assert.Equal(t, got, answerPattern.FindAllString(step.Outcome, -1), "%s: %v", file, moves)
			}
			if keys, ok := h.game.(*clientPlayer); ok {
				answers += checkTransactionResults(t, h, keys)
			}
			h.game.Close()
		}
	}
	assert.Positive(t, answers)
}

// checkTransactionResults checks that the sentences of a run name each read and each commit's
// result that the invariants' checker has recorded, exactly once. It returns their number.
func checkTransactionResults(t *testing.T, h *history, p *clientPlayer) (results int) {
	var story string
	for _, step := range h.Steps {
		story += step.Outcome + " "
	}
	want := map[string]int{}
	for _, txn := range p.transactions {
		if txn.scripted { // the scene's first step has run it
			continue
		}
		for _, read := range txn.reads {
			want[fmt.Sprintf("reads %s = %s", read.key, read.value)]++
		}
		if txn.result != "" {
			want[fmt.Sprintf("gets “%s” for “Commit”", txn.result)]++
		}
	}
	for phrase, n := range want {
		shared := regexp.MustCompile(regexp.QuoteMeta(phrase) + `[^.]*\. The same goes`)
		assert.Equal(t, n, strings.Count(story, phrase)+len(shared.FindAllString(story, -1)), "%s in %s", phrase, story)
		results += n
	}
	return results
}

var answerPattern = regexp.MustCompile(`gets “[^”]*” from store \d`)

func TestWinNamesTheHarm(t *testing.T) {
	const harm = `class="harm">([^<]*)`
	assert.Equal(t, "Nodes 1 and 3 both became leader in term 2.",
		find(t, boardOfSolution(t, "2ac-forgotten-vote", 4), harm))
	assert.Contains(t, find(t, boardOfSolution(t, "4b-missing-update", 8), harm), "The counter is 8.")
	assert.Contains(t, find(t, boardOfSolution(t, "4b-nobody-on-call", 5), harm), "No doctor is on call.")
}

func TestFigure8PassesItsMilestonesInOrder(t *testing.T) {
	for moves, want := range map[int]int{5: 0, 6: 1, 12: 1, 13: 2, 18: 2, 19: 3} {
		passed := strings.Count(boardOfSolution(t, "2ab-earlier-term", moves), `class="passed"`)
		assert.Equal(t, want, passed, "after %d moves", moves)
	}
}

func TestLabelNamesTheReceiver(t *testing.T) {
	assert.Contains(t, boardAfter(t, "2ac-forgotten-vote", ""), ">Vote request</b> to node 2 ")
}

func TestRefusedVoteSaysWhy(t *testing.T) {
	const refusal = `>Vote refused</b> to node \d <small>term \d+: ([^<]*)`
	for _, c := range []struct{ challenge, moves, want string }{
		{"2ac-forgotten-vote", "deliver_3-1_Vote_1", "node 1 has voted for itself"},
		{"2ac-forgotten-vote", "deliver_3-2_Vote_1", "node 2 has voted for node 1"},
		{"2ac-forgotten-vote", "deliver_3-2_Vote_1 campaign_2", "node 2 has voted for node 1"}, // when it refused
		{"2aa-short-log", "write_1 deliver_1-2_App_1 campaign_3 deliver_3-2_Vote_1",
			"node 2 has a more up-to-date log"},
	} {
		assert.Equal(t, c.want, find(t, boardAfter(t, c.challenge, c.moves), refusal), c.moves)
	}
}

func TestCandidateShowsEachVoterOnce(t *testing.T) {
	board := boardAfter(t, "2aa-counted-twice", "duplicate_5-4_Vote_1 settle")
	assert.Equal(t, "votes from 5 and 4; a leader needs 3", find(t, board, `"node 5".*?aria-label="(votes[^"]*)`))
}

func TestMessageKeepsItsSlotAndAReplyTakesTheFreeOne(t *testing.T) {
	board := boardAfter(t, "2ac-forgotten-vote", "deliver_3-1_Vote_1")
	assert.Equal(t, "0", find(t, board, `Vote refused from node 1 to node 3"[^>]*--slot:(\d+)`))
	assert.Equal(t, "1", find(t, board, `Vote request from node 3 to node 2"[^>]*--slot:(\d+)`))
}

func TestChosenOneOfTwoEqualMessagesLeavesItsSlot(t *testing.T) {
	board := boardAfter(t, "2ac-forgotten-vote", "duplicate_3-1_Vote_1 drop_3-1_Vote_1")
	assert.Equal(t, "2", find(t, board, `Vote request from node 3 to node 1"[^>]*--slot:(\d+)`))
}

func TestEachButtonHasAChineseLabel(t *testing.T) {
	chinese, err := scene.ReadTranslation(os.DirFS(root), scene.Labels, "zh")
	require.NoError(t, err)
	englishButton := regexp.MustCompile(`<button[^>]*>[ -;=-~]+</button>`) // a message's button has tags inside
	for _, player := range []string{"raft", "logs", "regions", "keys"} {
		for _, start := range startsOf(t, player) {
			start.Translation = chinese
			require.Empty(t, englishButton.FindAllString(answer(start).HTML, -1))
		}
	}
}
