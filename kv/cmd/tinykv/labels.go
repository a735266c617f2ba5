// The value of --labels.

package main

import (
	"fmt"
	"strings"
)

// labels is a flag of KEY=VALUE pairs. pflag's own type accepts an empty value, takes "a,host" for
// one, and keeps the last of two with the same key. Each of those could put all of a region's
// replicas in one zone.
type labels map[string]string

// Set implements pflag.Value. It adds to the pairs that are already set.
func (l *labels) Set(text string) error {
	if *l == nil {
		*l = labels{}
	}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(pair, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case key == "" || value == "" || strings.ContainsAny(key+value, `="'`):
			return fmt.Errorf("label %q needs one key and one value, as in zone=eu1,host=h7", pair)
		case strings.HasPrefix(value, "$"):
			return fmt.Errorf("%s was not expanded by a shell: write its value instead", value)
		case (*l)[key] != "" && (*l)[key] != value:
			return fmt.Errorf("label %q has two values: remove one", key)
		}
		(*l)[key] = value
	}
	return nil
}

// String implements pflag.Value.
func (l *labels) String() string {
	if len(*l) == 0 {
		return ""
	}
	return fmt.Sprint(map[string]string(*l))
}

// Type implements pflag.Value.
func (*labels) Type() string { return "pairs" }
