// What a move did to a row, in words: the Changes method of each scene.Game. A phrase follows its
// row's name, as "commits 3/2" follows "Node 1".

package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/scene"
)

// Changes implements scene.Game.
func (*raftPlayer) Changes(old, now scene.Row, messages []scene.Message) []string {
	phrases := slices.Concat(statusChanges(old, now), voteChanges(old, now), logChanges(old, now))
	if len(phrases) == 0 {
		phrases = matchChanges(old, now)
	}
	return append(phrases, reports(now.Name, messages)...)
}

// Changes implements scene.Game.
func (p *storePlayer) Changes(old, now scene.Row, messages []scene.Message) []string {
	phrases := statusChanges(old, now)
	switch {
	case now.Name == "client":
		return p.news[now.Name]
	case now.Fault == "down": // the row shows nothing else
	case p.showLogs:
		phrases = slices.Concat(phrases, logChanges(old, now), dataChanges(old, now))
	default:
		phrases = append(phrases, regionChanges(old, now)...)
	}
	return append(phrases, reports(now.Name, messages)...)
}

// Changes implements scene.Game.
func (p *clientPlayer) Changes(old, now scene.Row, messages []scene.Message) []string {
	if strings.HasPrefix(now.Name, "key ") {
		return append(keyChanges(old, now), reports(now.Name, messages)...)
	}
	phrases := append(statusChanges(old, now), p.news[now.Name]...)
	if len(phrases) == 0 { // the reply only advanced the call to its next request
		for _, m := range messages {
			if m.To == now.Name && m.From != m.To && m.Fate == "" {
				phrases = append(phrases, fmt.Sprintf("gets “%s”", m.Text))
			}
		}
	}
	return append(phrases, reports(now.Name, messages)...)
}

// statusChanges describes changes to a row's fault, role, term and votes.
func statusChanges(old, now scene.Row) (phrases []string) {
	switch {
	case old.Fault == now.Fault:
	case old.Fault == "down":
		return []string{"is up again"}
	case now.Fault == "":
		phrases = append(phrases, "is reconnected")
	default:
		return []string{"is " + now.Fault}
	}
	switch isNew := old.Role != now.Role || old.Term != now.Term; {
	case isNew && now.Role == "leader":
		return append(phrases, fmt.Sprint("becomes leader of term ", now.Term))
	case isNew && now.Role == "candidate", old.Role != now.Role:
		return append(phrases, fmt.Sprintf("becomes a %s in term %d", now.Role, now.Term))
	case isNew:
		return append(phrases, fmt.Sprint("moves on to term ", now.Term))
	case now.Role == "candidate" && len(now.Votes) > len(old.Votes):
		return append(phrases, fmt.Sprintf("has %d of the %d votes it needs", len(now.Votes), now.Quorum))
	}
	return phrases
}

// voteChanges describes a node's vote for another node, and whether a vote survived a restart.
func voteChanges(old, now scene.Row) []string {
	candidate, hasVoted := strings.CutPrefix(now.Note, votedFor)
	isNew := old.Note != now.Note || old.Term != now.Term
	switch {
	case hasVoted && isNew && "node "+candidate != now.Name:
		return []string{"votes for node " + candidate}
	case hasVoted && !isNew && old.Fault == "down" && now.Fault != "down":
		return []string{"remembers its vote for node " + candidate}
	case strings.HasPrefix(old.Note, votedFor) && now.Note == "" && old.Term == now.Term:
		return []string{"has forgotten its vote"}
	}
	return nil
}

// matchChanges describes what a leader has learned about its followers' logs.
func matchChanges(old, now scene.Row) (phrases []string) {
	oldList, led := strings.CutPrefix(old.Note, matchByNode)
	newList, leads := strings.CutPrefix(now.Note, matchByNode)
	before, after := strings.Fields(oldList), strings.Fields(newList)
	if !led || !leads || len(before) != len(after) {
		return nil
	}
	for i, match := range after {
		if match != before[i] {
			phrases = append(phrases, fmt.Sprintf("learns that node %d has its log up to index %s", i+1, match))
		}
	}
	return phrases
}

// logChanges describes the entries that a log has lost, gained and committed.
func logChanges(old, now scene.Row) (phrases []string) {
	var lost, appended, committed []string
	compacted := 0 // the first index that isn't compacted
	for _, b := range now.Boxes {
		before, existed := boxNamed(old, b.Lines[0])
		if b.Look == scene.Faint {
			compacted = b.To
			if before.To != b.To {
				phrases = append(phrases, "has a snapshot "+b.Lines[1])
			}
			continue
		}
		if !existed {
			appended = append(appended, b.Lines[0])
		}
		if b.Look == scene.Filled && before.Look != scene.Filled {
			committed = append(committed, b.Lines[0])
		}
	}
	for _, b := range old.Boxes {
		if _, exists := boxNamed(now, b.Lines[0]); !exists && b.From >= compacted {
			lost = append(lost, b.Lines[0])
		}
	}
	return slices.Concat(phrases, phrase("loses", lost), phrase("appends", appended), phrase("commits", committed))
}

// phrase returns a verb with its objects, or nothing if there are none.
func phrase(verb string, objects []string) []string {
	if len(objects) == 0 {
		return nil
	}
	return []string{verb + " " + scene.List(objects)}
}

// boxNamed returns the row's box whose first line is name.
func boxNamed(r scene.Row, name string) (box scene.Box, ok bool) {
	i := slices.IndexFunc(r.Boxes, func(b scene.Box) bool { return b.Lines[0] == name })
	if i < 0 {
		return scene.Box{}, false
	}
	return r.Boxes[i], true
}

// dataInNote matches the data in a store's note. Its group captures the pairs.
var dataInNote = regexp.MustCompile(`data: ([^;]*)`)

// dataChanges describes a store's data in the logs view.
func dataChanges(old, now scene.Row) []string {
	before, after := dataInNote.FindStringSubmatch(old.Note), dataInNote.FindStringSubmatch(now.Note)
	if before == nil || after == nil || before[1] == after[1] {
		return nil
	}
	return []string{"now holds " + after[1]}
}

// regionRoles maps the look of a region's box to the peer's role.
var regionRoles = map[scene.Look]string{
	scene.Filled: "leads", scene.Outlined: "follows in", scene.Dashed: "is a learner in", scene.Faint: "knows",
}

// regionChanges describes the regions on a store, or those known to the scheduler.
func regionChanges(old, now scene.Row) (phrases []string) {
	const epochLine, dataLine = 1, 2
	for _, b := range now.Boxes {
		name := b.Lines[0]
		before, existed := boxNamed(old, name)
		if !existed {
			phrases = append(phrases, fmt.Sprintf("gets %s with %s", name, keysInWords(b.Place)))
			continue
		}
		if before.Look != b.Look {
			phrases = append(phrases, fmt.Sprintf("now %s %s", regionRoles[b.Look], name))
		}
		switch {
		case before.Place != b.Place:
			phrases = append(phrases, fmt.Sprintf("now has %s in %s", keysInWords(b.Place), name))
		case before.Lines[epochLine] != b.Lines[epochLine]:
			phrases = append(phrases, fmt.Sprintf("has %s at %s", name, b.Lines[epochLine]))
		case len(b.Lines) > dataLine && !slices.Equal(before.Lines, b.Lines):
			phrases = append(phrases, fmt.Sprintf("now holds %s in %s", b.Lines[dataLine], name))
		}
	}
	for _, b := range old.Boxes {
		if _, exists := boxNamed(now, b.Lines[0]); !exists {
			phrases = append(phrases, "no longer has "+b.Lines[0])
		}
	}
	return phrases
}

// keysInWords describes a range such as ["g", end) in words.
func keysInWords(place string) string {
	start, end, _ := strings.Cut(strings.Trim(strings.ReplaceAll(place, `"`, ""), "[)"), ", ")
	switch {
	case start == "" && end == "end":
		return "all keys"
	case start == "":
		return "the keys before " + end
	case end == "end":
		return "the keys from " + start + " on"
	}
	return fmt.Sprintf("the keys from %s up to but excluding %s", start, end)
}

// keyChanges describes a key's versions and lock.
func keyChanges(old, now scene.Row) (phrases []string) {
	has := func(r scene.Row, b scene.Box) bool {
		return slices.ContainsFunc(r.Boxes, func(other scene.Box) bool { return slices.Equal(other.Lines, b.Lines) })
	}
	for _, b := range now.Boxes {
		switch {
		case has(old, b):
		case b.Look == scene.Filled:
			phrases = append(phrases, "commits the value "+b.Lines[0])
		case b.Look == scene.Dashed:
			phrases = append(phrases, fmt.Sprintf("gets a lock (%s)", strings.Join(b.Lines, ", ")))
		default:
			phrases = append(phrases, "gets a rollback record")
		}
	}
	isLock := func(b scene.Box) bool { return b.Look == scene.Dashed }
	if slices.ContainsFunc(old.Boxes, isLock) && !slices.ContainsFunc(now.Boxes, isLock) {
		phrases = append(phrases, "is unlocked")
	}
	return phrases
}

// resultInWords describes a result in a transaction's row, such as "Commit → ok".
func resultInWords(result string) string {
	request, answer, isAnswer := strings.Cut(result, " → ")
	switch {
	case strings.HasPrefix(request, "reads "):
		return request + " = " + answer
	case isAnswer:
		return fmt.Sprintf("gets “%s” for “%s”", answer, request)
	case strings.HasPrefix(result, "began at"):
		return strings.Replace(result, "began at", "begins at timestamp", 1)
	case result == inCommit:
		return "starts committing"
	case strings.HasPrefix(result, "the read"):
		return "reports that " + result
	}
	return result
}

// saidAlready matches events that only restate the move, a change to the row, or a violation.
var saidAlready = regexp.MustCompile(`^(crash|restart|propose|read \d+$|times out|the power fails|starts|log sync|` +
	`dies|begins|waits for|invalid message)`)

// reports describes the other events at a row, such as a refusal.
func reports(name string, messages []scene.Message) (phrases []string) {
	for _, m := range messages {
		if m.From == name && m.To == name && !saidAlready.MatchString(m.Text) {
			phrases = append(phrases, fmt.Sprintf("reports “%s”", m.Text))
		}
	}
	return phrases
}
