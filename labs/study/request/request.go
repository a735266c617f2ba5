// Package request holds the options for "labs study". The command passes them to the program it
// builds. The package doesn't import any product code, so the command can import it even when a
// student's code doesn't compile.
package request

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Request specifies which experiments to run and how to present the results.
type Request struct {
	Names []string // the experiments to run; empty means all
	Setting
	Sweep    Sweep
	Family   Sweep    // a second sweep, which repeats the first for each of its points
	Replicas []string // for geo: the data centre of each replica
	Runs     int      // runs per workload; 0 means the default

	Real   bool   // use processes instead of virtual time
	Server string // for Real: the path to the tinykv binary

	// Reference is a file with the result of the same ladder on the reference's code, as printed by
	// --json. If it is set, the ladder shows those figures next to its own.
	Reference string

	JSON, CSV bool   // instead of tables
	SVG       string // a file for the pictures
	HTML      string // a file for the pictures and the tables
	Requests  string // a file for a row per request
	Prints    string // a file for the measured code's output
}

// HasLadder reports whether the request measures the ladder's rungs or sweeps over its ends.
func (r *Request) HasLadder() bool {
	isDefault := len(r.Names) == 0 && len(r.Replicas) == 0 && r.Sweep.Name != ""
	isLadder := func(name string) bool { return strings.EqualFold(name, "ladder") }
	return isDefault || slices.ContainsFunc(r.Names, isLadder)
}

// SetRuns parses the --runs flag.
func (r *Request) SetRuns(text string) (err error) {
	r.Runs, err = parseCount(text, maxRuns)
	return err
}

// Flags returns the names of the flags that depend on the study. For a sweep these are "sweep"
// and the name of its parameter.
func (r *Request) Flags() (names []string) {
	add := func(name string, given bool) {
		if given || r.Sweep.Name == name || r.Family.Name == name {
			names = append(names, name)
		}
	}
	add("sweep", r.Sweep.Name != "")
	for _, p := range Parameters {
		add(p.Name, p.isSet(&r.Setting))
	}
	add("with", len(r.With) > 0)
	add("without", len(r.Without) > 0)
	add("replicas", len(r.Replicas) > 0)
	add("runs", r.Runs != 0)
	add("requests", r.Requests != "")
	return names
}

// Check returns an error if flags conflict or name a file that can't be created.
func (r *Request) Check() error {
	flags := r.Flags()
	has := func(flag string) bool { return slices.Contains(flags, flag) }
	for _, name := range (&Request{Setting: r.Setting}).Flags() {
		if name == r.Sweep.Name || name == r.Family.Name {
			return fmt.Errorf("use either --%s or a sweep of %[1]s", name)
		}
	}
	files := slices.DeleteFunc([]string{r.SVG, r.HTML, r.Requests}, func(file string) bool { return file == "" })
	slices.Sort(files)
	switch {
	case has("rate") && has("clients"):
		return errors.New("use either --rate (an open loop) or --clients (a closed loop)")
	case has("slow-followers") && !has("slow-follower"):
		return errors.New("--slow-followers needs a delay, such as --slow-follower 50ms")
	case r.Real && has("stores"):
		return errors.New("a real region has three replicas: use either --real or another number of stores")
	case r.Real && (has("loss") || has("slow-follower")):
		return errors.New("only the simulator can lose messages or slow down a follower: omit --real")
	case r.JSON && r.CSV:
		return errors.New("use either --json or --csv")
	case len(slices.Compact(slices.Clone(files))) < len(files):
		return errors.New("--svg, --html and --requests need different files")
	}
	return errors.Join(r.checkInjected(), checkOutput(r.SVG), checkOutput(r.HTML), checkOutput(r.Requests))
}

// checkInjected returns an error if real processes can't reproduce a requested delay.
func (r *Request) checkInjected() error {
	if !r.Real {
		return nil
	}
	const tooShort = "--%s %v: a real timer fires up to a millisecond late, which would distort this delay: with " +
		"--real, use at least %v, or omit --%[1]s"
	for _, s := range r.Settings() {
		switch {
		case s.Network != 0 && s.Network < 2*minTimer: // each direction has its own timer
			return fmt.Errorf(tooShort, "network", s.Network, 2*minTimer)
		case s.Disk != 0 && s.Disk < minTimer:
			return fmt.Errorf(tooShort, "disk", s.Disk, minTimer)
		}
	}
	return nil
}

// checkOutput catches a bad path before the measurements, which may take minutes.
func checkOutput(file string) error {
	if info, err := os.Stat(filepath.Dir(file)); err != nil || !info.IsDir() {
		return fmt.Errorf("%s: name a file in an existing directory", file)
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory: name a file", file)
	}
	return nil
}

// Encode returns the request as a single command-line argument.
func (r *Request) Encode() string {
	text, _ := json.Marshal(r) // all fields can be encoded
	return string(text)
}

// Decode parses the request from a program's arguments.
func Decode(args []string) (r Request, err error) {
	const usage = "run this program with: make study"
	if len(args) != 1 {
		return r, errors.New(usage)
	}
	if err := json.Unmarshal([]byte(args[0]), &r); err != nil {
		return r, errors.New(usage)
	}
	return r, nil
}
