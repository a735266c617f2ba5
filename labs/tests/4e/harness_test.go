// The harness that runs scripts against a lockwait.Queue. A transaction is identified by its start
// timestamp. When a lock is released, the queue wakes one request and reserves the key for that
// request's transaction. The commands are:
//
//	add 1 20 a 10    request 1, from transaction 20, waits for key a, which transaction 10 holds
//	locked a 30      transaction 30 has locked a
//	released a       the lock on key a is released
//	remove 1         request 1 leaves
//	reserved a       which transaction is key a reserved for? 0 means none
//	waits            which requests are waiting? "20>10:a" means transaction 20 waits for 10 on key a
//
// The word "first" at the end of an add means that the transaction doesn't hold any locks yet.

package stage4e_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/txn/lockwait"
)

// harness is a queue under test.
type harness struct {
	explain.History
	queue *lockwait.Queue
	added map[uint64]lockwait.Wait // every request passed to Add, by ID
}

func newHarness(t testing.TB, rule explain.Rule) *harness {
	return &harness{
		History: explain.History{T: t, Rule: rule},
		queue:   lockwait.New(),
		added:   map[uint64]lockwait.Wait{},
	}
}

// play runs a script against an empty queue. Each line is a command, followed by "->" and its
// result if it has one.
func play(t *testing.T, rule explain.Rule, script string) {
	t.Helper()
	h := newHarness(t, rule)
	for _, line := range strings.Split(script, "\n") {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			command, want, _ := strings.Cut(line, "->")
			h.expect(strings.TrimSpace(command), cmp.Or(strings.TrimSpace(want), "ok"))
		}
	}
}

// expect runs a command, checks that its result is one of wants, and returns the result.
func (h *harness) expect(command string, wants ...string) string {
	h.T.Helper()
	h.Logf("%s", command)
	got := h.do(strings.Fields(command))
	rule := h.Rule
	if strings.HasPrefix(command, "remove") { // a rule requires only that the lock is passed on
		rule = explain.NoRule
		if got == "wakes none" {
			rule = passedOn
		}
	}
	h.Citing(rule).Check(slices.Contains(wants, got), strings.Join(wants, " or "), "%s", got)
	return got
}

// do runs the command given by words and returns its result as text.
func (h *harness) do(words []string) string {
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(words[i], 10, 64)
		return n
	}
	switch words[0] {
	case "add":
		w := lockwait.Wait{
			ID:       number(1),
			StartTS:  number(2),
			Key:      []byte(words[3]),
			LockedBy: number(4),
			Tag:      []byte(words[1]),
			First:    slices.Contains(words[5:], "first"),
		}
		h.added[w.ID] = w
		err := h.queue.Add(w)
		if deadlock, ok := errors.AsType[*lockwait.DeadlockError](err); ok {
			return "Deadlock(" + h.waitsText(deadlock.Cycle) + ")"
		}
		if err != nil {
			return explain.Error(err)
		}
	case "locked":
		h.queue.Locked([]byte(words[1]), number(2))
	case "released":
		return wakeText(h.queue.Released([]byte(words[1])))
	case "remove":
		return wakeText(h.queue.Remove(number(1)))
	case "reserved":
		return fmt.Sprint(h.queue.Reserved([]byte(words[1])))
	case "waits":
		return h.waitsText(h.queue.Waits())
	default:
		h.T.Fatalf("unknown command %q", words[0])
	}
	return "ok"
}

// wakeText formats the results of Queue.Released and Queue.Remove: "wakes 2" or "wakes none".
func wakeText(id uint64, ok bool) string {
	if !ok {
		return "wakes none"
	}
	return fmt.Sprint("wakes ", id)
}

// waitsText formats waits as in "20>10:a 30>10:a". It marks a wait whose ID and Tag don't match the
// request that was added.
func (h *harness) waitsText(waits []lockwait.Wait) string {
	var texts []string
	for _, w := range waits {
		text := fmt.Sprintf("%d>%d:%s", w.StartTS, w.LockedBy, w.Key)
		if added := h.added[w.ID]; added.StartTS != w.StartTS || string(added.Tag) != string(w.Tag) {
			text += " (without its ID and Tag)"
		}
		texts = append(texts, text)
	}
	return cmp.Or(strings.Join(texts, " "), "none")
}
