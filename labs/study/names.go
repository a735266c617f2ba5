// The names a user can use for an experiment or a switch: ours, and those from TiKV's articles and
// other systems.

package study

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tinykv/labs/study/request"
)

// RealOnly lists the experiments the simulator can't run.
var RealOnly = []string{"segmented-log", "key-value-separation", "request-batching"}

// longestName is the maximum number of words in a name: "append log in parallel".
const longestName = 4

// spelling returns the canonical form of a name: "readindex" for "read-index", "Read Index" and
// "ReadIndex".
func spelling(name string) string { return strings.ToLower(separators.Replace(name)) }

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// among returns the names that match name, ignoring differences in spelling.
func among(name string, names ...string) (found []string) {
	for _, other := range names {
		if spelling(other) == spelling(name) {
			found = append(found, other)
		}
	}
	return found
}

// called returns the experiments with this name or alias.
func called(name string) (found []*Experiment) {
	for i := range Experiments {
		e := &Experiments[i]
		if among(name, e.Name) != nil || among(name, e.AlsoCalled...) != nil {
			found = append(found, e)
		}
	}
	return found
}

// studiesCalled returns our names for the experiments and larger studies these words refer to.
func studiesCalled(words []string) []string {
	name := strings.Join(words, " ")
	found := among(name, RealOnly...)
	for _, s := range largeStudies {
		found = append(found, among(name, s.name)...)
	}
	for _, e := range called(name) {
		found = append(found, e.Name)
	}
	return found
}

// ourNames translates command-line words into experiment names. Several words can form one name,
// and one name can refer to several experiments. Other words are unchanged.
func ourNames(words []string) (names []string) {
	for len(words) > 0 {
		n := min(len(words), longestName)
		for n > 1 && studiesCalled(words[:n]) == nil {
			n--
		}
		found := studiesCalled(words[:n])
		names = append(names, either(found == nil, words[:1], found)...)
		words = words[n:]
	}
	return names
}

// resolveSwitches replaces each name in --with and --without with its switches. It returns an error
// if a name has none or a list contradicts another flag.
func resolveSwitches(r *request.Request) error {
	for _, list := range []*[]string{&r.With, &r.Without} {
		var resolved []string
		for _, name := range *list {
			found, err := switchesOf(name, r.Real)
			if err != nil {
				return fmt.Errorf("--with and --without: %w", err)
			}
			resolved = append(resolved, found...)
		}
		*list = resolved
	}
	for _, name := range r.With {
		if slices.Contains(r.Without, name) {
			return fmt.Errorf("use either --with %s or --without %[1]s", name)
		}
	}
	for _, limit := range [][2]string{{"window", "pipelining"}, {"batch", "batching"}} {
		if slices.Contains(r.Flags(), limit[0]) && slices.Contains(r.Without, limit[1]) {
			return fmt.Errorf("use either --%s or --without %s", limit[0], limit[1])
		}
	}
	return nil
}

// switchesOf returns the switches a name stands for. Its errors say what to use instead.
func switchesOf(name string, isReal bool) (found []string, err error) {
	known := slices.Sorted(maps.Keys(switches))
	if own := among(name, known...); own != nil {
		return own, checkSwitch(own[0], isReal)
	}
	for _, e := range called(name) {
		switchErr := checkSwitch(e.switchName(), isReal)
		switch {
		case e.Off != nil:
			return nil, fmt.Errorf("%s is an event and has no switch: run make study NAME=%s", name, e.Name)
		case switchErr != nil:
			return nil, switchErr
		case among(name, e.Name) != nil:
			return nil, fmt.Errorf("the switch %s covers %s along with other optimizations: use that switch",
				e.switchName(), name)
		}
		found = append(found, e.switchName())
	}
	switch {
	case found != nil:
		return found, nil
	case among(name, RealOnly...) != nil:
		return nil, fmt.Errorf("only its own experiment toggles %s: run make study NAME=%[1]s FLAGS=--real", name)
	}
	return nil, fmt.Errorf("there is no switch %q: choose from %s", name, strings.Join(known, ", "))
}
