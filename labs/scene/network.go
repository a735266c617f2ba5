// A board's network: a lane below each card, and the messages in flight between the lanes.
// Positions are lane and slot numbers, which board.css turns into pixels and motion.

package scene

import (
	"fmt"
	"slices"
)

// MaxFlights is the maximum number of in-flight messages that a game offers moves for. Newer
// messages wait their turn.
const MaxFlights = 30

// Flight is a message in flight between two rows.
type Flight struct {
	From, To     string
	Name, Detail string
	Obstacle     string `json:",omitzero"` // why it can't arrive now; empty if it can
	Reason       string `json:",omitzero"` // why the sender refuses, such as "has voted for node 1"
	Serial       int    // distinguishes equal messages
}

func (f Flight) equal(other Flight) bool {
	return f.From == other.From && f.To == other.To && f.Name == other.Name && f.Detail == other.Detail
}

// description returns what the message says and, for a refusal, the reason.
func (f Flight) description() string {
	if f.Reason == "" {
		return f.Detail
	}
	return fmt.Sprintf("%s: %s %s", f.Detail, f.From, f.Reason)
}

// slot is one line in the network. The zero value is a free slot.
type slot struct {
	Flight
	isNew bool // the message was sent by the last move
}

func (s slot) isFree() bool { return s == slot{} }

// place assigns slots to the messages in the offered moves. An existing message keeps its slot, and
// a new one takes the first free slot. As a result, buttons never move, and a reply often replaces
// its request. chosen is the old slot that the last move acted on, or -1.
func place(old []slot, chosen int, offered []Move) []slot {
	var waiting []Flight
	for _, m := range offered {
		if m.Flight != (Flight{}) && !slices.Contains(waiting, m.Flight) {
			waiting = append(waiting, m.Flight)
		}
	}

	slots := make([]slot, len(old))
	keep := func(i int) {
		if n := slices.IndexFunc(waiting, old[i].equal); n >= 0 {
			slots[i].Flight = waiting[n]
			waiting = slices.Delete(waiting, n, n+1)
		}
	}
	for i := range old {
		if i != chosen {
			keep(i)
		}
	}
	if chosen >= 0 {
		keep(chosen) // last, because among equal messages the chosen one is the one that left
	}

	for _, f := range waiting {
		free := slices.IndexFunc(slots, slot.isFree)
		if free < 0 {
			free = len(slots)
			slots = append(slots, slot{})
		}
		slots[free] = slot{Flight: f, isNew: true}
	}
	return slots
}

// lane returns the number of the lane below a card.
func (b board) lane(name string) int {
	return slices.IndexFunc(b.Last().Rows, func(r Row) bool { return r.Name == name })
}

func (b board) addNetwork(c *canvas) {
	c.add(`<div class="network" role="group" aria-label="Messages in flight"><div style="--slots:%v">`, len(b.slots))
	for i, r := range b.Last().Rows {
		c.add(`<i class="lane" style="--to:%v" data-fault="%v"></i>`, i, r.Fault)
	}
	for i, s := range b.slots {
		if !s.isFree() {
			b.addFlight(c, i, s)
		}
	}
	if len(b.Offered) > 0 && !slices.ContainsFunc(b.slots, func(s slot) bool { return !s.isFree() }) {
		c.add(`<p class="quiet">No messages in flight.`)
		if b.challenge.Goal != "" && b.moves > 0 {
			c.add(`<br>Stuck? Undo, or reset.`)
		}
		c.add(`</p>`)
	}
	if b.moves > 0 {
		b.addArrivals(c)
	}
	c.add(`</div></div>`)
}

// addFlight adds a message on its arrow. The message itself is the button that delivers it.
func (b board) addFlight(c *canvas, i int, s slot) {
	from, to := b.lane(s.From), b.lane(s.To)
	c.add(`<div class="flight" role="group" aria-label="%v from %v to %v" `, s.Name, s.From, s.To)
	c.add(`style="--from:%v;--to:%v;--slot:%v" data-new="%v" data-leftward="%v" data-blocked="%v">`,
		from, to, i, s.isNew, to < from, s.Obstacle != "")
	c.add(`<i class="wire"></i><i class="envelope"></i><div class="label">`)

	moves := slices.DeleteFunc(slices.Clone(b.Offered), func(m Move) bool { return m.Flight != s.Flight })
	if s.Obstacle == "" {
		deliver := moves[0]
		moves = moves[1:]
		c.add(`<button class="letter" data-move="%v" title="%v"><span class="spoken">%v </span>`,
			MoveID(deliver.Command), deliver.Sentence, deliver.Label)
		c.add(`<b translate="no">%v</b> to %v <small>%v</small></button>`, s.Name, subject(s.To), s.description())
	} else {
		c.add(`<span class="letter" title="%v"><b translate="no">%v</b> to %v <small>%v</small></span>`,
			s.description(), s.Name, subject(s.To), s.Obstacle)
	}
	for _, m := range moves {
		b.addButton(c, m)
	}
	c.add(`</div></div>`)
}

// addArrivals adds an envelope for each message that the last move delivered or lost. An envelope
// is visible only while it is moving. The message the reader chose starts from its slot.
func (b board) addArrivals(c *canvas) {
	const slotsInSight = 3
	order := 0
	for _, m := range b.Last().Messages {
		if m.From == m.To || order == maxArrows {
			continue
		}
		from, to := float64(b.lane(m.From)), float64(b.lane(m.To))
		line := order % slotsInSight
		if b.chosen >= 0 {
			line = b.chosen
			if order == 0 {
				from = (from + to) / 2
			}
		}
		c.add(`<i class="envelope arrival" style="--from:%v;--to:%v;--slot:%v;--order:%v" data-fate="%v"></i>`,
			from, to, line, order, m.Fate)
		order++
	}
}
