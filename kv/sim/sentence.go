// Decisions as sentences, for reports and pages.

package sim

import (
	"cmp"
	"fmt"
	"strings"
)

// changeWords holds the wording for each What of VerbChangePeer.
var changeWords = map[string]string{"add": "add voter", "learner": "add learner", "remove": "remove peer"}

// sentence describes what a decision does. Decision.String gives the notation used in traces.
func (c *Cluster) sentence(d *Decision) string {
	store := fmt.Sprint("store ", d.Store)
	duration := fmt.Sprintf("%.3g ticks", ticks(d.For))
	asks := "an operator asks " + store + " to "
	switch d.Verb {
	case VerbStart:
		return store + " starts"
	case VerbCrash:
		if d.Count == 0 {
			return store + " is killed"
		}
		return fmt.Sprintf("%s will crash %s effect %d of kind %s, counting from now",
			store, d.Where, d.Count, cmp.Or(d.What, "any"))
	case VerbStop:
		return asks + "stop"
	case VerbPause:
		return store + " is paused for " + duration
	case VerbStall:
		if d.What != "" {
			return fmt.Sprintf("%s's loop will stall for %s before its next %s", store, duration, d.What)
		}
		return fmt.Sprintf("%s's loop stalls for %s", store, duration)
	case VerbJump:
		return fmt.Sprintf("%s's clock jumps ahead by %s", store, duration)
	case VerbDrift:
		return fmt.Sprintf("%s's clock runs %s", store, d.What)
	case VerbCall:
		return fmt.Sprintf("client %d asks %s to %s %s (call %d)", d.Client, store, d.What, c.keyNames(d.Keys), d.Value)
	case VerbCut:
		return fmt.Sprintf("the network drops all messages from %s to store %d", store, d.To)
	case VerbDelay:
		return fmt.Sprintf("the network delays messages from %s to store %d by %s", store, d.To, duration)
	case VerbHeal:
		return "the network restores all links"
	case VerbNetwork:
		return fmt.Sprintf("the network drops %d, duplicates %d and delays %d per 1000 messages",
			d.Keys[0], d.Keys[1], d.Keys[2])
	case VerbDisk:
		return fmt.Sprintf("the %s disk on %s is %s", d.What, store, d.Where)
	case VerbFlip:
		return fmt.Sprintf("a bit flips on the %s disk of %s", d.What, store)
	case VerbTransferLeader:
		return fmt.Sprintf("%shand region %d over to store %d", asks, d.Region, d.To)
	case VerbChangePeer:
		what := changeWords[d.What]
		return fmt.Sprintf("%s%s %d of region %d on store %d", asks, what, d.Value, d.Region, d.To)
	case VerbReplaceVoter:
		return fmt.Sprintf("%sreplace region %d's voter on store %d with the learner on store %d",
			asks, d.Region, d.Value, d.To)
	case VerbCheck:
		return fmt.Sprintf("%scompare the replicas of region %d", asks, d.Region)
	case VerbSplit:
		return fmt.Sprintf("%ssplit region %d at %s", asks, d.Region, c.keyNames(d.Keys))
	case VerbMerge:
		return fmt.Sprintf("%smerge region %d into region %d", asks, d.Region, d.Value)
	case VerbForge:
		return fmt.Sprintf("%s receives its last message again, with the wrong %s", store, d.What)
	case VerbHold:
		if d.Region != 0 {
			return fmt.Sprintf("the %s of region %d to %s are held for %s", d.What, d.Region, store, duration)
		}
		return fmt.Sprintf("the %s on %s are held for %s", d.What, store, duration)
	case VerbLiveness:
		if len(d.Keys) > 0 {
			return "the faults end, but these stores stay down: " + joinKeys(d.Keys)
		}
		return "the faults end"
	}
	return d.String()
}

func (c *Cluster) keyNames(keys []int) string {
	var names []string
	for _, key := range keys {
		names = append(names, c.keyName(key))
	}
	return strings.Join(names, ", ")
}
