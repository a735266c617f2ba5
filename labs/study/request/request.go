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

// Flags returns the names of the flags that change what is measured. For a sweep these are "sweep"
// and the name of its parameter.
func (r *Request) Flags() (names []string) {
	add := func(name string, given bool) {
		if given || r.Sweep.Name == name {
			names = append(names, name)
		}
	}
	add("sweep", r.Sweep.Name != "")
	add("network", r.Network != 0)
	add("disk", r.Disk != 0)
	add("clients", r.Clients != 0)
	add("value", r.ValueBytes != 0)
	add("writes", r.Writes != 0)
	add("stores", r.Stores != 0)
	add("with", len(r.With) > 0)
	add("without", len(r.Without) > 0)
	add("replicas", len(r.Replicas) > 0)
	add("runs", r.Runs != 0)
	return names
}

// Check returns an error if flags conflict or name a file that can't be created.
func (r *Request) Check() error {
	flags := r.Flags()
	fixed := &Request{Setting: r.Setting}
	switch {
	case slices.Contains(fixed.Flags(), r.Sweep.Name):
		return fmt.Errorf("use either --%s or a sweep of %[1]s", r.Sweep.Name)
	case r.Real && slices.Contains(flags, "stores"):
		return errors.New("a real region has three replicas: use either --real or another number of stores")
	case r.Real && r.SVG != "" && r.Sweep.Name == "" && !r.HasLadder():
		return errors.New("with --real, only the ladder and sweeps have a picture: add --sweep clients=1,16,64, or " +
			"omit --svg")
	case r.JSON && r.CSV:
		return errors.New("use either --json or --csv")
	case r.SVG != "" && r.SVG == r.HTML:
		return errors.New("--svg and --html need two different files")
	}
	return errors.Join(r.checkInjected(), checkOutput(r.SVG), checkOutput(r.HTML))
}

// checkInjected returns an error if real processes can't reproduce a requested delay.
func (r *Request) checkInjected() error {
	if !r.Real {
		return nil
	}
	const tooShort = "--%s %v: a real timer fires up to a millisecond late, which would distort this delay: with " +
		"--real, use at least %v, or omit --%[1]s"
	for _, s := range r.Sweep.Settings(r.Setting) {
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
