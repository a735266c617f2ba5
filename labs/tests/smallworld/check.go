// Checking one state against the invariants listed in doc.go. A third client reads a copy of the
// regions after all locks have expired. What it reads at each timestamp forms the history, which
// must agree with what the two clients were told.

package smallworld

import (
	"cmp"
	"fmt"
	"strings"

	"tinykv/internal/explain"
)

// A run may advance the clock by one hour so that locks expire. The two clients get timestamps just
// above firstTS before the jump and just above the constant hour after it. All of these are below
// lastTS. The third client's timestamps start at endTS.
const (
	firstTS = 9
	ticks   = 64 // more than the number of timestamps the clients get
	lastTS  = hour + ticks
	endTS   = 2 * hour
)

// The third client reads at ticks, which number the timestamps without the one-hour gap.
const (
	firstTick = firstTS
	lastTick  = 2 * ticks
)

// tickTS returns the timestamp for a tick. The first ticks map to the timestamps before the hour
// passes, and the rest to those after it.
func tickTS(tick int) uint64 {
	if tick >= ticks {
		return uint64(hour + tick - ticks)
	}
	return uint64(tick)
}

// history is what the third client reads.
type history struct {
	versions [len(allKeys)][]version // each key's versions, oldest first
	err      error
}

// version records that a key has a value from a given timestamp onwards.
type version struct {
	ts    uint64
	value string
}

// valueAt returns a key's value at a timestamp, or "" if it has none. key is an index into allKeys.
func (h history) valueAt(key int, ts uint64) (value string) {
	for _, v := range h.versions[key] {
		if v.ts <= ts {
			value = v.value
		}
	}
	return value
}

// commitOf returns the timestamp at which a client wrote a key, or 0.
func (h history) commitOf(client, key int) uint64 {
	for _, v := range h.versions[key] {
		if v.value == names[client] { // a client writes its name as the value
			return v.ts
		}
	}
	return 0
}

func (h history) String() string {
	var parts []string
	for key, versions := range h.versions {
		for _, v := range versions[1:] { // the first version is the old value
			parts = append(parts, fmt.Sprintf("%c=%s from %s on", allKeys[key], cmp.Or(v.value, "none"), TS(v.ts)))
		}
	}
	return "later reads find " + cmp.Or(strings.Join(parts, ", "), "only the old values")
}

// values holds one value per key.
type values [len(allKeys)]string

// valuesOf returns a map's values in the order of allKeys.
func valuesOf(byKey map[string]string) (v values) {
	for i := range v {
		v[i] = byKey[allKeys[i:i+1]]
	}
	return v
}

// keyIndex returns the index of a key in allKeys.
func keyIndex(letter byte) int { return strings.IndexByte(allKeys, letter) }

// reader is the third client.
type reader struct {
	network *alone
	history history
}

// read reads all keys at a tick's timestamp.
func (r *reader) read(tick int) values {
	r.network.calls = 0
	got, err := r.network.Protocol.Read(r.network, tickTS(tick), strings.Split(allKeys, ""))
	r.history.err = cmp.Or(r.history.err, err)
	return valuesOf(got)
}

// bisect finds the versions between two ticks by binary search and adds them to the history. The
// last two arguments are the keys' values at those ticks. If they are equal, bisect assumes that
// there is no version in between, because a replaced value never comes back.
func (r *reader) bisect(from, to int, first, last values) {
	middle := (from + to) / 2
	if first != last && middle > from {
		between := r.read(middle)
		r.bisect(from, middle, first, between)
		r.bisect(middle, to, between, last)
		return
	}
	for key := range last {
		if first[key] != last[key] {
			r.history.versions[key] = append(r.history.versions[key], version{tickTS(to), last[key]})
		}
	}
}

// historyOf has the third client read the regions and returns what it finds. Results are cached in
// s.histories.
func (s *search) historyOf(all [regions]*region) history {
	if h, known := s.histories[all]; known {
		return h
	}
	r := &reader{network: &alone{search: s, regions: all, clock: endTS}}

	// The first read resolves all locks. States that resolve to the same regions share a history.
	newest := r.read(lastTick)
	ended := r.network.regions
	if h, known := s.histories[ended]; known && r.history.err == nil {
		knownNewest := values{h.valueAt(0, lastTS), h.valueAt(1, lastTS)}
		if newest == knownNewest {
			s.histories[all] = h
			return h
		}
	}

	oldest := r.read(firstTick)
	for key, value := range oldest {
		r.history.versions[key] = []version{{firstTS, value}}
	}
	r.bisect(firstTick, lastTick, oldest, newest)
	s.histories[all] = r.history
	if r.history.err == nil {
		s.histories[ended] = r.history
	}
	return r.history
}

// violation is an invariant that doesn't hold.
type violation struct {
	rule      explain.Rule
	want, got string
}

// violates returns a violation with the history as its evidence.
func (h history) violates(rule explain.Rule, format string, args ...any) *violation {
	return &violation{rule, fmt.Sprintf(format, args...), h.String()}
}

// check returns the first violation in a state, or nil.
func (s *search) check(st *state) *violation {
	h := s.historyOf(st.regions)
	if h.err != nil {
		const want = "the third client can read, because all locks have expired"
		return &violation{s.rules.Ends, want, explain.Error(h.err)}
	}
	a := h.versions[0][0].value // the oldest value of key a
	b := h.versions[1][0].value
	if a != "old" || b != "old" {
		got := fmt.Sprintf("a=%s b=%s", a, b)
		return &violation{s.rules.Snapshot, "a and b have their old values before both transactions", got}
	}
	for i := range clients {
		if len(st.clients[i].inputs) > maxCalls {
			return &violation{s.rules.Ends, names[i] + " terminates", "it keeps running"}
		}
		if broken := s.checkClient(st, h, i); broken != nil {
			return broken
		}
	}
	return s.checkWrites(st, h)
}

// commitTS returns the timestamp at which a client wrote its first key, or 0.
func (s *search) commitTS(h history, client int) uint64 {
	writes := s.Clients[client].Writes
	if writes == "" {
		return 0
	}
	return h.commitOf(client, keyIndex(writes[0]))
}

// checkClient compares what a client knows with the history.
func (s *search) checkClient(st *state, h history, client int) *violation {
	who := names[client]
	program := s.Clients[client]
	knows := st.clients[client].knows
	commitTS := s.commitTS(h, client)
	for _, letter := range []byte(program.Writes) {
		ts := h.commitOf(client, keyIndex(letter))
		notAboveStart := ts > 0 && ts <= knows.startTS
		if ts != commitTS || notAboveStart {
			return h.violates(s.rules.Atomic,
				"%s is committed on all its keys at one timestamp after its start, or on none", who)
		}
	}
	other := st.clients[1-client].knows
	switch {
	case knows.commitTS > 0 && commitTS != knows.commitTS:
		return h.violates(s.rules.Acknowledged, "%s is committed at %s, as it was told", who, TS(knows.commitTS))
	case knows.failure != "" && commitTS > 0:
		return h.violates(s.rules.Acknowledged, "%s is not committed, as it was told", who)
	case st.after[client] && other.commitTS > knows.startTS:
		return h.violates(s.rules.Snapshot,
			"%s sees the commit that was acknowledged before it began at %s", who, TS(knows.startTS))
	}
	for _, letter := range []byte(program.Reads) {
		key := keyIndex(letter)
		if knows.hasRead && knows.read[key] != h.valueAt(key, knows.startTS) {
			return h.violates(s.rules.Snapshot, "the snapshot at %s still has what %s read: %c=%s",
				TS(knows.startTS), who, letter, cmp.Or(knows.read[key], "none"))
		}
	}
	return nil
}

// checkWrites checks both clients' writes together.
func (s *search) checkWrites(st *state, h history) *violation {
	for key, versions := range h.versions {
		for _, v := range versions[1:] {
			if v.value != names[0] && v.value != names[1] {
				return h.violates(s.rules.Snapshot, "%c has only values written by a transaction", allKeys[key])
			}
		}
	}
	// Two committed transactions overlap if each committed after the other began.
	overlap := s.commitTS(h, 0) > st.clients[1].knows.startTS && s.commitTS(h, 1) > st.clients[0].knows.startTS
	if overlap && strings.ContainsAny(s.Clients[0].Writes, s.Clients[1].Writes) {
		return h.violates(s.rules.LostUpdate,
			"if two transactions write the same key and overlap in time, at most one of them commits")
	}
	return nil
}
