// The outcome of a move, in words. The game describes what happened to each row, and this file adds
// what happened in the network.

package scene

import (
	"fmt"
	"slices"
	"strings"
)

// outcome describes the result of move m, the last step of the run. There is a sentence for each
// row that changed or sent something, and rows with the same outcome share one. The row that the
// move reached comes first.
func (r *Run) outcome(m Move) string {
	var predicates []string
	rows := map[string][]string{} // by predicate
	for _, row := range r.Last().Rows {
		phrases := r.game.Changes(r.rowBefore(row.Name), row, r.Last().Messages)
		predicate := List(append(phrases, r.sentBy(row.Name, m.Flight)...))
		switch {
		case predicate == "" || rows[predicate] != nil:
		case row.Name == m.Flight.To:
			predicates = slices.Insert(predicates, 0, predicate)
		default:
			predicates = append(predicates, predicate)
		}
		rows[predicate] = append(rows[predicate], row.Name)
	}

	var sentences []string
	for _, predicate := range predicates {
		first, others := rows[predicate][0], rows[predicate][1:]
		sentences = append(sentences, sentence(subject(first)+" "+predicate))
		if len(others) > 0 {
			sentences = append(sentences, "The same goes for "+several(others)+".")
		}
	}
	sentences = append(sentences, r.losses()...)
	if slices.ContainsFunc(r.slots, func(s slot) bool { return s.isNew && s.equal(m.Flight) }) {
		sentences = append(sentences, fmt.Sprintf("One more “%s” is in flight.", m.Flight.Name))
	}
	if r.isCrowded() {
		sentences = append(sentences, fmt.Sprintf("Only the oldest %d messages are shown.", MaxFlights))
	}
	switch {
	case len(sentences) > 0:
		return strings.Join(sentences, " ")
	case r.Last().row(m.Row).Fault == "down": // its row shows no other fault
		return sentence(m.Row + " is down, so that takes effect when it restarts")
	}
	return "Nothing changes."
}

// rowBefore returns a row as it was before the last step. A row may show no boxes during a fault.
// In that case rowBefore uses the boxes from before the fault, so that a restart reports what was
// lost.
func (r *Run) rowBefore(name string) Row {
	earlier := r.Steps[:len(r.Steps)-1]
	row := earlier[len(earlier)-1].row(name)
	for _, step := range slices.Backward(earlier) {
		if old := step.row(name); old.Fault == "" || len(old.Boxes) > 0 {
			row.Boxes = old.Boxes
			break
		}
	}
	return row
}

// isCrowded reports whether the network may hold messages that have no slot.
func (r *Run) isCrowded() bool {
	return len(r.slots) >= MaxFlights && !slices.ContainsFunc(r.slots, slot.isFree)
}

// sentBy returns a phrase for each kind of message that a row has just sent. A copy of the chosen
// message is excluded because it comes from the network.
func (r *Run) sentBy(name string, chosen Flight) (phrases []string) {
	if r.isCrowded() {
		return nil // a message may be stale even if its slot hasn't seen it before
	}
	var kinds []string
	receivers := map[string][]string{} // by kind
	reasons := map[string]string{}     // by kind
	for _, s := range r.slots {
		if !s.isNew || s.From != name || s.equal(chosen) || slices.Contains(receivers[s.Name], s.To) {
			continue
		}
		if receivers[s.Name] == nil {
			kinds = append(kinds, s.Name)
		}
		receivers[s.Name] = append(receivers[s.Name], s.To)
		reasons[s.Name] = s.Reason
	}
	for _, kind := range kinds {
		phrase := fmt.Sprintf("sends “%s” to %s", kind, several(receivers[kind]))
		if reasons[kind] != "" && len(receivers[kind]) == 1 {
			phrase += ", because it " + reasons[kind]
		}
		phrases = append(phrases, phrase)
	}
	return phrases
}

// losses returns a sentence about the messages lost in the last step, if any.
func (r *Run) losses() []string {
	var lost []Message
	for _, m := range r.Last().Messages {
		if m.Fate == "lost" {
			lost = append(lost, m)
		}
	}
	switch len(lost) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("The message from %s to %s is lost.", lost[0].From, lost[0].To)}
	}
	// Name the row whose fault explains all the losses, if there is one.
	for _, row := range r.Last().Rows {
		isOthers := func(m Message) bool { return m.From != row.Name && m.To != row.Name }
		if row.Fault == "" || slices.ContainsFunc(lost, isOthers) {
			continue
		}
		var directions []string
		if slices.ContainsFunc(lost, func(m Message) bool { return m.To == row.Name }) {
			directions = append(directions, "to")
		}
		if slices.ContainsFunc(lost, func(m Message) bool { return m.From == row.Name }) {
			directions = append(directions, "from")
		}
		return []string{fmt.Sprintf("The messages %s %s are lost.", List(directions), row.Name)}
	}
	return []string{fmt.Sprintf("%d messages are lost.", len(lost))}
}

// subject returns a row's name as used in a sentence: "node 1" and "T1", but "the client".
func subject(name string) string {
	if strings.Contains(name, " ") || name != strings.ToLower(name) {
		return name
	}
	return "the " + name
}

// several formats row names as a list, such as "nodes 1, 2 and 3".
func several(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	kind, _, _ := strings.Cut(names[0], " ")
	var ids []string
	for _, name := range names {
		if id, ok := strings.CutPrefix(name, kind+" "); ok {
			ids = append(ids, id)
		}
	}
	if len(names) == 1 || len(ids) < len(names) {
		return List(names)
	}
	return kind + "s " + List(ids)
}

// List joins words as in "a, b and c". With multi-word phrases, it puts a comma before the "and".
func List(items []string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	and := " and "
	if strings.Contains(items[last-1], " ") {
		and = ", and "
	}
	return strings.Join(items[:last], ", ") + and + items[last]
}

// sentence capitalizes text and adds a full stop.
func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// votesInWords returns a string such as "votes from 4 and 5".
func votesInWords(voters []uint64) string {
	return "votes from " + List(strings.Fields(strings.Trim(fmt.Sprint(voters), "[]")))
}
