// A trace is a run in text form. Lines that begin with # hold the header and notes for the reader.
// Each remaining line is one decision:
//
//	# trace of tinykv, version 2
//	# test: ./kv/sim TestSeeds/three
//	# scenario: three
//	# seed: 17
//	0.000 start 1
//	#        12.031  s1 sends 1->2 PreVote t6 log ends 5/5
//	15.100 cut 1->2
//	# failure: one-answer: ...
//
// A decision is a time in ticks followed by words that the simulator defines. Lines may be removed,
// moved or added, because a replay skips decisions that don't apply. A decision without a time
// inherits the previous decision's time. The seed determines everything the decisions leave open.

package simkit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const traceHeader = "# trace of tinykv, version 2"

// Trace is the content of a trace file.
type Trace struct {
	Test     string // the package and name of the test that wrote it
	Scenario string // that test's scenario, or ""
	Seed     uint64
	Steps    []Step

	// Format writes these fields for the reader. ParseTrace leaves them empty, because a replay
	// reproduces the events and the failure.
	EventLog []string // the events, unless the steps contain them
	Failure  string
}

// Step is one decision in a trace.
type Step struct {
	At       Time
	Decision string
	EventLog []string // what happened up to the next decision; ParseTrace leaves it empty

	line int // its line number, set by ParseTrace
}

// Trace returns the run's trace, which doesn't name a test.
func (out *Outcome) Trace() Trace {
	trace := Trace{Seed: out.Seed, Steps: out.Steps}
	stepsHaveEvents := slices.ContainsFunc(out.Steps, func(s Step) bool { return len(s.EventLog) > 0 })
	if !stepsHaveEvents {
		trace.EventLog = out.EventLog
	}
	if out.Err != nil {
		trace.Failure = strings.TrimSpace(out.Err.Error() + "\n" + out.State)
	}
	return trace
}

// Format returns the trace as text.
func (t Trace) Format() string {
	var b strings.Builder
	writeEvents := func(events []string) {
		for _, event := range events {
			fmt.Fprintf(&b, "#   %s\n", strings.ReplaceAll(event, "\n", "\n#   "))
		}
	}
	fmt.Fprintf(&b, "%s\n# test: %s\n", traceHeader, t.Test)
	if t.Scenario != "" {
		fmt.Fprintf(&b, "# scenario: %s\n", t.Scenario)
	}
	fmt.Fprintf(&b, "# seed: %d\n", t.Seed)
	for _, step := range t.Steps {
		fmt.Fprintf(&b, "%v %s\n", step.At, step.Decision)
		writeEvents(step.EventLog)
	}
	writeEvents(t.EventLog)
	if t.Failure != "" {
		fmt.Fprintf(&b, "# failure: %s\n", strings.ReplaceAll(t.Failure, "\n", "\n#     "))
	}
	return b.String()
}

// ParseTrace parses the output of Format, which may have been edited. It doesn't interpret the
// decisions; ParseDecisions does that.
func ParseTrace(text string) (Trace, error) {
	lines := strings.Split(text, "\n")
	if strings.TrimSpace(lines[0]) != traceHeader {
		return Trace{}, fmt.Errorf("the first line of a trace must be %q: run the failed test again", traceHeader)
	}
	var t Trace
	for i, line := range lines {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if !strings.HasPrefix(line, "#") {
			t.addStep(line, i+1)
			continue
		}
		switch field, value, _ := strings.Cut(line, ": "); field {
		case "# test":
			t.Test = value
		case "# scenario":
			t.Scenario = value
		case "# seed":
			seed, err := strconv.ParseUint(value, 10, 64)
			if err != nil {
				return Trace{}, fmt.Errorf("line %d of the trace: the seed %q is not a number", i+1, value)
			}
			t.Seed = seed
		}
	}
	return t, nil
}

// addStep appends the decision on one line of the trace. If the text doesn't begin with a time, the
// step inherits the previous step's time.
func (t *Trace) addStep(text string, line int) {
	step := Step{Decision: text, line: line}
	firstWord := strings.Fields(text)[0]
	if at, ok := parseTicks(firstWord); ok {
		step.At = at
		step.Decision = strings.TrimSpace(text[len(firstWord):])
	} else if len(t.Steps) > 0 {
		step.At = t.Steps[len(t.Steps)-1].At
	}
	t.Steps = append(t.Steps, step)
}

// ParseDecisions returns the decisions in a trace. parse is the simulator's parser for one decision
// and must consume all of its words. The error names the first invalid line.
func ParseDecisions[D any](t Trace, parse func(at Time, words *Words) D) ([]D, error) {
	var decisions []D
	for _, step := range t.Steps {
		words := &Words{rest: strings.Fields(step.Decision)}
		decision := parse(step.At, words)
		decisions = append(decisions, decision)
		if words.More() {
			words.Reject("the end of the line", words.Next())
		}
		if words.err != nil {
			return nil, fmt.Errorf("line %d of the trace, %q: %w", step.line, step.Decision, words.err)
		}
	}
	return decisions, nil
}

// Time is a time or a duration in a trace. It is exact, so that a replay preserves the order of
// events.
type Time int64

// Tick is the unit in which a trace writes a Time.
const Tick Time = 100_000_000

// tickDecimals is the number of zeros in Tick.
const tickDecimals = 8

// String returns the time in ticks, with three decimal places, or more if they aren't zero.
func (t Time) String() string {
	decimals := fmt.Sprintf("%0*d", tickDecimals, int64(t%Tick))
	return fmt.Sprintf("%d.%s%s", int64(t/Tick), decimals[:3], strings.TrimRight(decimals[3:], "0"))
}

// parseTicks parses a time in ticks, such as "15.1". It pads or truncates the fraction to
// tickDecimals digits, so that dropping the decimal point yields the Time.
func parseTicks(word string) (t Time, ok bool) {
	whole, decimals, _ := strings.Cut(word, ".")
	decimals += strings.Repeat("0", tickDecimals)
	n, err := strconv.ParseUint(whole+decimals[:tickDecimals], 10, 63) // 63 bits fit in an int64
	return Time(n), err == nil
}
