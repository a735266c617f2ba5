// The invariants.

package smallworld

import (
	"cmp"
	"fmt"
	"strings"
)

// The clients get timestamps from firstTS to lastTS. The third client gets them from endTS on.
const (
	firstTS = 9
	ticks   = 64 // more than the clients get in an hour
	lastTS  = hour + ticks
	endTS   = 2 * hour
)

// history is what the third client reads.
type history struct {
	versions [len(allKeys)][]version // the versions of each key, the oldest first
	err      error
}

// version says that a key has a value from a timestamp on.
type version struct {
	ts    uint64
	value string
}

func (h history) valueAt(key int, ts uint64) (value string) {
	for _, v := range h.versions[key] {
		if v.ts <= ts {
			value = v.value
		}
	}
	return value
}

// commitOf returns the timestamp at which a client has written a key, or 0.
func (h history) commitOf(client, key int) uint64 {
	for _, v := range h.versions[key] {
		if v.value == names[client] {
			return v.ts
		}
	}
	return 0
}

func (h history) String() string {
	var parts []string
	for key, versions := range h.versions {
		for _, v := range versions[1:] {
			parts = append(parts, fmt.Sprintf("%c=%s from %s on", allKeys[key], cmp.Or(v.value, "none"), TS(v.ts)))
		}
	}
	return "later reads find " + cmp.Or(strings.Join(parts, ", "), "only the old values")
}

// historyOf lets the third client read the regions. It bisects: no value comes back after it was
// replaced.
func (s *search) historyOf(all [regions]*region) history {
	h, known := s.histories[all]
	if known {
		return h
	}
	n := &alone{search: s, regions: all, clock: endTS}
	read := func(tick int) (values [len(allKeys)]string) {
		n.calls = 0
		got, err := s.Protocol.Read(n, tickTS(tick), strings.Split(allKeys, ""))
		for i := range values {
			values[i] = got[allKeys[i:i+1]]
		}
		h.err = cmp.Or(h.err, err)
		return values
	}
	newest := read(2 * ticks) // this ends all transactions, and many states end alike
	if ended, known := s.histories[n.regions]; known && h.err == nil && ended.valueAt(0, lastTS) == newest[0] &&
		ended.valueAt(1, lastTS) == newest[1] {
		s.histories[all] = ended
		return ended
	}
	ended := n.regions
	var bisect func(from, to int, first, last [len(allKeys)]string)
	bisect = func(from, to int, first, last [len(allKeys)]string) {
		if middle := (from + to) / 2; first != last && middle > from {
			values := read(middle)
			bisect(from, middle, first, values)
			bisect(middle, to, values, last)
			return
		}
		for key := range last {
			if first[key] != last[key] {
				h.versions[key] = append(h.versions[key], version{tickTS(to), last[key]})
			}
		}
	}
	oldest := read(firstTS)
	for key, value := range oldest {
		h.versions[key] = []version{{firstTS, value}}
	}
	bisect(firstTS, 2*ticks, oldest, newest)
	if s.histories[all] = h; h.err == nil {
		s.histories[ended] = h
	}
	return h
}

// tickTS numbers the timestamps that clients can get.
func tickTS(tick int) uint64 {
	if tick >= ticks {
		return uint64(hour + tick - ticks)
	}
	return uint64(tick)
}

// check returns what should hold in a state and what holds instead, or nothing.
func (s *search) check(st *state) (want, got string) {
	h := s.historyOf(st.regions)
	if h.err != nil {
		return "the third client can read, because all locks have expired", "error: " + h.err.Error()
	}
	if h.versions[0][0].value != "old" || h.versions[1][0].value != "old" {
		return "a and b have the old values before both transactions", fmt.Sprintf("a=%s b=%s",
			h.versions[0][0].value, h.versions[1][0].value)
	}
	var commits [clients]uint64
	for i, p := range s.Clients {
		who, k := names[i], st.clients[i].knows
		if len(st.clients[i].inputs) > maxCalls {
			return who + " comes to an end", "it goes on and on"
		}
		for j := range len(p.Writes) {
			ts := h.commitOf(i, int(p.Writes[j]-'a'))
			if j > 0 && ts != commits[i] || ts > 0 && ts <= k.startTS {
				return who + " is committed on all of its keys at one timestamp above its start, or on none", h.String()
			}
			commits[i] = ts
		}
		switch {
		case k.commitTS > 0 && commits[i] != k.commitTS:
			return fmt.Sprintf("%s is committed at %s, as it was told", who, TS(k.commitTS)), h.String()
		case k.failure != "" && commits[i] > 0:
			return who + " is not committed, because it was told so", h.String()
		case st.after[i] && st.clients[1-i].knows.commitTS > k.startTS:
			return fmt.Sprintf("%s sees the commit that was acknowledged before it began at %s",
				who, TS(k.startTS)), h.String()
		}
		for j := range len(p.Reads) {
			if key := int(p.Reads[j] - 'a'); k.hasRead && k.read[key] != h.valueAt(key, k.startTS) {
				return fmt.Sprintf("the snapshot at %s stays as %s has read it: %c=%s",
						TS(k.startTS), who, allKeys[key], cmp.Or(k.read[key], "none")),
					h.String()
			}
		}
	}
	for key, versions := range h.versions {
		for _, v := range versions[1:] {
			if v.value != names[0] && v.value != names[1] {
				return fmt.Sprintf("%c has only values that a transaction has written", allKeys[key]), h.String()
			}
		}
	}
	overlap := commits[0] > st.clients[1].knows.startTS && commits[1] > st.clients[0].knows.startTS
	if overlap && strings.ContainsAny(s.Clients[0].Writes, s.Clients[1].Writes) {
		return "at most one of two transactions commits if they write the same key and overlap in time", h.String()
	}
	return "", ""
}
