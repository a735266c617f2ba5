// The text form of decisions in a trace. Package simkit defines the rest of the format. Each line
// begins with its time in ticks. "at 2" names the store that receives a request. The second line
// below means that call 1 from client 0 puts keys 0 and 4 at store 2, with a timeout of 23 ticks.
//
//	0.000 start 1
//	3.117 call 1 of 0 put 0,4 at 2 for 23.000
//	14.200 crash 2 within WriteLog 1
//	15.100 cut 1->2
//	15.100 delay 2->1 for 30.0
//	15.100 network loss 10 duplicates 20 delays 100
//	16.000 disk 2 log full
//	16.500 hold 3 messages of 2 for 80.000
//	17.000 transfer region 1 at 2 to 3
//	18.000 split region 1 at 2 keys 3,4 ids 100011
//	19.000 merge region 100011 at 2 into 1
//	20.000 replace region 2 at 1 from 3 to 4
//	21.000 check region 2 at 1
//	40.000 liveness without 3
//
// The seed determines everything else: how long messages and syncs take, which messages are
// dropped, and what is lost in a crash.

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tinykv/internal/simkit"
)

// steps converts decisions to trace steps.
func steps(decisions []Decision) []simkit.Step {
	var list []simkit.Step
	for _, d := range decisions {
		list = append(list, simkit.Step{At: simkit.Time(d.At), Decision: d.String(), EventLog: d.Log})
	}
	return list
}

// String formats a decision without its time.
func (d *Decision) String() string {
	s := verbNames[d.Verb]
	switch d.Verb {
	case VerbCut:
		return fmt.Sprintf("%s %d->%d", s, d.Store, d.To)
	case VerbDelay:
		return fmt.Sprintf("%s %d->%d for %v", s, d.Store, d.To, simkit.Time(d.For))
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
		return fmt.Sprintf("%s %d of %d %s %s at %d for %v",
			s, d.Value, d.Client, d.What, joinKeys(d.Keys), d.Store, simkit.Time(d.For))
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
	return fmt.Sprintf("%s %d%s", s, d.Store, d.afterStore())
}

// afterStore returns the words that follow the store in a single-store decision.
func (d *Decision) afterStore() string {
	duration := fmt.Sprint(" for ", simkit.Time(d.For))
	switch d.Verb {
	case VerbCrash:
		if d.Count > 0 {
			return fmt.Sprintf(" %s %s %d", d.Where, cmp.Or(d.What, "any"), d.Count)
		}
	case VerbPause, VerbStall, VerbJump:
		if d.What != "" {
			return " before " + d.What + duration
		}
		return duration
	case VerbHold:
		if d.Region != 0 {
			return fmt.Sprintf(" %s of %d%s", d.What, d.Region, duration)
		}
		return " " + d.What + duration
	case VerbDisk:
		return " " + d.What + " " + d.Where
	case VerbFlip, VerbForge, VerbDrift:
		return " " + d.What
	}
	return ""
}

func joinKeys(keys []int) string {
	var parts []string
	for _, key := range keys {
		parts = append(parts, strconv.Itoa(key))
	}
	return strings.Join(parts, ",")
}

// ParseDecisions returns the decisions in a trace, ordered by time.
func ParseDecisions(trace simkit.Trace) ([]Decision, error) {
	decisions, err := simkit.ParseDecisions(trace, parseDecision)
	slices.SortStableFunc(decisions, func(a, b Decision) int { return cmp.Compare(a.At, b.At) })
	return decisions, err
}

// parseDecision is the inverse of Decision.String.
func parseDecision(at simkit.Time, words *simkit.Words) Decision {
	index := words.Index(verbNames[VerbStart:]...) // VerbStart is the first verb with a name
	d := Decision{At: time.Duration(at), Verb: VerbStart + Verb(index)}
	switch d.Verb {
	case VerbHeal:
	case VerbCut:
		d.Store, d.To = words.Link()
	case VerbDelay:
		d.Store, d.To = words.Link()
		d.For = parseDuration(words)
	case VerbNetwork:
		for _, name := range []string{"loss", "duplicates", "delays"} {
			d.Keys = append(d.Keys, int(words.NumberAfter(name)))
		}
	case VerbLiveness:
		d.Keys = []int{}
		if words.Accept("without") {
			d.Keys = words.Numbers()
		}
	case VerbCall:
		d.Value = words.Number()
		d.Client = int(words.NumberAfter("of"))
		d.What = words.OneOf(callNames[1:]...)
		d.Keys = words.Numbers()
		d.Store = words.NumberAfter("at")
		d.For = parseDuration(words)
	case VerbTransferLeader, VerbChangePeer, VerbReplaceVoter, VerbCheck, VerbSplit, VerbMerge:
		d.Region = words.NumberAfter("region")
		d.Store = words.NumberAfter("at")
		d.parseAfterRegion(words)
	default:
		d.Store = words.Number()
		d.parseAfterStore(words)
	}
	return d
}

// parseAfterRegion parses the words that follow a region and its store.
func (d *Decision) parseAfterRegion(words *simkit.Words) {
	switch d.Verb {
	case VerbReplaceVoter:
		d.Value = words.NumberAfter("from")
		d.To = words.NumberAfter("to")
	case VerbTransferLeader:
		d.To = words.NumberAfter("to")
	case VerbChangePeer:
		d.What = words.OneOf("add", "learner", "remove")
		d.Value = words.Number()
		d.To = words.NumberAfter("on")
	case VerbSplit:
		words.Expect("keys")
		d.Keys = words.Numbers()
		d.Value = words.NumberAfter("ids")
	case VerbMerge:
		d.Value = words.NumberAfter("into")
	}
}

// parseAfterStore is the inverse of afterStore.
func (d *Decision) parseAfterStore(words *simkit.Words) {
	switch d.Verb {
	case VerbCrash:
		if !words.More() {
			return
		}
		d.Where = words.OneOf("before", "within")
		if !words.Accept("any") {
			d.What = words.Next()
		}
		d.Count = int(words.Number())
	case VerbPause, VerbStall, VerbJump:
		if d.Verb == VerbStall && words.Accept("before") {
			d.What = words.Next()
		}
		d.For = parseDuration(words)
	case VerbHold:
		d.What = words.OneOf(holdMessages, holdCommits, holdStream, holdInstall, holdSync, holdApply, holdLookup)
		if d.What == holdMessages || d.What == holdCommits || d.What == holdStream {
			d.Region = words.NumberAfter("of")
		}
		d.For = parseDuration(words)
	case VerbDisk:
		d.What = words.OneOf("log", "data")
		d.Where = words.OneOf("healthy", "slow", "full", "failing")
	case VerbFlip:
		d.What = words.OneOf("log", "data")
	case VerbDrift:
		d.What = words.OneOf("slow", "fast")
	case VerbForge:
		d.What = words.Next()
	}
}

// parseDuration parses words such as "for 23.000".
func parseDuration(words *simkit.Words) time.Duration {
	words.Expect("for")
	return time.Duration(words.Time())
}
