// Package request holds the options of "labs study". The command passes them to the program that it
// builds. The package imports nothing of the product, so the command can import it even when a
// learner's code doesn't compile.
package request

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Request says which experiments run, and in which form the results are wanted.
type Request struct {
	Names []string // the experiments to run; empty means all
	Setting

	Real   bool   // processes instead of virtual time
	Server string // for Real: the path of the program kv

	JSON, CSV bool   // instead of tables
	SVG       string // a file for the chart
	HTML      string // a file for the drawing of one operation
	Off       bool   // for HTML: draw the operation without the optimization
}

// Setting replaces parts of an experiment's workload. Zero fields replace nothing.
type Setting struct {
	Network time.Duration // a round trip
	Disk    time.Duration // a sync
	Clients int
}

// Limits of a setting. Longer delays would need a longer election timeout.
const (
	maxNetwork = 200 * time.Millisecond
	maxDisk    = 20 * time.Millisecond
	maxClients = 1024
)

// Check returns an error that says which flag to change. The function given reports whether the
// user has set a flag.
func (r *Request) Check(given func(flag string) bool) error {
	needsVirtualTime := given("network") || given("disk") || r.HTML != ""
	switch {
	case given("network") && (r.Network < time.Microsecond || r.Network > maxNetwork):
		return fmt.Errorf("--network %v: use 1us to %v", r.Network, maxNetwork)
	case given("disk") && (r.Disk < time.Microsecond || r.Disk > maxDisk):
		return fmt.Errorf("--disk %v: use 1us to %v", r.Disk, maxDisk)
	case given("clients") && (r.Clients < 1 || r.Clients > maxClients):
		return fmt.Errorf("--clients %d: use 1 to %d", r.Clients, maxClients)
	case r.HTML != "" && len(r.Names) != 1:
		return errors.New("--html draws an operation of one experiment: " +
			"name it, as in make study NAME=parallel-append FLAGS='--html put.html'")
	case r.Off && r.HTML == "":
		return errors.New("--off is about the drawing: set --html too")
	case r.Real && needsVirtualTime:
		return errors.New("--network, --disk and --html need virtual time: use them without --real")
	case r.JSON && r.CSV:
		return errors.New("use either --json or --csv")
	}
	return nil
}

// Encode returns the request as one argument of a program.
func (r *Request) Encode() string {
	text, _ := json.Marshal(r) // all fields can be encoded
	return string(text)
}

// Decode returns the request in the arguments of a program.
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
