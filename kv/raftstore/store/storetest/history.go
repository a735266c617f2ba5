// The history of a failed test. A cluster records thousands of steps, and this file selects the few
// that help explain a failure.

package storetest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// How many steps of each kind a long history shows.
const (
	historySteps   = 30 // in total
	historyCauses  = 6  // steps in which a test starts something; see the cause pattern
	historyChanges = 14 // steps that change what a check can read; see the change pattern
)

var (
	// cause matches the steps in which a test starts something, such as "store 2 crashes ..." or
	// "the network isolates store 3". The other steps are their consequences.
	cause = regexp.MustCompile(`^store \d+ (receives|crashes)|^the network`)
	// change matches the steps that change what a check can read, such as "store 2 publishes ...".
	// Its group captures the store: "store 2".
	change     = regexp.MustCompile(`^(store \d+) (?:writes|publishes|installs|answers|stops)`)
	storeName  = regexp.MustCompile(`store \d+`)
	regionName = regexp.MustCompile(`region \d+`)
)

// History returns the most important steps, one per line.
func (c *Cluster) History() string { return history(c.steps, "") }

// history selects the steps that explain a failed check, where check is the text of the failure.
// The result contains the last causes, the last changes to the stores and regions named in that
// text, and the last steps of any kind. A line begins with "…" if steps before it were skipped.
// Heartbeats are omitted unless the check is about them.
func history(all []string, check string) string {
	withHeartbeats := strings.Contains(strings.ToLower(check), "heartbeat")
	steps, times := foldRepeats(all, withHeartbeats)

	// showLast marks the last n matching steps that are not marked yet.
	shown := map[int]bool{} // by index in steps
	showLast := func(n int, matches func(step string) bool) {
		for i := len(steps) - 1; i >= 0 && n > 0; i-- {
			if !shown[i] && matches(steps[i]) {
				shown[i] = true
				n--
			}
		}
	}
	showLast(historyCauses, cause.MatchString)
	showLast(historyChanges, func(step string) bool {
		match := change.FindStringSubmatch(step)
		if match == nil {
			return false
		}
		changedStore := match[1]
		return concerns(storeName, changedStore, check) && concerns(regionName, step, check)
	})
	showLast(historySteps-len(shown), func(string) bool { return true })

	var lines []string
	for i, step := range steps {
		if !shown[i] {
			continue
		}
		if times[i] > 1 {
			step += fmt.Sprintf("  (%d times)", times[i])
		}
		if i > 0 && !shown[i-1] {
			step = "… " + step
		}
		lines = append(lines, step)
	}
	return strings.Join(lines, "\n")
}

// foldRepeats returns the steps with repeats collapsed, and how many times in a row each occurs.
func foldRepeats(all []string, withHeartbeats bool) (steps []string, times []int) {
	for _, step := range all {
		if isHeartbeat(step) && !withHeartbeats {
			continue
		}
		if last := len(steps) - 1; last >= 0 && steps[last] == step {
			times[last]++
			continue
		}
		steps = append(steps, step)
		times = append(times, 1)
	}
	return steps, times
}

// isHeartbeat reports whether a step is a heartbeat or a heartbeat response.
func isHeartbeat(step string) bool { return strings.Contains(step, ": Heartbeat") }

// concerns reports whether a step is relevant to a check. The given pattern matches either store
// names or region names. The step is relevant if it shares a name with the check, or if either of
// them contains no such name.
func concerns(name *regexp.Regexp, step, check string) bool {
	inStep := name.FindAllString(step, -1)
	inCheck := name.FindAllString(check, -1)
	if inStep == nil || inCheck == nil {
		return true
	}
	return slices.ContainsFunc(inStep, func(s string) bool { return slices.Contains(inCheck, s) })
}
