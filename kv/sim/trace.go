// Traces: the decisions of a run as text, one per line. The event log follows in comments:
//
//	# trace of sim, version 1
//	# test: ./kv/sim TestSeeds/three
//	# scenario: three
//	# seed: 17
//	0.000 start 1
//	#        12.031  s1 sends 1->2 PreVote t6 log ends 5/5
//	3.117 call 1 of 0 put 0,4 at 2 for 23.000
//	14.200 crash 2 within WriteLog 1
//	15.100 cut 1->2
//	15.100 delay 2->1 for 30.0
//	15.100 network loss 10 duplicates 20 delays 100
//	16.000 disk 2 log full
//	16.500 hold 3 messages of 2 for 80.000
//	17.000 transfer region 1 at 2 to 3
//	18.000 split region 1 at 2 keys 3,4 ids 100011
//	19.000 merge region 1 at 2 into 100011
//	20.000 replace region 2 at 1 from 3 to 4
//	21.000 check region 2 at 1
//	40.000 liveness without 3
//	# failure: one-answer: ...
//
// Times are in ticks. Lines may be removed, moved and added; a replay skips decisions that don't
// apply. The seed determines everything else: how long messages and syncs take, which messages are
// lost, what a crash loses.

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const traceHeader = "# trace of sim, version 1"

// Trace is the content of a trace file.
type Trace struct {
	Test      string // package and name of the test, as go test expects them
	Scenario  string // the scenario of that test
	Seed      uint64
	Failure   string // the broken invariant, or ""
	Decisions []Decision
}

// Format returns the trace as text.
func (t *Trace) Format() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n# test: %s\n", traceHeader, t.Test)
	if t.Scenario != "" {
		fmt.Fprintf(&b, "# scenario: %s\n", t.Scenario)
	}
	fmt.Fprintf(&b, "# seed: %d\n", t.Seed)
	for i := range t.Decisions {
		d := &t.Decisions[i]
		fmt.Fprintf(&b, "%s %s\n", formatTicks(d.At), d)
		for _, line := range d.Log {
			fmt.Fprintf(&b, "#   %s\n", strings.ReplaceAll(line, "\n", "\n#   "))
		}
	}
	if t.Failure != "" {
		fmt.Fprintf(&b, "# failure: %s\n", strings.ReplaceAll(t.Failure, "\n", "\n#     "))
	}
	return b.String()
}

// formatTicks formats a time exactly, with up to eight decimals.
func formatTicks(d time.Duration) string {
	s := fmt.Sprintf("%d.%08d", d/tick, d%tick)
	return s[:len(s)-5] + strings.TrimRight(s[len(s)-5:], "0")
}

func parseTicks(s string) (time.Duration, error) {
	whole, fraction, _ := strings.Cut(s, ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	f, err2 := strconv.ParseInt((fraction + "00000000")[:8], 10, 64)
	return time.Duration(n)*tick + time.Duration(f), errors.Join(err, err2)
}

// String formats a decision without its time.
func (d *Decision) String() string {
	s := verbNames[d.Verb]
	switch d.Verb {
	case VerbCut:
		return fmt.Sprintf("%s %d->%d", s, d.Store, d.To)
	case VerbDelay:
		return fmt.Sprintf("%s %d->%d for %s", s, d.Store, d.To, formatTicks(d.For))
	case VerbHeal:
		return s
	case VerbNetwork:
		return fmt.Sprintf("%s loss %d duplicates %d delays %d", s, d.Keys[0], d.Keys[1], d.Keys[2])
	case VerbLiveness:
		if len(d.Keys) > 0 {
			s += " without " + joinKeys(d.Keys)
		}
		return s
	case VerbCall:
		return fmt.Sprintf("%s %d of %d %s %s at %d for %s", s, d.Value, d.Client, d.What, joinKeys(d.Keys), d.Store,
			formatTicks(d.For))
	case VerbTransferLeader:
		return fmt.Sprintf("%s region %d at %d to %d", s, d.Region, d.Store, d.To)
	case VerbChangePeer:
		return fmt.Sprintf("%s region %d at %d %s %d on %d", s, d.Region, d.Store, d.What, d.Value, d.To)
	case VerbReplaceVoter:
		return fmt.Sprintf("%s region %d at %d from %d to %d", s, d.Region, d.Store, d.Value, d.To)
	case VerbCheck:
		return fmt.Sprintf("%s region %d at %d", s, d.Region, d.Store)
	case VerbSplit:
		return fmt.Sprintf("%s region %d at %d keys %s ids %d", s, d.Region, d.Store, joinKeys(d.Keys), d.Value)
	case VerbMerge:
		return fmt.Sprintf("%s region %d at %d into %d", s, d.Region, d.Store, d.Value)
	}
	s += fmt.Sprintf(" %d", d.Store)
	switch d.Verb {
	case VerbCrash:
		if d.Count > 0 {
			name := d.What
			if name == "" {
				name = "any"
			}
			s += fmt.Sprintf(" %s %s %d", d.Where, name, d.Count)
		}
	case VerbPause, VerbStall, VerbJump:
		if d.What != "" {
			s += " before " + d.What
		}
		s += " for " + formatTicks(d.For)
	case VerbHold:
		if s += " " + d.What; d.Region != 0 {
			s += fmt.Sprintf(" of %d", d.Region)
		}
		s += " for " + formatTicks(d.For)
	case VerbDisk:
		s += " " + d.What + " " + d.Where
	case VerbFlip, VerbForge, VerbDrift:
		s += " " + d.What
	}
	return s
}

func joinKeys(keys []int) string {
	var parts []string
	for _, key := range keys {
		parts = append(parts, strconv.Itoa(key))
	}
	return strings.Join(parts, ",")
}

// ParseTrace parses a trace, which may have been edited.
func ParseTrace(text string) (Trace, error) {
	var t Trace
	if !strings.HasPrefix(text, traceHeader+"\n") {
		return t, fmt.Errorf("not a trace: the first line is not %q", traceHeader)
	}
	n := 0
	for line := range strings.Lines(text) {
		n++
		line = strings.TrimSpace(line)
		if err := t.parseLine(line); err != nil {
			return t, fmt.Errorf("line %d of the trace: %w: %q", n, err, line)
		}
	}
	slices.SortStableFunc(t.Decisions, func(a, b Decision) int { return int(a.At - b.At) })
	return t, nil
}

func (t *Trace) parseLine(line string) (err error) {
	for key, field := range map[string]*string{"test": &t.Test, "scenario": &t.Scenario, "failure": &t.Failure} {
		if value, ok := strings.CutPrefix(line, "# "+key+": "); ok {
			*field = value
		}
	}
	if value, ok := strings.CutPrefix(line, "# seed: "); ok {
		t.Seed, err = strconv.ParseUint(value, 10, 64)
	}
	words := strings.Fields(line)
	if err != nil || len(words) == 0 || line[0] == '#' {
		return err
	}
	d, err := parseDecision(words)
	if len(t.Decisions) > 0 && d.At == 0 {
		d.At = t.Decisions[len(t.Decisions)-1].At // the time was omitted
	}
	t.Decisions = append(t.Decisions, d)
	return err
}

var errSyntax = errors.New("invalid decision")

func parseDecision(words []string) (Decision, error) {
	p := &traceParser{words: words}
	var d Decision
	if at, err := parseTicks(words[0]); err == nil {
		d.At = at
		p.words = words[1:]
	}
	verb := slices.Index(verbNames[:], p.word())
	if verb <= 0 {
		return d, errors.New("unknown decision")
	}
	d.Verb = Verb(verb)
	p.decision(&d)
	if p.failed || len(p.words) > 0 {
		return d, errSyntax
	}
	return d, nil
}

// traceParser parses the words of a line. After the first error it returns zero values.
type traceParser struct {
	words  []string
	failed bool
}

func (p *traceParser) decision(d *Decision) {
	switch d.Verb {
	case VerbHeal:
	case VerbCut:
		p.link(d)
	case VerbDelay:
		p.link(d)
		d.For = p.duration()
	case VerbNetwork:
		for _, name := range []string{"loss", "duplicates", "delays"} {
			p.expect(name)
			d.Keys = append(d.Keys, int(p.number()))
		}
	case VerbLiveness:
		d.Keys = []int{}
		if len(p.words) > 0 {
			p.expect("without")
			d.Keys = p.keys()
		}
	case VerbCall:
		d.Value = p.number()
		p.expect("of")
		d.Client = int(p.number())
		d.What, d.Keys = p.oneOf(callNames[1:]...), p.keys()
		p.expect("at")
		d.Store = p.number()
		d.For = p.duration()
	case VerbTransferLeader, VerbChangePeer, VerbReplaceVoter, VerbCheck, VerbSplit, VerbMerge:
		p.expect("region")
		d.Region = p.number()
		p.expect("at")
		d.Store = p.number()
		p.aboutRegion(d)
	default:
		d.Store = p.number()
		p.aboutStore(d)
	}
}

// aboutRegion parses the words after a region and its store.
func (p *traceParser) aboutRegion(d *Decision) {
	switch d.Verb {
	case VerbReplaceVoter:
		p.expect("from")
		d.Value = p.number()
		fallthrough
	case VerbTransferLeader:
		p.expect("to")
		d.To = p.number()
	case VerbChangePeer:
		d.What = p.oneOf("add", "learner", "remove")
		d.Value = p.number()
		p.expect("on")
		d.To = p.number()
	case VerbSplit:
		p.expect("keys")
		d.Keys = p.keys()
		p.expect("ids")
		d.Value = p.number()
	case VerbMerge:
		p.expect("into")
		d.Value = p.number()
	}
}

func (p *traceParser) link(d *Decision) {
	from, to, ok := strings.Cut(p.word(), "->")
	p.failed = p.failed || !ok
	d.Store, d.To = p.parse(from), p.parse(to)
}

// aboutStore parses the words after a store.
func (p *traceParser) aboutStore(d *Decision) {
	switch d.Verb {
	case VerbCrash:
		if len(p.words) > 0 {
			d.Where = p.oneOf("before", "within")
			d.What = p.word()
			d.Count = int(p.number())
			if d.What == "any" {
				d.What = ""
			}
		}
	case VerbPause, VerbStall, VerbJump:
		if d.Verb == VerbStall && len(p.words) > 0 && p.words[0] == "before" {
			p.expect("before")
			d.What = p.word()
		}
		d.For = p.duration()
	case VerbHold:
		d.What = p.oneOf(holdMessages, holdStream, holdInstall, holdSync, holdApply, holdLookup)
		if d.What == holdMessages || d.What == holdStream {
			p.expect("of")
			d.Region = p.number()
		}
		d.For = p.duration()
	case VerbDisk:
		d.What = p.oneOf("log", "data")
		d.Where = p.oneOf("healthy", "slow", "full", "failing")
	case VerbFlip:
		d.What = p.oneOf("log", "data")
	case VerbDrift:
		d.What = p.oneOf("slow", "fast")
	case VerbForge:
		d.What = p.word()
	}
}

func (p *traceParser) word() string {
	if len(p.words) == 0 {
		p.failed = true
		return ""
	}
	word := p.words[0]
	p.words = p.words[1:]
	return word
}

func (p *traceParser) oneOf(choices ...string) string {
	word := p.word()
	if !slices.Contains(choices, word) {
		p.failed = true
	}
	return word
}

func (p *traceParser) expect(word string) { p.oneOf(word) }

func (p *traceParser) number() uint64 { return p.parse(p.word()) }

func (p *traceParser) parse(s string) uint64 {
	n, err := strconv.ParseUint(s, 10, 64)
	p.failed = p.failed || err != nil
	return n
}

func (p *traceParser) duration() time.Duration {
	p.expect("for")
	d, err := parseTicks(p.word())
	p.failed = p.failed || err != nil
	return d
}

func (p *traceParser) keys() []int {
	var keys []int
	for s := range strings.SplitSeq(p.word(), ",") {
		keys = append(keys, int(p.parse(s)))
	}
	return keys
}
